//! The memory budget and eviction of rank indexes.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;

use super::index::Index;
use super::ticker::Ticker;
use crate::memory::Pool;

/// The memory of an index besides its blocks, name and prefix.
const INDEX_BYTES: usize = 512;
/// The maximum number of indexes per entity. Each write checks all of them.
const ENTITY_INDEXES_MAX: usize = 64;
/// The interval at which indexes that were unused since the previous sweep are evicted.
const IDLE: Duration = Duration::from_secs(300);

/// An index that its queries and writers share.
pub(super) type SharedIndex = Arc<Mutex<Index>>;

/// The rank indexes of one store or node, within one memory budget of 64 MiB. Entity stores use it through
/// [`Counts`](super::Counts).
///
/// The least recently queried indexes are evicted when the budget is exceeded. An index is also evicted after five to
/// ten minutes without a query.
pub struct RankCache {
    table: Arc<Mutex<Table>>,
    bytes_max: usize,
    /// Evicts idle indexes. Started with the first index. Without it, only memory pressure evicts them.
    ticker: OnceLock<Option<Ticker>>,
}

impl UnwindSafe for RankCache {}
impl RefUnwindSafe for RankCache {}

#[derive(Default)]
struct Table {
    /// The indexes by group and entity.
    groups: HashMap<u64, HashMap<Box<[u8]>, Vec<Entry>>>,
    bytes: usize,
    /// A counter that orders queries and numbers the groups.
    clock: u64,
    /// The clock at the previous idle sweep.
    swept: u64,
}

struct Entry {
    prefix: Box<[u8]>,
    index: SharedIndex,
    bytes: usize,
    /// The clock at the last query.
    used: u64,
    /// See [`Index::is_costly`].
    is_costly: bool,
}

impl Default for RankCache {
    fn default() -> Self {
        // 64 MiB are enough for about 30 million keys.
        Self::with_budget(Pool::RankCounts.bytes())
    }
}

impl RankCache {
    pub(super) fn with_budget(bytes_max: usize) -> Self {
        Self { table: Arc::default(), bytes_max, ticker: OnceLock::new() }
    }

    /// Returns the approximate memory of all indexes.
    pub fn bytes(&self) -> usize {
        self.table.lock().bytes
    }

    /// Returns an unused group number.
    pub(super) fn new_group(&self) -> u64 {
        self.table.lock().tick()
    }

    /// Returns the index of the rows under `prefix`, and marks it as used.
    pub(super) fn get(&self, group: u64, name: &[u8], prefix: &[u8]) -> Option<SharedIndex> {
        let mut table = self.table.lock();
        let now = table.tick();
        let entry = table.entries(group, name)?.iter_mut().find(|it| *it.prefix == *prefix)?;
        entry.used = now;
        Some(entry.index.clone())
    }

    /// Returns the entity's indexes whose prefix satisfies `is_wanted`.
    pub(super) fn find(
        &self,
        group: u64,
        name: &[u8],
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Vec<SharedIndex> {
        // A store that has never ranked anything writes without taking the table's lock.
        if self.ticker.get().is_none() {
            return Vec::new();
        }
        let mut table = self.table.lock();
        let entries = table.entries(group, name).into_iter().flatten();
        entries.filter(|it| is_wanted(&it.prefix)).map(|it| it.index.clone()).collect()
    }

    /// Adds an index, or replaces the one with this prefix.
    pub(super) fn insert(&self, group: u64, name: &[u8], prefix: &[u8], index: &SharedIndex) {
        {
            let mut table = self.table.lock();
            let used = table.tick();
            let entries = table.groups.entry(group).or_default().entry(name.into()).or_default();
            let oldest = entries.iter().map(|it| it.used).min();
            let evicted = oldest.filter(|_| entries.len() >= ENTITY_INDEXES_MAX);
            let index = index.clone();
            entries.push(Entry { prefix: prefix.into(), index, bytes: 0, used, is_costly: false });
            table.remove(group, name, |it| {
                Some(it.used) == evicted || (*it.prefix == *prefix && it.used != used)
            });
        }
        self.weigh(group, name, index);
        self.ticker.get_or_init(|| {
            let table = self.table.clone();
            Ticker::start(IDLE, move || table.lock().evict_idle())
        });
    }

    /// Records the current size of an index, and evicts indexes if the budget is exceeded.
    pub(super) fn weigh(&self, group: u64, name: &[u8], index: &SharedIndex) {
        let (bytes, is_costly) = {
            let index = index.lock();
            (INDEX_BYTES + name.len() + 2 * index.prefix().len() + index.bytes(), index.is_costly())
        };
        let mut table = self.table.lock();
        let mut entries = table.entries(group, name).into_iter().flatten();
        let Some(entry) = entries.find(|it| Arc::ptr_eq(&it.index, index)) else { return };
        entry.is_costly = is_costly;
        let before = std::mem::replace(&mut entry.bytes, bytes);
        table.bytes = table.bytes + bytes - before;
        if table.bytes > self.bytes_max {
            table.evict_oldest(self.bytes_max);
        }
    }

    /// Removes the indexes of one entity.
    pub(super) fn remove(&self, group: u64, name: &[u8]) {
        self.table.lock().remove(group, name, |_| true);
    }

    /// Removes the indexes of a group.
    pub(super) fn remove_group(&self, group: u64) {
        let mut table = self.table.lock();
        let removed = table.groups.remove(&group).unwrap_or_default();
        table.bytes -= removed.values().flatten().map(|it| it.bytes).sum::<usize>();
    }
}

impl Table {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    fn entries(&mut self, group: u64, name: &[u8]) -> Option<&mut Vec<Entry>> {
        self.groups.get_mut(&group)?.get_mut(name)
    }

    /// Removes those indexes of one entity that satisfy `is_removed`.
    fn remove(&mut self, group: u64, name: &[u8], is_removed: impl Fn(&Entry) -> bool) {
        let Some(entities) = self.groups.get_mut(&group) else { return };
        let Some(entries) = entities.get_mut(name) else { return };
        self.bytes -= entries.extract_if(.., |it| is_removed(it)).map(|it| it.bytes).sum::<usize>();
        if entries.is_empty() {
            entities.remove(name);
        }
    }

    fn all(&self) -> impl Iterator<Item = &Entry> {
        self.groups.values().flat_map(HashMap::values).flatten()
    }

    fn retain(&mut self, is_kept: impl Fn(&Entry) -> bool) {
        self.groups.retain(|_, entities| {
            entities.retain(|_, entries| {
                entries.retain(&is_kept);
                !entries.is_empty()
            });
            entities.shrink_to_fit();
            !entities.is_empty()
        });
        self.bytes = self.all().map(|it| it.bytes).sum();
    }

    /// Evicts down to three quarters of the budget, so that this pass over all indexes is rare. The most recently used
    /// index may take the whole budget.
    fn evict_oldest(&mut self, bytes_max: usize) {
        let mut sizes: Vec<_> = self.all().map(|it| (it.used, it.bytes)).collect();
        sizes.sort_unstable_by_key(|(used, _)| Reverse(*used));
        let (mut total, mut limit, mut oldest_kept) = (0, bytes_max, u64::MAX);
        for (used, bytes) in sizes {
            total += bytes;
            if total > limit {
                break;
            }
            (limit, oldest_kept) = (bytes_max / 4 * 3, used);
        }
        self.retain(|it| it.used >= oldest_kept);
    }

    /// Evicts the indexes that were unused since the last call, except large ones without stored counts.
    fn evict_idle(&mut self) {
        let swept = std::mem::replace(&mut self.swept, self.clock);
        self.retain(|it| it.used > swept || it.is_costly);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(cache: &RankCache, group: u64, name: &[u8], prefix: u8) {
        cache.insert(group, name, &[prefix], &Arc::new(Mutex::new(Index::new(&[prefix], None))));
    }

    #[test]
    fn an_idle_index_takes_no_memory() {
        let cache = RankCache::default();
        add(&cache, 0, b"cup", 1);
        let one_index = cache.bytes();
        add(&cache, 0, b"cup", 2);
        assert!(matches!(cache.ticker.get(), Some(Some(_))));
        for _ in 0..3 {
            assert!(cache.get(0, b"cup", &[1]).is_some());
            cache.table.lock().evict_idle();
        }
        assert_eq!(cache.bytes(), one_index);
        cache.table.lock().evict_idle();
        assert_eq!(cache.bytes(), 0);
        assert!(cache.table.lock().groups.is_empty());
    }

    #[test]
    fn all_groups_share_one_budget() {
        let cache = RankCache::with_budget(10_000);
        add(&cache, 0, b"busy", 1);
        for group in 1..100 {
            add(&cache, group, b"cup", 1);
            assert!(cache.get(0, b"busy", &[1]).is_some() && cache.bytes() <= 10_000);
        }
        assert!(cache.get(1, b"cup", &[1]).is_none() && cache.get(99, b"cup", &[1]).is_some());
        (0..100).for_each(|group| cache.remove_group(group));
        assert_eq!(cache.bytes(), 0);
    }

    #[test]
    fn an_entity_keeps_its_most_recent_indexes() {
        let cache = RankCache::default();
        (0..200).for_each(|prefix| add(&cache, 0, b"cup", prefix));
        assert_eq!(cache.find(0, b"cup", |_| true).len(), ENTITY_INDEXES_MAX);
        assert!(cache.get(0, b"cup", &[199]).is_some());
    }
}
