//! The state of a connection's transaction before `EXEC`.

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs::Database;
use kvs::entities::Unchanged;
use parking_lot::Mutex;

use super::spec::Command;
use crate::state::Share;
use crate::wire::Request;

/// The stored names of a connection's watched keys, shared with its commands in flight.
pub(crate) type Watching = Arc<Mutex<Unchanged>>;

/// The commands between `MULTI` and `EXEC`.
pub(crate) struct Queue {
    /// Each command with its database, or for `SELECT`, with the one that it selects.
    pub(crate) commands: Vec<(&'static Command, Database, Request)>,
    /// The stored names of their keys.
    pub(crate) keys: BTreeSet<Vec<u8>>,
    /// The database of the next command.
    pub(crate) database: Database,
    /// The total size of the queued requests.
    pub(crate) bytes: usize,
    pub(crate) share: Share,
    /// Set when a command is rejected, which makes `EXEC` abort.
    pub(crate) is_aborted: bool,
}

impl Queue {
    /// Iterates over the commands that `EXEC` will run, each with its database.
    pub(crate) fn commands(&self) -> impl Iterator<Item = (Database, &'static Command, &Request)> {
        let commands = self.commands.iter().filter(|_| !self.is_aborted);
        commands.map(|(command, database, request)| (*database, *command, request))
    }
}
