//! The entities whose commits a typed client waits for.

use kvs::DbaError;
use kvs::entities::{Changed, Entities as _, Executor};
use kvs::limits::check_partition;

use super::memory::{Account, Allocation, Memory};
use crate::wire::{CommandResult, ErrorReply};

/// The estimated memory of a subscribed name, in addition to its bytes.
const NAME_OVERHEAD_BYTES: usize = 512;

/// The names that a connection has added with `ENTITY.WAIT`.
pub(crate) struct Subscription {
    pub(crate) changed: Changed,
    memory: Allocation,
}

impl Subscription {
    pub(crate) fn new(entities: &Executor, memory: &Memory) -> Result<Self, DbaError> {
        let unsupported = DbaError::Unsupported { operation: "ENTITY.WAIT", on: "on this store" };
        let changed = entities.changes().ok_or(unsupported)?.subscribe();
        Ok(Self { changed, memory: Account::new(memory).allocation() })
    }

    pub(crate) fn add(&mut self, name: &[u8]) -> CommandResult {
        check_partition(name).map_err(DbaError::from)?;
        if self.changed.add(name) && self.memory.grow(name.len() + NAME_OVERHEAD_BYTES).is_err() {
            return Err(ErrorReply::new(
                "ERR too many subscribed names on this node; this connection's subscription was dropped",
            ));
        }
        Ok(())
    }

    pub(crate) fn remove(&mut self, name: &[u8]) {
        if self.changed.remove(name) {
            self.memory.shrink(name.len() + NAME_OVERHEAD_BYTES);
        }
    }
}
