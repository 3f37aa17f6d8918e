//! Engines: ordered maps of bytes that keep what a store writes.
//!
//! An [`Engine`] is the little that a storage library has to offer: point reads, atomic batches and
//! ordered scans over stored keys. [`Store`](crate::Store) makes the contract of
//! [`Dba`](crate::Dba) out of it once, for all engines: kinds, partitions, envelopes, limits, pages,
//! durability.
//!
//! | engine | feature | for |
//! |---|---|---|
//! | [`memory`] | – | tests and caches; nothing outlives the process |
#![cfg_attr(feature = "rocksdb", doc = "| [`rocksdb`] | `rocksdb` | the default on disk |")]
#![cfg_attr(
    feature = "fjall",
    doc = "| [`fjall`] | `fjall` | on disk in pure Rust, no C++ compiler |"
)]
#![cfg_attr(
    feature = "fs",
    doc = "| [`fs`] | `fs` | a file for each row, to look at with other tools |"
)]
#![cfg_attr(
    feature = "leveldb",
    doc = "| [`leveldb`] | `leveldb` | LevelDB's format in pure Rust |"
)]

pub mod memory;

#[cfg(feature = "fjall")]
pub mod fjall;
#[cfg(feature = "fs")]
pub mod fs;
#[cfg(feature = "leveldb")]
pub mod leveldb;
#[cfg(feature = "rocksdb")]
pub mod rocksdb;

#[cfg(any(feature = "leveldb", feature = "rocksdb"))]
mod crc32c;
#[allow(dead_code, reason = "each engine needs a part of it")]
mod expiry;
#[cfg(any(feature = "leveldb", feature = "rocksdb"))]
mod log_format;
#[cfg(any(feature = "fjall", feature = "rocksdb"))]
mod read_latency;
#[cfg(any(feature = "fjall", feature = "rocksdb"))]
mod reclaim;
mod stats;
#[cfg(test)]
mod tests;
mod write_set;

use std::error::Error as StdError;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use crate::error::Outcome;
use crate::scan::{Order, Range};

pub use expiry::ExpiryHorizon;
pub use stats::EngineStats;
pub use write_set::WriteSet;

/// Whether a call may wait for the disk.
///
/// The store calls with [`Never`](Self::Never) first, on the caller's own thread. An engine that
/// would have to wait answers [`EngineError::WouldBlock`], having changed nothing, and is called
/// again with [`Allowed`](Self::Allowed) on a thread for blocking work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// Answer from memory, or not at all.
    Never,
    /// Take as long as it takes.
    Allowed,
}

/// Why an engine did not do what it was asked.
#[derive(Debug)]
pub enum EngineError {
    /// It would have to wait for the disk; nothing was done.
    WouldBlock,
    /// It failed.
    Failed {
        /// Whether anything may have changed.
        outcome: Outcome,
        /// What happened.
        source: Box<dyn StdError + Send + Sync>,
    },
}

impl EngineError {
    /// A failed read: nothing can have changed.
    pub fn read(source: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self::Failed { outcome: Outcome::NotApplied, source: source.into() }
    }

    /// A failed write: it may have reached the log before the failure.
    pub fn write(source: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self::Failed { outcome: Outcome::Unknown, source: source.into() }
    }
}

/// What an engine gives back.
pub type EngineResult<T> = std::result::Result<T, EngineError>;

/// Called with the key and value of each row; says whether to go on.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// Scans a range of a snapshot, like [`Engine::scan_once`]. It may wait for the disk.
pub type SnapshotScan<'a> = &'a dyn Fn(&Range, Order, Visit<'_>) -> EngineResult<()>;

/// An ordered map from stored keys to stored values, shared by many threads.
///
/// Stored keys begin with their [`RowKind`](crate::RowKind); an engine may keep kinds apart, as a
/// scan never leaves its kind. After [`write`](Self::write) returns, the rows survive the end of the
/// process (where the engine is durable at all); after [`sync`](Self::sync), or a write with
/// `sync`, also the loss of power.
pub trait Engine: Send + Sync + 'static {
    /// The engine's name, as in `rocksdb`.
    fn name(&self) -> &'static str;

    /// The folder it keeps its data in, if it has one.
    fn folder(&self) -> Option<&Path>;

    /// Calls `found` with the value of `key`, if there is one.
    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()>;

    /// Applies all writes, in order, or none.
    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()>;

    /// Whether [`bulk_load`](Self::bulk_load) is cheaper than [`write`](Self::write) for a few MiB.
    fn can_bulk_load(&self) -> bool {
        false
    }

    /// Applies all writes or none, and has them survive the loss of power; what was written before may yet be lost
    /// then. For many rows of one kind in ascending order, where none are. May wait for the disk.
    fn bulk_load(&self, writes: &WriteSet) -> EngineResult<()> {
        self.write(writes, true, Wait::Allowed)
    }

    /// Visits the rows of `range` in `order`, as of one moment.
    ///
    /// The range lies within one kind. Some rows may have been visited when the call fails with
    /// [`EngineError::WouldBlock`].
    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()>;

    /// The same for rows that nobody is likely to read again soon: an engine with a cache keeps there what others read.
    fn scan_once(
        &self,
        range: &Range,
        order: Order,
        wait: Wait,
        visit: Visit<'_>,
    ) -> EngineResult<()> {
        self.scan(range, order, wait, visit)
    }

    /// Visits all rows of all kinds in ascending order, as of one moment. May wait for the disk.
    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()>;

    /// Takes a snapshot, and calls `read` with a function that scans it. `read` may run for hours, while writes
    /// continue. An engine without snapshots doesn't call it.
    fn with_snapshot(&self, _read: &mut dyn FnMut(SnapshotScan<'_>)) -> EngineResult<()> {
        Ok(())
    }

    /// Makes every write that has returned so far survive the loss of power. Others may write
    /// meanwhile.
    fn sync(&self, wait: Wait) -> EngineResult<()>;

    /// How long the next sync takes on a simulated disk: whoever shares it waits so long on the runtime's
    /// clock, and then calls [`sync`](Self::sync). Real disks take their time by themselves.
    fn sync_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Bytes that it may need for a while to rearrange what it holds, beyond what a few of its write
    /// buffers take: the store sees to it that they are free. Cheap, as each write asks.
    fn working_bytes(&self) -> u64 {
        0
    }

    /// Called before a write is refused as the disk lacks `missing` bytes: gives back what can be spared at
    /// once, as logs that are of no use any more. May wait for the disk.
    fn make_room(&self, _missing: u64) {}

    /// What it tells of itself. Cheap, and without waiting for the disk.
    fn stats(&self) -> EngineStats {
        EngineStats::default()
    }

    /// The time up to which it drops expired rows; `None` if it never drops any.
    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        None
    }

    /// Compacts what is mostly expired or deleted rows, if the engine would not do so anyway. The store calls this every
    /// few seconds on a thread of its own. It should return soon after `proceed` returns false.
    ///
    /// ```
    /// use kvs_core::engine::Engine;
    /// use kvs_core::engine::memory::Memory;
    ///
    /// assert!(Memory::default().reclaim_space(&|| true).is_ok());
    /// ```
    fn reclaim_space(&self, _proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        Ok(())
    }

    /// Rewrites the data without what was deleted or overwritten.
    fn compact(&self) -> EngineResult<()>;

    /// The same in parts, if the engine can: asks before each one whether to go on, and leaves the rest as it is if not.
    fn compact_while(&self, goes_on: &dyn Fn() -> bool) -> EngineResult<()> {
        if goes_on() { self.compact() } else { Ok(()) }
    }
}
