//! The guard of an entity's lock, which hands the lock to the next waiter.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use quick_cache::DefaultHashBuilder;
use tokio::sync::oneshot;

use crate::shards::Shard;

/// The locked names, each with its queue of waiters.
pub(crate) type Table = HashMap<Arc<[u8]>, VecDeque<oneshot::Sender<Held>>, DefaultHashBuilder>;

type SharedTable = Arc<Shard<Table>>;

/// A lock guard. Dropping it passes the lock to the next waiter.
pub struct Held(Option<(SharedTable, Arc<[u8]>)>);

impl Held {
    /// Returns the guard for `name`, which the caller has added to `table`.
    pub(crate) fn new(table: SharedTable, name: Arc<[u8]>) -> Self {
        Self(Some((table, name)))
    }

    /// Returns whether another task has queued for this lock. It may have been cancelled since.
    #[doc(hidden)]
    pub fn has_waiters(&self) -> bool {
        let Some((shard, name)) = &self.0 else { return false };
        shard.lock().get(name).is_some_and(|waiters| !waiters.is_empty())
    }

    /// Returns whether this is the lock of `name`.
    pub(crate) fn is_of(&self, name: &[u8]) -> bool {
        self.0.as_ref().is_some_and(|(_, locked)| **locked == *name)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        while let Some((shard, name)) = self.0.take()
            && let Some(next) = next_waiter(&shard, &name)
            && let Err(mut unwanted) = next.send(Self::new(shard, name))
        {
            self.0 = unwanted.0.take();
        }
    }
}

/// Dequeues the next waiter for `name`, or frees the lock if there is none.
fn next_waiter(shard: &Shard<Table>, name: &[u8]) -> Option<oneshot::Sender<Held>> {
    let mut table = shard.lock();
    let (name, mut waiters) = table.remove_entry(name)?;
    let next = waiters.pop_front()?;
    table.insert(name, waiters);
    Some(next)
}
