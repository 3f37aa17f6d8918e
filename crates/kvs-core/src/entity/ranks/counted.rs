//! Answers rank queries from the in-memory indexes, and loads them on demand.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;

use super::cache::{CachedIndex, SharedIndex};
use super::counts::Counts;
use super::index::{Index, Needs, Rank, Selected, Unread, take};
use super::keys::Keys;
use super::scanned::{PAGE, Scanned, between, edge};
use super::{Part, Ranks, stored};
use crate::dba::Dba;
use crate::error::Result;
use crate::lock::Held;
use crate::options::CallOptions;
use crate::scan::{Order, Scan};

/// Entity rows whose writer keeps [`Counts`]. Such rows implement [`Ranks`], and should return themselves from
/// `Dba::ranks`.
#[async_trait]
pub trait CountedRows: Dba {
    /// Returns the counts that see every write to the entity `name`. Without them, a query [scans](Scanned).
    fn counts(&self, name: &[u8]) -> Option<Arc<Counts>>;

    /// Locks the entity, so that a query outside a command can load an index. Without the lock, the query scans.
    async fn lock_to_load(&self, name: &Arc<[u8]>, options: &CallOptions) -> Result<Option<Held>>;
}

/// An index, with what a query needs to read and cache its blocks.
struct Loaded<'a> {
    rows: &'a dyn Dba,
    part: Part<'a>,
    counts: Arc<Counts>,
    index: SharedIndex,
}

impl<'a> Loaded<'a> {
    /// Returns the index of `part`, loaded far enough for `needs`, or `None` if the query has to scan.
    async fn new(
        rows: &'a impl CountedRows,
        part: Part<'a>,
        needs: Needs<'_>,
    ) -> Result<Option<Self>> {
        let Some(counts) = rows.counts(part.name) else { return Ok(None) };
        let cached = || counts.cache.get(counts.group, part.name, part.prefix);
        if let Some(index) = cached().filter(|index| is_enough(&index.lock(), needs)) {
            return Ok(Some(Self { rows, part, counts, index }));
        }
        if let Some(replayed) = counts.replayed(part.name) {
            let index = match cached() {
                None => Box::pin(load_unlocked(rows, part, &counts, replayed)).await?,
                cached => cached,
            };
            return Ok(index.map(|index| Self { rows, part, counts, index }));
        }
        let _guard = match part.in_turn {
            true => None,
            false => match rows.lock_to_load(&part.name.into(), part.options).await? {
                None => return Ok(None),
                guard => guard,
            },
        };
        // Boxed, because most queries hit the cache and should have a small future.
        let index = Box::pin(load(rows, part, &counts, cached(), needs)).await?;
        counts.cache.insert(counts.group, part.name, part.prefix, &index);
        Ok(Some(Self { rows, part, counts, index }))
    }

    /// Reads a block, passes its keys to `query`, and caches them.
    async fn read<T>(&self, block: &Unread, query: impl FnOnce(&Keys) -> T + Send) -> Result<T> {
        let keys = read(self.rows, self.part, block).await?;
        let result = query(&keys);
        let is_valid = self.index.lock().learn(block, keys);
        match is_valid {
            true => self.counts.cache.weigh(self.counts.group, self.part.name, &self.index),
            false => self.counts.forget_one(self.part.name),
        }
        Ok(result)
    }
}

/// Returns whether an index is loaded far enough for `needs`.
fn is_enough(index: &Index, needs: Needs<'_>) -> bool {
    index.has(needs) && index.unread_for(needs).is_none()
}

/// Runs `query` on the index of `part`, if that is cached and has counted enough keys for `needs`. The query may find that its
/// block is unread.
fn query_cached<T>(
    rows: &impl CountedRows,
    part: Part<'_>,
    needs: Needs<'_>,
    query: impl FnOnce(&Index) -> T,
) -> Option<T> {
    let counts = rows.counts(part.name)?;
    let shared = counts.cache.get(counts.group, part.name, part.prefix)?;
    let index = shared.lock();
    index.has(needs).then(|| query(&index))
}

#[async_trait]
impl<T: CountedRows> Ranks for T {
    async fn rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Result<u64> {
        let Some(loaded) = Loaded::new(self, part, Needs::Key(key)).await? else {
            return Scanned(self).rank(part, key, is_there).await;
        };
        let rank = {
            let index = loaded.index.lock();
            match index.rank(key, is_there) {
                // There is memory for the block's keys again, and they spare later ranks their scans.
                Rank::AtLeast(..) if loaded.counts.cache.has_spare_memory() => {
                    Rank::InBlock(index.block_around(key))
                }
                rank => rank,
            }
        };
        match rank {
            Rank::Exact(before) => Ok(before),
            Rank::AtLeast(mut before, from) => {
                let count = |_: &[u8], _: &[u8]| {
                    before += 1;
                    true
                };
                let range = between(part, &from, Some(key));
                Scanned(self).each(part, range, Order::Ascending, PAGE, count).await?;
                Ok(before)
            }
            Rank::InBlock(block) => {
                let within = loaded.read(&block, |keys| keys.before(key)).await?;
                Ok(block.before + within as u64)
            }
        }
    }

    async fn select(&self, part: Part<'_>, position: u64) -> Result<Option<Vec<u8>>> {
        let needs = Needs::Keys(position.saturating_add(1));
        let Some(loaded) = Loaded::new(self, part, needs).await? else {
            return Scanned(self).select(part, position).await;
        };
        let selected = loaded.index.lock().select(position);
        let block = match selected {
            None => return Ok(None),
            Some(Selected::Key(key)) => return Ok(Some(key)),
            Some(Selected::In(block)) => block,
        };
        let within = usize::try_from(position.saturating_sub(block.before)).unwrap_or(usize::MAX);
        // If a concurrent writer removed keys, the last key is off by at most that many positions.
        let select =
            |keys: &Keys| keys.get(within).or_else(|| keys.from(0).next_back()).map(<[u8]>::to_vec);
        loaded.read(&block, select).await
    }

    async fn prefetch_rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Result<()> {
        if part.by.is_some() {
            return Ok(());
        }
        let rank = query_cached(self, part, Needs::Key(key), |index| index.rank(key, is_there));
        let (start, end) = match rank {
            Some(Rank::Exact(_)) => return Ok(()),
            Some(Rank::AtLeast(_, from)) => (from, Some(key.to_vec())),
            Some(Rank::InBlock(block)) => (block.start, block.end),
            // The lock's holder may still be loading the index.
            None => match stored::block_around(self, part, key).await? {
                Some(block) => block,
                None => return Ok(()),
            },
        };
        let range = between(part, &start, end.as_deref());
        Scanned(self).each(part, range, Order::Ascending, PAGE, |_, _| true).await
    }

    fn try_rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Option<u64> {
        match query_cached(self, part, Needs::Key(key), |index| index.rank(key, is_there))? {
            Rank::Exact(before) => Some(before),
            _ => None,
        }
    }

    fn try_select(&self, part: Part<'_>, position: u64) -> Option<Vec<u8>> {
        let needs = Needs::Keys(position.saturating_add(1));
        match query_cached(self, part, needs, |index| index.select(position))?? {
            Selected::Key(key) => Some(key),
            Selected::In(_) => None,
        }
    }

    async fn beyond(
        &self,
        part: Part<'_>,
        key: &[u8],
        order: Order,
        n: usize,
    ) -> Result<Vec<Vec<u8>>> {
        let (mut found, mut edge) = (Vec::new(), edge(key, order));
        while found.len() < n {
            let Some(loaded) = Loaded::new(self, part, Needs::Key(&edge)).await? else {
                return Scanned(self).beyond(part, key, order, n).await;
            };
            let (unread, until) = {
                let index = loaded.index.lock();
                let unread = index.beyond(&edge, order, n, &mut found);
                (unread, index.until().map(<[u8]>::to_vec))
            };
            let end = match unread {
                Some(block) => {
                    loaded.read(&block, |keys| take(keys, &edge, order, n, &mut found)).await?;
                    if order == Order::Ascending { block.end } else { Some(block.start) }
                }
                None if order == Order::Ascending => until,
                None => None,
            };
            let Some(end) = end else { break };
            edge = end;
        }
        Ok(found)
    }
}

/// Loads an index far enough for `needs`. The caller holds the entity's lock.
async fn load(
    rows: &dyn Dba,
    part: Part<'_>,
    counts: &Counts,
    cached: Option<SharedIndex>,
    needs: Needs<'_>,
) -> Result<SharedIndex> {
    let mut index = match cached {
        Some(index) => index,
        None => new_index(part, stored::blocks(rows, part).await?),
    };
    let unread = index.lock().unread_for(needs);
    if let Some(block) = unread {
        let keys = read(rows, part, &block).await?;
        if !index.lock().learn(&block, keys) {
            // The stored counts disagree with the rows, so count from scratch.
            index = new_index(part, Vec::new());
        }
    }
    while !index.lock().has(needs) {
        count_next_page(rows, part, &index).await?;
        counts.cache.weigh(counts.group, part.name, &index);
    }
    Ok(index)
}

/// Loads and caches the counts of all blocks on a replica, or returns `None` if a write was `replayed` concurrently.
async fn load_unlocked(
    rows: &dyn Dba,
    part: Part<'_>,
    counts: &Counts,
    replayed: &Mutex<u64>,
) -> Result<Option<SharedIndex>> {
    let before = *replayed.lock();
    let index = new_index(part, stored::blocks(rows, part).await?);
    while *replayed.lock() == before && index.lock().until().is_some() {
        count_next_page(rows, part, &index).await?;
    }
    let replayed = replayed.lock();
    if *replayed != before {
        return Ok(None);
    }
    counts.cache.insert(counts.group, part.name, part.prefix, &index);
    Ok(Some(index))
}

/// Reads the current keys of a block.
async fn read(rows: &dyn Dba, part: Part<'_>, block: &Unread) -> Result<Keys> {
    let mut keys = Keys::default();
    let add = |key: &[u8], _: &[u8]| {
        keys.push(key);
        true
    };
    let range = between(part, &block.start, block.end.as_deref());
    Scanned(rows).each(part, range, Order::Ascending, PAGE, add).await?;
    Ok(keys)
}

/// Adds the next page of rows to the index.
async fn count_next_page(rows: &dyn Dba, part: Part<'_>, index: &SharedIndex) -> Result<()> {
    if let Some(by) = part.by {
        let sorted = Scanned(rows).sorted(part, by).await?;
        let mut index = index.lock();
        sorted.iter().for_each(|key| index.push(key));
        index.counted(None);
        return Ok(());
    }
    let from = index.lock().until().unwrap_or_default().to_vec();
    let scan = Scan::range(between(part, &from, None)).limit(PAGE);
    let page = rows.scan_with(part.name, &scan, part.options).await?;
    let mut index = index.lock();
    let keys = page.rows().map(|row| row.clustering.get(part.prefix.len()..).unwrap_or_default());
    keys.for_each(|key| index.push(key));
    let last = page.last().filter(|_| page.resume.is_some());
    index.counted(last.map(|last| {
        // The immediate successor.
        [last.clustering.get(part.prefix.len()..).unwrap_or_default(), &[0]].concat()
    }));
    Ok(())
}

/// Creates an index of `part` from its stored blocks, or an empty one if there are none.
fn new_index(part: Part<'_>, blocks: Vec<stored::Block>) -> SharedIndex {
    let mut index = Index::new(part.prefix, part.by);
    for block in blocks {
        index.push_block(block.start.0, block.count as usize);
    }
    CachedIndex::new(index)
}
