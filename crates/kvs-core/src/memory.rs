//! The memory budget of the process, and its division among caches and buffers.
//!
//! Like the open-file limit, a budget applies to the whole process. [Install](MemoryBudget::install) it before opening a
//! store: each cache and buffer then takes its size from its [`Pool`]. Without a budget, the pools have fixed default sizes.
//!
//! ```
//! use kvs_core::memory::{MemoryBudget, Pool};
//!
//! let budget = MemoryBudget::new(1 << 30)?;
//! assert_eq!(budget.size_of(Pool::BlockCache) >> 20, 195);
//! assert!(budget.install());
//! assert_eq!(Pool::BlockCache.bytes(), budget.size_of(Pool::BlockCache));
//! # Ok::<(), kvs_core::memory::BudgetTooSmall>(())
//! ```
//!
//! The sizes assume one store per process. They don't account for memory that the allocator retains.

use std::sync::OnceLock;

use thiserror::Error;

/// The part of every budget that is set aside for the binary's code, thread stacks and connections.
const BASE_BYTES: u64 = 48 << 20;
/// The `max_mib` of a pool that grows with the budget indefinitely.
const UNBOUNDED: u64 = u64::MAX >> 20;

static INSTALLED: OnceLock<MemoryBudget> = OnceLock::new();

/// The memory that a process may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget(u64);

/// A budget is below [`MemoryBudget::MIN`]. Not retryable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a memory budget of {bytes} bytes is too small; the minimum is {}MiB", MemoryBudget::MIN.0 >> 20)]
#[non_exhaustive]
pub struct BudgetTooSmall {
    /// The requested size.
    pub bytes: u64,
}

impl MemoryBudget {
    /// The smallest budget, 192 MiB.
    pub const MIN: Self = Self(192 << 20);

    /// Creates a budget of `bytes`.
    ///
    /// # Errors
    /// Fails below [`MIN`](Self::MIN).
    pub fn new(bytes: u64) -> Result<Self, BudgetTooSmall> {
        if bytes < Self::MIN.0 { Err(BudgetTooSmall { bytes }) } else { Ok(Self(bytes)) }
    }

    /// Makes this the budget of the process, for stores that are opened from now on. Returns `false`, and changes nothing,
    /// if the process already has a budget.
    pub fn install(self) -> bool {
        INSTALLED.set(self).is_ok()
    }

    /// Returns the budget of the process, if one is installed.
    pub fn current() -> Option<Self> {
        INSTALLED.get().copied()
    }

    /// Returns the size of the budget.
    pub fn bytes(self) -> u64 {
        self.0
    }

    /// Returns the size of `pool` under this budget, in bytes.
    pub fn size_of(self, pool: Pool) -> usize {
        let Sizing { percent, min_mib, max_mib, .. } = pool.sizing();
        let share = (self.0 - BASE_BYTES) / 100 * percent;
        saturating_usize(share.clamp(min_mib << 20, max_mib << 20))
    }
}

/// How a pool's size follows from the budget.
struct Sizing {
    /// The share of the budget beyond [`BASE_BYTES`].
    percent: u64,
    /// The size that the pool needs to make progress, typically that of its largest item.
    min_mib: u64,
    /// The size beyond which more memory doesn't help.
    max_mib: u64,
    /// The size without a budget.
    default_mib: u64,
}

/// Defines [`Pool`] from one row per pool.
macro_rules! pools {
    ($($pool:ident: $percent:literal %, $min:literal ..= $max:tt, $default:tt, $what:literal;)*) => {
        /// A cache or buffer that the [`MemoryBudget`] sizes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Pool {
            $(#[doc = concat!("Holds ", $what, ".")] $pool,)*
        }

        impl Pool {
            /// All pools.
            pub const ALL: &[Self] = &[$(Self::$pool),*];

            /// Returns what the pool holds.
            pub fn description(self) -> &'static str {
                match self {
                    $(Self::$pool => $what,)*
                }
            }

            fn sizing(self) -> Sizing {
                match self {
                    $(Self::$pool => {
                        Sizing { percent: $percent, min_mib: $min, max_mib: $max, default_mib: $default }
                    })*
                }
            }
        }
    };
}

// The columns are the fields of `Sizing`. `ReadAhead` and `Replies` are overcommitted: they are nearly empty while clients
// read their replies, and requests fail when they are full. So is `ScriptKeys`, which few scripts use.
// The other shares leave 15% for compactions and the allocator.
pools! {
    BlockCache:     20 %,  0..=UNBOUNDED, 256, "cached blocks, including index and filter blocks";
    WriteBuffers:   14 %,  0..=256,       256, "memtables, including those that are being flushed";
    EntityHeaders:   3 %,  0..=UNBOUNDED,  32, "cached entity headers, small values and other rows";
    RankCounts:      2 %,  0..=UNBOUNDED,  64, "cached rank counts and keys";
    DeletedRanges:   1 %,  0..=16,         16, "cached ranges of deleted rows";
    EntityLogs:      4 %,  0..=128,       128, "committed entries of entity logs";
    Replication:     6 %, 17..=256,       256, "each queue of writes to other nodes or to disk";
    Snapshots:       5 %, 17..=256,       256, "rows that change during a transfer, a backup or a long read";
    SearchWriter:    3 %, 15..=50,         50, "new documents of each search index";
    Writes:          8 %,  0..=128,       128, "running Redis writes, at four copies each";
    Requests:        4 %,  0..=512,       512, "incoming Redis requests";
    ReadAhead:      14 %,  0..=256,       256, "Redis requests behind unread replies";
    Replies:        18 %, 32..=512,       512, "unsent Redis replies and queued transactions";
    Subscriptions:   1 %,  0..=256,       256, "channel names, watched keys and tracked prefixes";
    Messages:        2 %, 17..=256,       256, "undelivered pub/sub messages";
    Scripts:         4 %, 32..=256,       256, "script interpreters and sources";
    HttpRequests:    2 %,  0..=512,       512, "HTTP request bodies";
    HttpResponses:   2 %,  0..=256,       256, "unsent HTTP responses";
    Events:          2 %, 16..=256,       256, "events of live streams";
    MemoryBackend:  40 %,  0..=UNBOUNDED, UNBOUNDED, "the memory backend's data, in place of blocks and memtables";
    CachedReplies:   1 %,  0..=256,        64, "each cache of replies with a maximum age";
    Sorting:         1 %, 10..=64,         32, "each sort of a large ranking";
    ScriptKeys:     25 %,  0..=1024,     1024, "the keys of scripts beyond 100,000 each, while such a script runs";
}

impl Pool {
    /// Returns the pool's size in this process, in bytes.
    pub fn bytes(self) -> usize {
        match MemoryBudget::current() {
            Some(budget) => budget.size_of(self),
            None => saturating_usize(self.sizing().default_mib << 20),
        }
    }
}

fn saturating_usize(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_fit_in_the_budget() {
        let percent = |pool: &Pool| pool.sizing().percent;
        let overcommitted =
            percent(&Pool::ReadAhead) + percent(&Pool::Replies) + percent(&Pool::ScriptKeys);
        let all = Pool::ALL.iter().map(percent).sum::<u64>() - overcommitted;
        let engine = percent(&Pool::BlockCache) + percent(&Pool::WriteBuffers);
        assert_eq!((all - percent(&Pool::MemoryBackend), all - engine), (85, 91));
    }

    #[test]
    fn a_container_of_2_gib_holds_the_longest_pipeline_and_16_of_the_largest_values() {
        let budget = MemoryBudget::new(1536 << 20).unwrap();
        assert!(budget.size_of(Pool::ReadAhead) >= 128 << 20);
        assert!(budget.size_of(Pool::Replies) >= 16 * crate::limits::VALUE_BYTES_MAX);
    }

    #[test]
    fn every_budget_gives_each_pool_some_memory() {
        assert!(MemoryBudget::new(MemoryBudget::MIN.bytes() - 1).is_err());
        for budget in [MemoryBudget::MIN, MemoryBudget::new(u64::MAX).unwrap()] {
            assert!(Pool::ALL.iter().all(|pool| budget.size_of(*pool) >= 1 << 20));
        }
    }
}
