//! A cache of rank indexes for recently queried entities.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};

use super::index::{Index, Needs, Unread};
use super::keys::Keys;
use super::scanned::{PAGE, Scanned, between};
use super::ticker::Ticker;
use super::{By, Part, stored};
use crate::batch::Batch;
use crate::dba::Dba;
use crate::error::Result;
use crate::key::Key;
use crate::lock::Locks;
use crate::scan::{Order, Scan};

/// The memory budget of all indexes.
const BYTES_MAX: u64 = 32 << 20;
/// The minimum weight of an index.
const INDEX_BYTES: usize = 1 << 10;
/// The interval at which indexes that were unused since the previous sweep are evicted.
const IDLE: Duration = Duration::from_secs(300);

type Indexes = Cache<Arc<[u8]>, Counted, Bytes>;

/// Rank indexes by entity, which writers keep up to date.
///
/// Building an index and writing both hold the entity's lock, so an index sees every later write.
pub(in crate::entity) struct Counts {
    rows: Arc<dyn Dba>,
    locks: Arc<Locks>,
    indexes: Arc<Indexes>,
    /// Evicts idle indexes. Started with the first index. Without it, only memory pressure evicts them.
    ticker: OnceLock<Option<Ticker>>,
}

#[derive(Clone)]
struct Counted {
    index: Arc<Mutex<Index>>,
    /// The index's weight when it was inserted.
    bytes: usize,
}

impl Counted {
    fn new(index: Arc<Mutex<Index>>) -> Self {
        let bytes = {
            let index = lock(&index);
            // Readers without the lock can add up to two bytes per key, and can't update the weight.
            INDEX_BYTES + index.bytes().max((2 * index.len()).min(BYTES_MAX / 4) as usize)
        };
        Self { index, bytes }
    }
}

#[derive(Clone)]
struct Bytes;

impl Weighter<Arc<[u8]>, Counted> for Bytes {
    fn weight(&self, _name: &Arc<[u8]>, counted: &Counted) -> u64 {
        counted.bytes as u64
    }
}

pub(super) fn lock(index: &Mutex<Index>) -> MutexGuard<'_, Index> {
    index.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Counts {
    /// Creates a cache over `rows`. Writers must hold the entity's lock in `locks`.
    pub(in crate::entity) fn new(rows: Arc<dyn Dba>, locks: Arc<Locks>) -> Self {
        let mut options = OptionsBuilder::new();
        // Use one shard, because an entry may not weigh more than a shard.
        options.shards(1).estimated_items_capacity(1_024).weight_capacity(BYTES_MAX);
        let indexes = match options.build() {
            Ok(options) => Cache::with_options(
                options,
                Bytes,
                DefaultHashBuilder::default(),
                DefaultLifecycle::default(),
            ),
            Err(_) => Cache::with_weighter(1_024, BYTES_MAX, Bytes),
        };
        Self { rows, locks, indexes: Arc::new(indexes), ticker: OnceLock::new() }
    }

    /// Invalidates all indexes after an external write.
    pub(in crate::entity) fn forget(&self) {
        self.indexes.clear();
    }

    /// Returns whether the entity `name` has an index.
    pub(in crate::entity) fn has(&self, name: &[u8]) -> bool {
        self.indexes.contains_key(name)
    }

    /// Prepares the index update for `writes`. Call it before the write, with the entity's lock held. See [`Writing`].
    pub(in crate::entity) async fn writing(
        &self,
        name: &Arc<[u8]>,
        writes: &Batch,
    ) -> Option<Writing<'_>> {
        let counted = self.indexes.get(name)?;
        match self.changes(name, &counted.index, writes).await {
            Ok(changes) if changes.is_empty() => None,
            Ok(changes) => {
                lock(&counted.index).is_writing = true;
                Some(Writing { counts: self, name: name.clone(), counted, changes, is_done: false })
            }
            Err(_) => {
                self.indexes.remove(name);
                None
            }
        }
    }

    /// Returns the index keys that `writes` change, each with whether it is a put.
    async fn changes(
        &self,
        name: &[u8],
        index: &Mutex<Index>,
        writes: &Batch,
    ) -> Result<Vec<(Vec<u8>, bool)>> {
        let (prefix, by) = {
            let index = lock(index);
            (index.prefix().to_vec(), index.by())
        };
        if let Some(by) = by {
            return self.changes_by(name, &prefix, by, writes).await;
        }
        let changes = writes.ops().iter().filter_map(|op| {
            Some((op.clustering().strip_prefix(&*prefix)?.to_vec(), op.value().is_some()))
        });
        let mut changes: Vec<_> = changes.collect();
        if writes.is_folded() {
            // A key that was put and then deleted may never have existed.
            for (key, is_put) in std::mem::take(&mut changes) {
                let row = Key::new(name, [&*prefix, &key].concat());
                if self.rows.get(&row).await?.is_some() != is_put {
                    changes.push((key, is_put));
                }
            }
        }
        Ok(changes)
    }

    /// Like `changes`, for rows with a custom sort key.
    async fn changes_by(
        &self,
        name: &[u8],
        prefix: &[u8],
        by: By,
        writes: &Batch,
    ) -> Result<Vec<(Vec<u8>, bool)>> {
        let mut changes = Vec::new();
        for op in writes.ops() {
            let Some(key) = op.clustering().strip_prefix(prefix) else { continue };
            if let Some(before) = self.rows.get(&Key::new(name, op.clustering())).await? {
                changes.push((by(key, &before)?, false));
            }
            if let Some(after) = op.value() {
                changes.push((by(key, after)?, true));
            }
        }
        Ok(changes)
    }

    /// Returns the index of `part`, loaded far enough for `needs`.
    pub(super) async fn index(
        &self,
        part: Part<'_>,
        needs: Needs<'_>,
    ) -> Result<Arc<Mutex<Index>>> {
        let has = |index: &Arc<Mutex<Index>>| {
            let index = lock(index);
            index.has(needs) && index.unread_for(needs).is_none()
        };
        if let Some(index) = self.cached(part).filter(has) {
            return Ok(index);
        }
        let name: Arc<[u8]> = part.name.into();
        let _guard = match part.in_turn {
            true => None,
            false => Some(self.locks.lock_with(&name, part.options).await?),
        };
        // Boxed, because most queries hit the cache and should have a small future.
        let index = Box::pin(self.count(part, needs)).await?;
        self.indexes.insert(name, Counted::new(index.clone()));
        self.ticker.get_or_init(|| {
            let indexes = self.indexes.clone();
            Ticker::start(IDLE, move || forget_idle(&indexes))
        });
        Ok(index)
    }

    /// Loads the index far enough for `needs`. The caller holds the entity's lock.
    async fn count(&self, part: Part<'_>, needs: Needs<'_>) -> Result<Arc<Mutex<Index>>> {
        let mut index = match self.cached(part) {
            Some(index) => index,
            None => new_index(part, stored::blocks(&*self.rows, part).await?),
        };
        let unread = lock(&index).unread_for(needs);
        if let Some(block) = unread {
            let keys = self.read(part, &block).await?;
            if !lock(&index).learn(&block, keys) {
                // The stored counts disagree with the rows, so count from scratch.
                index = new_index(part, Vec::new());
            }
        }
        while !lock(&index).has(needs) {
            self.count_next_page(part, &index).await?;
        }
        Ok(index)
    }

    /// Reads the current keys of a block.
    pub(super) async fn read(&self, part: Part<'_>, block: &Unread) -> Result<Keys> {
        let mut keys = Keys::default();
        let add = |key: &[u8], _: &[u8]| {
            keys.push(key);
            true
        };
        let range = between(part, &block.start, block.end.as_deref());
        self.scanned().each(part, range, Order::Ascending, usize::MAX, add).await?;
        Ok(keys)
    }

    /// Adds the next page of rows to the index.
    async fn count_next_page(&self, part: Part<'_>, index: &Mutex<Index>) -> Result<()> {
        if let Some(by) = part.by {
            let sorted = self.scanned().sorted(part, by).await?;
            let mut index = lock(index);
            sorted.iter().for_each(|key| index.push(key));
            index.counted(None);
            return Ok(());
        }
        let from = lock(index).until().unwrap_or_default().to_vec();
        let scan = Scan::range(between(part, &from, None)).limit(PAGE);
        let page = self.rows.scan_with(part.name, &scan, part.options).await?;
        let mut index = lock(index);
        let keys =
            page.rows().map(|row| row.clustering.get(part.prefix.len()..).unwrap_or_default());
        keys.for_each(|key| index.push(key));
        let last = page.last().filter(|_| page.resume.is_some());
        index.counted(last.map(|last| {
            // The immediate successor.
            [last.clustering.get(part.prefix.len()..).unwrap_or_default(), &[0]].concat()
        }));
        Ok(())
    }

    pub(super) fn scanned(&self) -> Scanned<'_> {
        Scanned(&*self.rows)
    }

    /// Invalidates one entity's index.
    pub(in crate::entity) fn forget_one(&self, name: &[u8]) {
        self.indexes.remove(name);
    }

    fn cached(&self, part: Part<'_>) -> Option<Arc<Mutex<Index>>> {
        let counted = self.indexes.get(part.name)?;
        let matches_part = {
            let mut index = lock(&counted.index);
            index.is_used = true;
            index.prefix() == part.prefix
        };
        matches_part.then_some(counted.index)
    }
}

/// Creates an index of `part` from its stored blocks, or an empty one if there are none.
fn new_index(part: Part<'_>, blocks: Vec<stored::Block>) -> Arc<Mutex<Index>> {
    let mut index = Index::new(part.prefix, part.by);
    for block in blocks {
        index.push_block(block.start.0, block.count as usize);
    }
    Arc::new(Mutex::new(index))
}

/// Evicts the indexes that were unused since the last call, except large ones without stored counts.
fn forget_idle(indexes: &Indexes) {
    indexes.retain(|_, counted| {
        let mut index = lock(&counted.index);
        std::mem::take(&mut index.is_used) || index.is_costly()
    });
}

/// The pending index update for a write. If it is dropped without [`finish`](Self::finish), as after an error, the
/// index is invalidated.
pub(in crate::entity) struct Writing<'a> {
    counts: &'a Counts,
    name: Arc<[u8]>,
    counted: Counted,
    /// The changed keys, each with whether it is a put.
    changes: Vec<(Vec<u8>, bool)>,
    is_done: bool,
}

impl Writing<'_> {
    /// Applies the update after the write has succeeded.
    pub(in crate::entity) fn finish(mut self) {
        let mut index = lock(&self.counted.index);
        self.is_done = self.changes.iter().all(|(key, is_put)| match is_put {
            true => index.insert(key),
            false => index.remove(key),
        });
        index.is_writing = false;
        let has_grown = index.bytes() > 2 * self.counted.bytes;
        drop(index);
        if self.is_done && has_grown {
            let counted = Counted::new(self.counted.index.clone());
            self.counts.indexes.insert(self.name.clone(), counted);
        }
    }
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        if !self.is_done {
            self.counts.indexes.remove(&self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Ranks;
    use super::super::tests::part;
    use super::*;
    use crate::format::stored_key::RowKind;
    use crate::options::CallOptions;
    use crate::store::Store;

    #[tokio::test]
    async fn idle_indexes_are_evicted() {
        let counts = Counts::new(Arc::new(Store::memory().rows(RowKind::Entity)), Arc::default());
        let options = CallOptions::default();
        for _ in 0..3 {
            counts.select(part(&options), 0).await.unwrap();
            forget_idle(&counts.indexes);
            assert_eq!(counts.indexes.len(), 1);
        }
        assert!(matches!(counts.ticker.get(), Some(Some(_))));
        forget_idle(&counts.indexes);
        assert_eq!(counts.indexes.len(), 0);
    }
}
