//! The `--connect` flags, and the connections that they open.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use kvs::client::{Address, Authority, Connection, Servers};
use kvs::env::Env;
use kvs::{Database, Kvs};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::secret;
use kvs_terminal::paths;

/// How long a command waits for a reply. The server times out first, unless its `--gather-timeout` is longer.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// The servers that a command connects to.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConnectArgs {
    /// Use the server whose Redis port has this address, instead of --data-dir; repeat the flag to list servers for
    /// failover
    #[arg(long, global = true, value_name = "HOST:PORT", value_delimiter = ',')]
    connect: Vec<Address>,

    /// Log in as this user, with the password in --password-file
    #[arg(long, global = true, env = "KVS_USER", hide_env_values = true, value_name = "NAME")]
    user: Option<String>,

    /// File that contains the password of the server, or of --user
    #[arg(long, global = true, env = "KVS_PASSWORD_FILE", hide_env_values = true)]
    #[arg(value_name = "FILE", value_parser = paths::parser())]
    password_file: Option<PathBuf>,

    /// Connect with TLS, trusting the CA certificate in this PEM file
    #[arg(long, global = true, env = "KVS_CONNECT_CA", hide_env_values = true)]
    #[arg(value_name = "FILE", value_parser = paths::parser())]
    connect_ca: Option<PathBuf>,
}

impl ConnectArgs {
    /// Returns whether no server was given.
    pub(crate) fn is_empty(&self) -> bool {
        self.connect.is_empty()
    }

    /// Returns the same flags for a client that doesn't log in.
    #[cfg(feature = "server")]
    pub(crate) fn without_login(&self) -> Self {
        Self { user: None, password_file: None, ..self.clone() }
    }

    /// Returns the addresses in failover order.
    ///
    /// # Errors
    /// Fails if the CA file cannot be read.
    pub(crate) fn addresses(&self) -> Result<Vec<Address>> {
        let addresses = self.connect.iter().map(|address| match &self.user {
            Some(user) => address.clone().with_user(user),
            None => address.clone(),
        });
        let Some(path) = &self.connect_ca else { return Ok(addresses.collect()) };
        let failed = |source| {
            Failure::input(format!("--connect-ca: cannot read {}", path.display()), source)
        };
        let authority = Authority(std::fs::read(path).map_err(failed)?.into());
        Ok(addresses.map(|address| address.secured(authority.clone())).collect())
    }

    /// Reads the password file, if one was given.
    ///
    /// # Errors
    /// Fails if the file is unreadable, empty or not Unicode text.
    pub(crate) fn password(&self) -> Result<Option<String>> {
        self.password_file.as_deref().map(secret::password).transpose()
    }

    /// Connects to the cluster, in the home database of the user. At least one server must be reachable.
    ///
    /// # Errors
    /// Returns the last server's error if none is reachable, or an authentication error.
    pub(crate) async fn open(&self) -> Result<Kvs> {
        let servers = self.servers()?;
        servers.ready().await?;
        let home = match &self.user {
            Some(_) => servers.open_one(REPLY_TIMEOUT).await?.home_database().await?,
            None => Database::ZERO,
        };
        Ok(Kvs::of_servers(servers).database(home))
    }

    /// Connects to the first reachable server.
    ///
    /// # Errors
    /// Returns the last server's error if none is reachable, or an authentication error.
    pub(crate) async fn open_one(&self) -> Result<Connection> {
        Ok(self.servers()?.open_one(REPLY_TIMEOUT).await?)
    }

    /// Returns the servers without connecting to them.
    pub(crate) fn servers(&self) -> Result<Servers> {
        Ok(Servers::new(self.addresses()?, self.password()?, Env::system()).without_routing())
    }
}
