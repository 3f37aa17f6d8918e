//! Where a command works: on an embedded store, or on a server.

use kvs::Kvs;

use crate::cli::args::{Command, Works};
use crate::cli::connect::ConnectArgs;
use crate::common::error::{Failure, Result};
use crate::common::store::StoreArgs;

/// An embedded store, or a server if one is named.
#[derive(Debug)]
pub(crate) struct Place {
    pub(crate) store: StoreArgs,
    pub(crate) connect: ConnectArgs,
}

impl Place {
    /// Refuses a command that can't work there.
    ///
    /// # Errors
    /// [`Failure::Usage`] with what can.
    pub(crate) fn check(&self, command: &Command) -> Result {
        let name = command.name();
        let is_folder = self.connect.is_empty();
        let wrong = match command.works() {
            Works::OnServer if is_folder => Some(format!(
                "{name} works on a server: --connect HOST:PORT, with the port of its Redis protocol"
            )),
            Works::InFolder if !is_folder => {
                Some(format!("{name} doesn't work with --connect, but on a folder: --data-dir DIR"))
            }
            _ if is_folder => None,
            _ => self
                .store
                .said()
                .map(|flag| format!("{flag} doesn't go with --connect: the store is the server's")),
        };
        wrong.map_or(Ok(()), |text| Err(Failure::Usage(text)))
    }

    /// The same, but with a folder of its own for each backend unless the folder was said.
    pub(crate) fn for_demo(self) -> Self {
        Self { store: self.store.for_demo(), ..self }
    }

    /// The store there. An embedded one is made if it isn't there: for commands that write.
    pub(crate) async fn open_or_create(&self) -> Result<Kvs> {
        match self.connect.is_empty() {
            true => self.store.open_or_create().await,
            false => self.connect.open().await,
        }
    }

    /// The same, but an embedded store has to be there: for commands that read or remove.
    pub(crate) async fn open(&self) -> Result<Kvs> {
        match self.connect.is_empty() {
            true => self.store.open().await,
            false => self.connect.open().await,
        }
    }
}
