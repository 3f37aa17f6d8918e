//! The target of a command: an embedded store or a server.

use kvs::{Database, Kvs, ReserveGuard};
use kvs_frontend::error::{Failure, Result};
use kvs_terminal::store::StoreArgs;

use crate::cli::args::{Command, Supports};
use crate::cli::connect::ConnectArgs;

/// The server in `--connect` if that flag is given, and the embedded store otherwise.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) store: StoreArgs,
    pub(crate) connect: ConnectArgs,
    /// The database in `--db`, if that flag is given.
    pub(crate) database: Option<Database>,
}

impl Target {
    /// Checks that `command` and the store flags can be used with this target. Errors call the command `name`.
    ///
    /// # Errors
    /// Returns [`Failure::Usage`] naming the flag to use instead.
    pub(crate) fn check(&self, command: &Command, name: &str) -> Result {
        if let Some(reason) = self.database.and_then(|database| command.rejects(database)) {
            return Err(Failure::Usage(format!("{name} cannot be used with --db: {reason}")));
        }
        let is_embedded = self.connect.is_empty();
        let problem = match command.supports() {
            Supports::Server if is_embedded => Some(format!(
                "{name} needs a server: add --connect HOST:PORT with the server's Redis port"
            )),
            Supports::Embedded if !is_embedded => Some(format!(
                "{name} cannot be used with --connect; it needs a data directory (--data-dir DIR)"
            )),
            _ if is_embedded => None,
            _ => self.store.explicit_flag().map(|flag| {
                format!(
                    "{flag} cannot be used with --connect; it applies only to an embedded store"
                )
            }),
        };
        problem.map_or(Ok(()), |text| Err(Failure::Usage(text)))
    }

    /// Applies the demo's default data directory. See [`StoreArgs::for_demo`].
    pub(crate) fn for_demo(self) -> Self {
        Self { store: self.store.for_demo(""), ..self }
    }

    /// Opens the target for a command that writes, creating the embedded store if necessary.
    pub(crate) async fn open_or_create(&self) -> Result<Kvs> {
        let kvs = match self.connect.is_empty() {
            true => self.store.open_or_create().await?,
            false => self.connect.open().await?,
        };
        Ok(self.select(kvs))
    }

    /// Opens the target for a command that reads or deletes. The embedded store must exist.
    pub(crate) async fn open(&self) -> Result<Kvs> {
        let kvs = match self.connect.is_empty() {
            true => self.store.open().await?,
            false => self.connect.open().await?,
        };
        Ok(self.select(kvs))
    }

    /// Like [`open_or_create`](Self::open_or_create), but also opens an embedded store that a restore has left incomplete.
    pub(crate) async fn open_for_restore(&self) -> Result<Kvs> {
        match self.connect.is_empty() {
            true => Ok(self.select(self.store.open_for_restore().await?)),
            false => self.open().await,
        }
    }

    /// Returns the guard for the server's disk. It guards nothing without a server, or if the server can't be asked.
    pub(crate) async fn reserve_guard(&self) -> ReserveGuard {
        if self.connect.is_empty() {
            return ReserveGuard::default();
        }
        let guard = async { self.connect.open().await.ok()?.reserve_guard().await.ok() };
        Box::pin(guard).await.unwrap_or_default()
    }

    /// Applies `--db`. Database 0 stands for the user's home database, which `kvs` is in.
    fn select(&self, kvs: Kvs) -> Kvs {
        match self.database {
            Some(database) if !database.is_zero() => kvs.database(database),
            _ => kvs,
        }
    }
}
