//! Keeps rank indexes up to date with writes.

use std::sync::Arc;

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use super::By;
use super::cache::{RankCache, SharedIndex};
use super::stored::changes_in;
use crate::batch::Batch;
use crate::dba::{Dba, get_row};
use crate::entity::header;
use crate::error::Result;
use crate::options::CallOptions;

/// The rank indexes of one writer: an embedded store, or a bucket's owner during one epoch. Dropping it frees them.
///
/// Loading an index and writing both hold the entity's lock, so an index sees every later write. A store implements
/// [`CountedRows`](super::CountedRows) to answer queries, and passes each write through [`prepare`](Self::prepare).
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::entity::Counts;
/// use kvs_core::{Batch, Dba, RowKind, Store};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let (rows, counts) = (Store::memory().rows(RowKind::Entity), Counts::new(Arc::default()));
/// let (name, writes) = (Arc::from(*b"cup"), Batch::new().put([0x10, 0x02, b'a'], []));
/// let update = counts.prepare(&rows, &name, &writes).await;
/// rows.write(&name, writes).await?;
/// if let Some(update) = update {
///     update.apply();
/// }
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct Counts {
    pub(super) cache: Arc<RankCache>,
    pub(super) group: u64,
    /// On a replica, whose writes take no lock: their numbers, by a hash of the entity's name.
    replayed: Vec<Mutex<u64>>,
}

const REPLAY_COUNTERS: usize = 64;

/// Index keys, each with whether it is a put.
type KeyChanges = Vec<(Vec<u8>, bool)>;

impl Counts {
    /// Creates an empty set of indexes that shares the budget of `cache`.
    pub fn new(cache: Arc<RankCache>) -> Arc<Self> {
        Arc::new(Self { group: cache.new_group(), cache, replayed: Vec::new() })
    }

    /// Like [`new`](Self::new), for a replica that passes each write through [`replay`](Self::replay).
    #[doc(hidden)]
    pub fn of_replica(cache: Arc<RankCache>) -> Arc<Self> {
        let replayed = (0..REPLAY_COUNTERS).map(|_| Mutex::new(0)).collect();
        Arc::new(Self { group: cache.new_group(), cache, replayed })
    }

    /// Returns the counter that a replicated write to `name` increments, on a replica.
    pub(super) fn replayed(&self, name: &[u8]) -> Option<&Mutex<u64>> {
        self.replayed.get(xxh3_64(name) as usize % REPLAY_COUNTERS)
    }

    /// Starts the update for a replicated write to the entity `name`, if that has an index. The caller must block reads of the
    /// rows until they show the write.
    #[doc(hidden)]
    pub fn replay(self: &Arc<Self>, name: &[u8]) -> Option<CountsUpdate> {
        *self.replayed(name)?.lock() += 1;
        let indexes = self.cache.find(self.group, name, |_| true);
        let changes: Vec<_> = indexes.into_iter().map(|index| (index, Vec::new())).collect();
        (!changes.is_empty()).then(|| CountsUpdate {
            counts: self.clone(),
            name: name.into(),
            changes,
            is_done: false,
        })
    }

    /// Invalidates all indexes after an external write.
    pub(in crate::entity) fn forget(&self) {
        self.cache.remove_group(self.group);
    }

    /// Invalidates the indexes of one entity.
    pub(in crate::entity) fn forget_one(&self, name: &[u8]) {
        self.cache.remove(self.group, name);
    }

    /// Returns whether `writes` change an index of the entity `name`. If not, they needn't be
    /// [prepared](Self::prepare).
    pub fn is_changed_by(&self, name: &[u8], writes: &Batch) -> bool {
        !self.changed_by(name, writes).is_empty()
    }

    fn changed_by(&self, name: &[u8], writes: &Batch) -> Vec<SharedIndex> {
        let is_deleted = deletes_entity(writes);
        self.cache.find(self.group, name, |prefix| {
            is_deleted || writes.ops().iter().any(|op| op.clustering().starts_with(prefix))
        })
    }

    /// Prepares the index update for `writes`, if they need one. Call it with the entity's lock held, before `rows`
    /// show the writes.
    pub async fn prepare(
        self: &Arc<Self>,
        rows: &dyn Dba,
        name: &Arc<[u8]>,
        writes: &Batch,
    ) -> Option<CountsUpdate> {
        let indexes = self.changed_by(name, writes);
        if indexes.is_empty() {
            return None;
        }
        let (counts, changes) = (self.clone(), Vec::with_capacity(indexes.len()));
        let mut update = CountsUpdate { counts, name: name.clone(), changes, is_done: false };
        // Returning early drops `update`, which frees the entity's indexes.
        if deletes_entity(writes) {
            return None;
        }
        for index in indexes {
            let keys = changed_keys(rows, name, &index, writes).await.ok()?;
            index.lock().is_writing = true;
            update.changes.push((index, keys));
        }
        Some(update)
    }
}

impl Drop for Counts {
    fn drop(&mut self) {
        self.forget();
    }
}

fn deletes_entity(writes: &Batch) -> bool {
    writes.ops().iter().any(|op| *op.clustering() == header::CLUSTERING && op.value().is_none())
}

/// Returns the keys of `index` that `writes` change.
async fn changed_keys(
    rows: &dyn Dba,
    name: &[u8],
    index: &SharedIndex,
    writes: &Batch,
) -> Result<KeyChanges> {
    let (prefix, by) = {
        let index = index.lock();
        if index.by().is_none() && !writes.is_folded() {
            let changes = changes_in(writes.ops(), index.prefix());
            return Ok(changes.map(|(key, is_put)| (key.to_vec(), is_put)).collect());
        }
        (index.prefix().to_vec(), index.by())
    };
    let (mut changes, options) = (Vec::new(), CallOptions::default());
    for op in writes.ops() {
        let Some(key) = op.clustering().strip_prefix(&*prefix) else { continue };
        let before = get_row(rows, name, op.clustering(), &options).await?;
        add_change(&mut changes, by, key, before.as_deref(), op.value())?;
    }
    Ok(changes)
}

/// Adds the index keys that change if the row `key` goes from the value `before` to `after`.
fn add_change(
    changes: &mut KeyChanges,
    by: Option<By>,
    key: &[u8],
    before: Option<&[u8]>,
    after: Option<&[u8]>,
) -> Result<()> {
    match by {
        Some(by) => {
            for (value, is_put) in [(before, false), (after, true)] {
                if let Some(value) = value {
                    changes.push((by(key, value)?, is_put));
                }
            }
        }
        // A key that was put and then deleted may never have existed.
        None if before.is_some() != after.is_some() => {
            changes.push((key.to_vec(), after.is_some()))
        }
        None => {}
    }
    Ok(())
}

/// The pending index update for a write; see [`Counts`]. Dropping it, as after a failed write, invalidates the entity's
/// indexes.
#[must_use]
pub struct CountsUpdate {
    counts: Arc<Counts>,
    name: Arc<[u8]>,
    changes: Vec<(SharedIndex, KeyChanges)>,
    is_done: bool,
}

impl CountsUpdate {
    /// Adds a row of a [replicated write](Counts::replay). `before` returns its previous value, or `None` if that is unknown.
    #[doc(hidden)]
    pub fn add(
        &mut self,
        clustering: &[u8],
        value: Option<&[u8]>,
        before: impl Fn() -> Option<Option<Vec<u8>>>,
    ) {
        let is_deleted = *clustering == header::CLUSTERING && value.is_none();
        let is_known = self.changes.iter_mut().all(|(index, changes)| {
            let index = index.lock();
            let Some(key) = clustering.strip_prefix(index.prefix()) else { return true };
            let before = index.contains(key).map(|exists| exists.then(Vec::new)).or_else(&before);
            before.is_some_and(|it| {
                add_change(changes, index.by(), key, it.as_deref(), value).is_ok()
            })
        });
        if is_deleted || !is_known {
            self.changes.clear();
            self.counts.forget_one(&self.name);
        }
    }

    /// Applies the update once the write is visible, and before the entity's lock is released.
    pub fn apply(mut self) {
        self.is_done = self.changes.iter().all(|(shared, keys)| {
            let mut index = shared.lock();
            let bytes = index.bytes();
            let is_valid = keys.iter().all(|(key, is_put)| match is_put {
                true => index.insert(key),
                false => index.remove(key),
            });
            index.is_writing = false;
            let is_resized = index.bytes() != bytes;
            drop(index);
            if is_resized {
                self.counts.cache.weigh(self.counts.group, &self.name, shared);
            }
            is_valid
        });
    }

    /// Keeps the indexes unchanged, because the write was refused and is certain not to be applied.
    pub fn cancel(mut self) {
        self.changes.iter().for_each(|(index, _)| index.lock().is_writing = false);
        self.is_done = true;
    }
}

impl Drop for CountsUpdate {
    fn drop(&mut self) {
        if !self.is_done {
            self.counts.forget_one(&self.name);
        }
    }
}
