//! The state of a connection's transaction before `EXEC`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvs::Database;
use kvs::entities::{Bytes, Watched};
use parking_lot::Mutex;

use super::spec::Command;
use crate::state::{Account, Allocation, Share};
use crate::wire::{CommandResult, Request};

/// The estimated memory of a watched key, in addition to its name.
const WATCH_BYTES: usize = 64;

/// A connection's watched keys, shared with its commands in flight.
pub(crate) type Watching = Arc<Mutex<WatchedKeys>>;

/// Keys by their stored names, with their versions.
#[derive(Default)]
pub(crate) struct WatchedKeys {
    keys: BTreeMap<Vec<u8>, Watched>,
    memory: Option<Allocation>,
}

impl WatchedKeys {
    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Adds a key. Watching it again keeps its first version.
    pub(crate) fn add(
        &mut self,
        name: Vec<u8>,
        watched: Watched,
        account: &Account,
    ) -> CommandResult {
        if !self.keys.contains_key(&name) {
            self.memory
                .get_or_insert_with(|| account.allocation())
                .grow(WATCH_BYTES + name.len())?;
            self.keys.insert(name, watched);
        }
        Ok(())
    }

    pub(super) fn rename(&mut self, rename: impl Fn(&[u8]) -> Vec<u8>) {
        self.keys = self.keys.iter().map(|(name, watched)| (rename(name), *watched)).collect();
    }

    pub(crate) fn into_unchanged(self) -> Vec<(Bytes, Watched)> {
        self.keys.into_iter().map(|(name, watched)| (Bytes(name), watched)).collect()
    }
}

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
