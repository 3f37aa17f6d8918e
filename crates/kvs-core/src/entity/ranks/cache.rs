//! The memory budget of rank indexes, which compresses and evicts them.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use quick_cache::DefaultHashBuilder;

use super::index::Index;
use super::ticker::Ticker;
use crate::memory::Pool;
use crate::shards::Shards;

/// The memory of an index besides its blocks, name and prefix.
const INDEX_BYTES: usize = 512;
/// The maximum number of indexes per entity. Each write checks all of them.
const ENTITY_INDEXES_MAX: usize = 64;
/// The interval at which indexes that were unused since the previous sweep are evicted.
const IDLE: Duration = Duration::from_secs(300);
/// The memory that compression frees beyond the excess, so that it runs neither often nor for long.
const HEADROOM_BYTES: usize = 256 << 10;

/// An index that its queries and writers share.
pub(super) type SharedIndex = Arc<CachedIndex>;

/// An index with its usage.
pub(super) struct CachedIndex {
    index: Mutex<Index>,
    /// The clock at the last query.
    used: AtomicU64,
    /// Whether the index is in [`RankCache::compressible`].
    is_listed: AtomicBool,
}

impl CachedIndex {
    pub(super) fn new(index: Index) -> SharedIndex {
        Arc::new(Self { index: Mutex::new(index), used: 0.into(), is_listed: false.into() })
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Index> {
        self.index.lock()
    }

    fn used(&self) -> u64 {
        self.used.load(Relaxed)
    }
}

/// The rank indexes of one store or node, within the budget of [`Pool::RankCounts`]. Entity stores use it through
/// [`Counts`](super::Counts).
///
/// When the budget is exceeded, the least recently queried indexes replace their keys with fingerprints. If that is not
/// enough, they are evicted. An index is also evicted after five to ten minutes without a query.
pub struct RankCache {
    table: Arc<Table>,
    bytes_max: usize,
    /// The indexes that may have keys to compress. One thread at a time frees memory, and holds this lock while it does.
    compressible: Mutex<Vec<Compressible>>,
    /// Evicts idle indexes. Started with the first index. Without it, only memory pressure evicts them.
    ticker: OnceLock<Option<Ticker>>,
}

impl UnwindSafe for RankCache {}
impl RefUnwindSafe for RankCache {}

type Map<K, V> = HashMap<K, V, DefaultHashBuilder>;
/// The indexes of one group, by entity.
type Entities = Map<Box<[u8]>, Vec<Entry>>;

#[derive(Default)]
struct Table {
    /// The indexes by group, sharded by entity. Lock a shard after an index, never before.
    groups: Shards<Map<u64, Entities>>,
    bytes: AtomicUsize,
    /// A counter that orders queries and numbers the groups.
    clock: AtomicU64,
    /// The clock at the previous idle sweep.
    swept: AtomicU64,
}

struct Entry {
    prefix: Box<[u8]>,
    index: SharedIndex,
    bytes: usize,
    /// See [`Index::is_costly`].
    is_costly: bool,
}

struct Compressible {
    group: u64,
    name: Box<[u8]>,
    index: Weak<CachedIndex>,
}

impl Default for RankCache {
    fn default() -> Self {
        Self::with_budget(Pool::RankCounts.bytes())
    }
}

impl RankCache {
    pub(super) fn with_budget(bytes_max: usize) -> Self {
        let (table, compressible) = (Arc::default(), Mutex::default());
        Self { table, bytes_max, compressible, ticker: OnceLock::new() }
    }

    /// Returns the approximate memory of all indexes.
    pub fn bytes(&self) -> usize {
        self.table.bytes.load(Relaxed)
    }

    /// Returns whether there is enough memory to replace fingerprints with keys again.
    pub(super) fn has_spare_memory(&self) -> bool {
        self.bytes() < self.bytes_max / 2
    }

    /// Returns an unused group number.
    pub(super) fn new_group(&self) -> u64 {
        self.table.tick()
    }

    /// Returns the index of the rows under `prefix`, and marks it as used.
    pub(super) fn get(&self, group: u64, name: &[u8], prefix: &[u8]) -> Option<SharedIndex> {
        let groups = self.table.groups.lock(name);
        let entry = groups.get(&group)?.get(name)?.iter().find(|it| *it.prefix == *prefix)?;
        entry.index.used.store(self.table.tick(), Relaxed);
        Some(entry.index.clone())
    }

    /// Returns the entity's indexes whose prefix satisfies `is_wanted`.
    pub(super) fn find(
        &self,
        group: u64,
        name: &[u8],
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Vec<SharedIndex> {
        // A store that has never ranked anything writes without taking a lock.
        if self.ticker.get().is_none() {
            return Vec::new();
        }
        let groups = self.table.groups.lock(name);
        let entries = groups.get(&group).and_then(|it| it.get(name)).into_iter().flatten();
        entries.filter(|it| is_wanted(&it.prefix)).map(|it| it.index.clone()).collect()
    }

    /// Adds an index, or replaces the one with this prefix.
    pub(super) fn insert(&self, group: u64, name: &[u8], prefix: &[u8], index: &SharedIndex) {
        {
            let mut groups = self.table.groups.lock(name);
            index.used.store(self.table.tick(), Relaxed);
            let entries = groups.entry(group).or_default().entry(name.into()).or_default();
            self.table.release(entries.extract_if(.., |it| *it.prefix == *prefix));
            if entries.len() >= ENTITY_INDEXES_MAX {
                entries.sort_unstable_by_key(|it| Reverse(it.index.used()));
                self.table.release(entries.pop());
            }
            let index = index.clone();
            entries.push(Entry { prefix: prefix.into(), index, bytes: 0, is_costly: false });
        }
        self.weigh(group, name, index);
        self.ticker.get_or_init(|| {
            let table = self.table.clone();
            Ticker::start(IDLE, move || table.evict_idle())
        });
    }

    /// Records the current size of an index, and frees memory if the budget is exceeded. The caller must not hold the
    /// lock of any index.
    pub(super) fn weigh(&self, group: u64, name: &[u8], index: &SharedIndex) {
        if !self.table.weigh(group, name, index) {
            // The budget doesn't cover an index that is still loading or was evicted.
            return index.lock().compress(usize::MAX);
        }
        let is_compressible = index.lock().is_compressible();
        if is_compressible && !index.is_listed.swap(true, Relaxed) {
            let mut compressible = self.compressible.lock();
            compressible.retain(|it| it.index.strong_count() > 0);
            compressible.push(Compressible {
                group,
                name: name.into(),
                index: Arc::downgrade(index),
            });
        }
        if self.bytes() > self.bytes_max {
            self.free_memory();
        }
    }

    /// Removes the indexes of one entity.
    pub(super) fn remove(&self, group: u64, name: &[u8]) {
        let removed = self.table.groups.lock(name).get_mut(&group).and_then(|it| it.remove(name));
        self.table.release(removed.into_iter().flatten());
    }

    /// Removes the indexes of a group.
    pub(super) fn remove_group(&self, group: u64) {
        for mut groups in self.table.groups.lock_each() {
            self.table.release(groups.remove(&group).unwrap_or_default().into_values().flatten());
        }
    }

    /// Compresses the least recently queried indexes, and evicts indexes if the budget is still exceeded.
    fn free_memory(&self) {
        let mut compressible = self.compressible.lock();
        let wanted = self.bytes_max - HEADROOM_BYTES.min(self.bytes_max / 8);
        let used = |it: &Compressible| it.index.upgrade().map(|index| index.used());
        compressible.sort_by_cached_key(used);
        compressible.retain(|it| {
            let Some(index) = it.index.upgrade() else { return false };
            let excess = self.bytes().saturating_sub(wanted);
            if excess == 0 {
                return true;
            }
            index.lock().compress(excess);
            let is_cached = self.table.weigh(it.group, &it.name, &index);
            let locked = index.lock();
            let is_listed = is_cached && locked.is_compressible();
            index.is_listed.store(is_listed, Relaxed);
            is_listed
        });
        if self.bytes() > self.bytes_max && compressible.is_empty() {
            self.table.evict_oldest(self.bytes_max);
        }
    }
}

impl Table {
    fn tick(&self) -> u64 {
        self.clock.fetch_add(1, Relaxed) + 1
    }

    /// Records the current size of an index. Returns `false` if the table doesn't hold it.
    fn weigh(&self, group: u64, name: &[u8], shared: &SharedIndex) -> bool {
        let index = shared.lock();
        let mut groups = self.groups.lock(name);
        let entries = groups.get_mut(&group).and_then(|it| it.get_mut(name));
        let found = entries.into_iter().flatten().find(|it| Arc::ptr_eq(&it.index, shared));
        let Some(entry) = found else { return false };
        let bytes = INDEX_BYTES + name.len() + 2 * index.prefix().len() + index.bytes();
        // The sum wraps around if the index has shrunk.
        self.bytes.fetch_add(bytes.wrapping_sub(entry.bytes), Relaxed);
        (entry.bytes, entry.is_costly) = (bytes, index.is_costly());
        true
    }

    /// Drops entries that were removed from the table, and subtracts their memory.
    fn release(&self, removed: impl IntoIterator<Item = Entry>) {
        for entry in removed {
            self.bytes.fetch_sub(entry.bytes, Relaxed);
        }
    }

    fn retain(&self, is_kept: impl Fn(&Entry) -> bool) {
        for mut groups in self.groups.lock_each() {
            groups.retain(|_, entities| {
                entities.retain(|_, entries| {
                    self.release(entries.extract_if(.., |it| !is_kept(it)));
                    !entries.is_empty()
                });
                entities.shrink_to_fit();
                !entities.is_empty()
            });
        }
    }

    /// Evicts down to three quarters of the budget, so that this pass over all indexes is rare. The most recently used
    /// index may take the whole budget.
    fn evict_oldest(&self, bytes_max: usize) {
        let mut sizes = Vec::new();
        for groups in self.groups.lock_each() {
            let entries = groups.values().flat_map(HashMap::values).flatten();
            sizes.extend(entries.map(|it| (it.index.used(), it.bytes)));
        }
        sizes.sort_unstable_by_key(|(used, _)| Reverse(*used));
        let (mut total, mut limit, mut oldest_kept) = (0, bytes_max, u64::MAX);
        for (used, bytes) in sizes {
            total += bytes;
            if total > limit {
                break;
            }
            (limit, oldest_kept) = (bytes_max / 4 * 3, used);
        }
        self.retain(|it| it.index.used() >= oldest_kept);
    }

    /// Evicts the indexes that were unused since the last call, except large ones without stored counts.
    fn evict_idle(&self) {
        let swept = self.swept.swap(self.clock.load(Relaxed), Relaxed);
        self.retain(|it| it.index.used() > swept || it.is_costly);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(cache: &RankCache, group: u64, name: &[u8], prefix: u8) {
        cache.insert(group, name, &[prefix], &CachedIndex::new(Index::new(&[prefix], None)));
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
            cache.table.evict_idle();
        }
        assert_eq!(cache.bytes(), one_index);
        cache.table.evict_idle();
        assert_eq!(cache.bytes(), 0);
        assert!(cache.table.groups.lock(b"cup").is_empty());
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

    /// Adds an index of 20,000 keys, which take about 1 MB.
    fn add_large(cache: &RankCache, name: &[u8]) -> SharedIndex {
        let mut index = Index::new(&[1], None);
        (0..20_000_u32).for_each(|n| index.push(&[n.to_be_bytes(); 8].concat()));
        let index = CachedIndex::new(index);
        cache.insert(0, name, &[1], &index);
        index
    }

    #[test]
    fn only_the_least_recently_queried_index_is_compressed() {
        let cache = RankCache::with_budget(2_800_000);
        let [first, second] = [b"1", b"2"].map(|name| add_large(&cache, name));
        let bytes = first.lock().bytes();
        assert_eq!(second.lock().bytes(), bytes);
        assert!(cache.get(0, b"1", &[1]).is_some());
        let third = add_large(&cache, b"3");
        assert!(cache.bytes() <= 2_800_000 && cache.get(0, b"2", &[1]).is_some());
        assert!(second.lock().bytes() < bytes);
        assert!(first.lock().bytes() == bytes && third.lock().bytes() == bytes);
    }

    #[test]
    fn an_entity_keeps_its_most_recent_indexes() {
        let cache = RankCache::default();
        (0..200).for_each(|prefix| add(&cache, 0, b"cup", prefix));
        assert_eq!(cache.find(0, b"cup", |_| true).len(), ENTITY_INDEXES_MAX);
        assert!(cache.get(0, b"cup", &[199]).is_some());
    }
}
