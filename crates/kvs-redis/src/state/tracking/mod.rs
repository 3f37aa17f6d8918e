//! Client-side caching: tells clients when the keys that they have read change.
//!
//! While a client tracks keys, its node follows the commits of the whole ring, so a write through any front end counts. A key
//! enters the node's [`Table`] before it is read, and each client's [`Queue`] holds an invalidation until that read has been
//! answered. When in doubt, the node invalidates: a needless invalidation only costs a read.

mod queue;
mod table;

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs::Database;
use kvs_frontend::access::may_read;
use kvs_frontend::access::users::User;

use super::client_info::ClientInfo;
use super::memory::{Account, Allocation};
use crate::wire::{CommandResult, Protocol, Reply};
use queue::Queue;
pub(crate) use table::Table;

/// The estimated memory of a prefix, in addition to its bytes.
const PREFIX_BYTES: usize = 128;

/// Which keys a client tracks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Those that it reads.
    Default,
    /// Those that it reads after `CLIENT CACHING YES`.
    OptIn,
    /// Those that it reads, except after `CLIENT CACHING NO`.
    OptOut,
    /// Those under its prefixes.
    Broadcast,
}

/// The tracking of one connection, which stops when this is dropped.
pub(crate) struct Tracker {
    pub(crate) mode: Mode,
    pub(crate) is_noloop: bool,
    /// Whether `CLIENT CACHING` applies to the next command.
    pub(crate) is_exception: bool,
    pub(crate) prefixes: BTreeSet<Vec<u8>>,
    pub(crate) table: Arc<Table>,
    queue: Arc<Queue>,
    /// The memory of the prefixes.
    memory: Allocation,
}

impl Tracker {
    pub(crate) fn new(
        table: Arc<Table>,
        client: Arc<ClientInfo>,
        account: &Account,
        mode: Mode,
    ) -> Self {
        client.activity().tracking = Some(mode == Mode::Broadcast);
        let queue = Arc::new(Queue::new(client, account));
        table.add_client(queue.clone());
        Self {
            mode,
            is_noloop: false,
            is_exception: false,
            prefixes: BTreeSet::new(),
            table,
            queue,
            memory: account.allocation(),
        }
    }

    pub(crate) fn add_prefixes(&mut self, prefixes: BTreeSet<Vec<u8>>) -> CommandResult {
        // The table has a copy of each.
        let bytes = prefixes.difference(&self.prefixes).map(|it| 2 * it.len() + PREFIX_BYTES).sum();
        self.memory.grow(bytes)?;
        let added = self.table.add_prefixes(self.queue.id(), &prefixes);
        added.inspect_err(|_| self.memory.shrink(bytes))?;
        self.prefixes.extend(prefixes);
        Ok(())
    }

    /// Returns whether the next read enters the table. A broadcast client's does too, because a key may expire before it has a timer.
    pub(crate) fn tracks_next(&self) -> bool {
        (self.mode == Mode::OptIn) == self.is_exception
    }

    /// Handles the stored names that the request with this `number` reads and writes, before it runs.
    pub(crate) fn begin(
        &self,
        number: usize,
        mut read: Vec<Vec<u8>>,
        written: Vec<Vec<u8>>,
    ) -> impl Future<Output = ()> + use<> {
        if !read.is_empty() || !written.is_empty() {
            self.queue.hold_until_answered(number);
        }
        if self.mode == Mode::Broadcast {
            read.retain(|name| {
                self.prefixes.iter().any(|it| Database::split(name).1.starts_with(it))
            });
        } else if !self.is_noloop {
            // The commit may be reported after the reply, and the client must read its own writes.
            for name in written {
                if self.table.forget(self.queue.id(), &name) {
                    self.queue.push(&name);
                }
            }
        }
        self.table.clone().track(self.queue.id(), read)
    }

    pub(crate) fn invalidate_all(&self) {
        self.queue.push_all();
    }

    /// Removes and encodes the invalidations that may be sent once this many requests are `answered`.
    pub(crate) fn take(
        &self,
        answered: usize,
        user: &User,
        may_read_any: impl FnOnce() -> bool,
        protocol: Protocol,
    ) -> Vec<u8> {
        let mut push = Reply::new(protocol);
        let keys = self.queue.take(answered).map(|mut names| {
            if !names.is_empty() && !may_read_any() {
                names.clear();
            }
            let keys = names.iter().map(|name| Database::split(name));
            let keys = keys.filter(|(database, key)| {
                self.mode != Mode::Broadcast || may_read(user, *database, key)
            });
            BTreeSet::from_iter(keys.map(|(_, key)| key.to_vec()))
        });
        if protocol == Protocol::Resp3 && keys.as_ref().is_none_or(|keys| !keys.is_empty()) {
            push.push(2);
            push.bulk("invalidate");
            match keys {
                Some(keys) => push.strings(keys),
                None => push.null(),
            }
        }
        push.take()
    }
}

impl Drop for Tracker {
    fn drop(&mut self) {
        self.queue.client.activity().tracking = None;
        self.table.remove_client(self.queue.id(), &self.prefixes);
    }
}
