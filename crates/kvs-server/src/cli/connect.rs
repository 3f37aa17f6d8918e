//! Which servers a command asks, and asking them.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use kvs::Kvs;
use kvs::client::{Address, Authority, Connection, Servers};
use kvs::env::Env;

use crate::common::error::{Failure, Result};
use crate::common::paths;
use crate::common::secret;

/// How long a single command waits for an answer. The server gives up earlier, unless its
/// `--gather-timeout` is longer.
pub(crate) const ANSWER_MAX: Duration = Duration::from_secs(30);

/// The servers of a command.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConnectArgs {
    /// A server, by the port of its Redis protocol, instead of --data-dir; may repeat: the next one
    /// is tried if one can't be reached
    #[arg(long, global = true, value_name = "HOST:PORT", value_delimiter = ',')]
    connect: Vec<Address>,

    /// A file with the password of the server
    #[arg(long, global = true, env = "KVS_PASSWORD_FILE", hide_env_values = true)]
    #[arg(value_name = "FILE", value_parser = paths::parser())]
    password_file: Option<PathBuf>,

    /// A file with the authority that has signed the server's certificate, as PEM: connects with TLS
    #[arg(long, global = true, env = "KVS_CONNECT_CA", hide_env_values = true)]
    #[arg(value_name = "FILE", value_parser = paths::parser())]
    connect_ca: Option<PathBuf>,
}

impl ConnectArgs {
    /// Whether none is named.
    pub(crate) fn is_empty(&self) -> bool {
        self.connect.is_empty()
    }

    /// The addresses, in the order in which they are to be tried.
    ///
    /// # Errors
    /// The file of the authority can't be read.
    pub(crate) fn addresses(&self) -> Result<Vec<Address>> {
        let Some(path) = &self.connect_ca else { return Ok(self.connect.clone()) };
        let failed = |source| {
            Failure::input(format!("--connect-ca: {} can't be read", path.display()), source)
        };
        let authority = Authority(std::fs::read(path).map_err(failed)?.into());
        let secured = |address: &Address| address.clone().secured(authority.clone());
        Ok(self.connect.iter().map(secured).collect())
    }

    /// The password, if there is one.
    ///
    /// # Errors
    /// A file that can't be read, is empty, or is no text.
    pub(crate) fn password(&self) -> Result<Option<String>> {
        self.password_file.as_deref().map(secret::password).transpose()
    }

    /// The cluster of these servers, one of which can be reached.
    ///
    /// # Errors
    /// That of the last one, or a wrong password.
    pub(crate) async fn open(&self) -> Result<Kvs> {
        let servers = self.servers()?;
        servers.ready().await?;
        Ok(Kvs::of_servers(servers))
    }

    /// A connection to the first server that can be reached, for work that may take as long as `answer_max`.
    ///
    /// # Errors
    /// That of the last one, or a wrong password.
    pub(crate) async fn open_one(&self, answer_max: Duration) -> Result<Connection> {
        Ok(self.servers()?.open_one(answer_max).await?)
    }

    fn servers(&self) -> Result<Servers> {
        Ok(Servers::new(self.addresses()?, self.password()?, Env::system()))
    }
}
