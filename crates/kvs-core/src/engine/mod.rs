//! Storage engines: ordered byte maps that hold a store's data.
//!
//! [`Engine`] is the minimum that a storage library must provide: point reads, atomic batches and ordered scans over
//! stored keys. [`Store`](crate::Store) builds the [`Dba`](crate::Dba) contract on top of any engine, adding row kinds,
//! partitions, envelopes, limits, pagination and durability.
//!
//! | engine | feature | use |
//! |---|---|---|
//! | [`memory`] | – | tests and caches; not persistent |
#![cfg_attr(feature = "rocksdb", doc = "| [`rocksdb`] | `rocksdb` | the default on disk |")]
#![cfg_attr(
    feature = "fjall",
    doc = "| [`fjall`] | `fjall` | on disk in pure Rust, no C++ compiler |"
)]
#![cfg_attr(
    feature = "fs",
    doc = "| [`fs`] | `fs` | one file per row, for inspection with other tools |"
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
#[allow(dead_code, reason = "each engine uses only part of this module")]
mod expiry;
#[cfg(any(feature = "fjall", feature = "rocksdb"))]
mod file_check;
#[cfg(any(feature = "leveldb", feature = "rocksdb"))]
mod log_format;
#[cfg(any(feature = "fjall", feature = "rocksdb"))]
mod read_latency;
#[cfg(any(feature = "fjall", feature = "rocksdb"))]
mod reclaim;
mod stats;
#[cfg(test)]
mod tests;
mod volume;
mod write_set;

use std::error::Error as StdError;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use crate::error::{Damage, Outcome};
use crate::scan::{Order, Range};

pub use expiry::ExpiryHorizon;
pub use stats::EngineStats;
#[doc(hidden)]
pub use volume::Volume;
pub use write_set::WriteSet;

/// Whether a call may block on disk I/O.
///
/// The store first calls with [`Never`](Self::Never) on the caller's thread. An engine that would block changes nothing
/// and returns [`EngineError::WouldBlock`]. The store then retries with [`Allowed`](Self::Allowed) on the blocking
/// thread pool. A thread handoff costs more than a call that is served from memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The call must be served from memory or return `WouldBlock`.
    Never,
    /// The call may block.
    Allowed,
}

impl Wait {
    /// Returns `WouldBlock` unless blocking is allowed.
    pub(crate) fn may_block(self) -> EngineResult<()> {
        match self {
            Self::Never => Err(EngineError::WouldBlock),
            Self::Allowed => Ok(()),
        }
    }
}

/// An error returned by an engine.
#[derive(Debug)]
pub enum EngineError {
    /// The call would block on disk I/O. Nothing was changed.
    WouldBlock,
    /// The operation failed.
    Failed {
        /// Whether anything may have changed.
        outcome: Outcome,
        /// The underlying error.
        source: Box<dyn StdError + Send + Sync>,
    },
}

impl EngineError {
    /// Creates the error for a failed read, which changed nothing.
    pub fn read(source: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self::Failed { outcome: Outcome::NotApplied, source: source.into() }
    }

    /// Creates the error for a failed write, which may have reached the log.
    pub fn write(source: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        Self::Failed { outcome: Outcome::Unknown, source: source.into() }
    }

    /// Marks this error as caused by damaged data, such as a wrong checksum or a sector that can't be read. A node of a ring
    /// then uses other replicas, and repairs itself.
    ///
    /// ```
    /// use kvs_core::engine::EngineError;
    ///
    /// assert!(EngineError::read("wrong checksum").into_damage().is_damage());
    /// assert!(!EngineError::read("too many open files").is_damage());
    /// ```
    #[must_use]
    pub fn into_damage(self) -> Self {
        match self {
            Self::Failed { outcome, source } if !source.is::<Damage>() => {
                Self::Failed { outcome, source: Box::new(Damage::new(source)) }
            }
            error => error,
        }
    }

    /// Returns whether this error is [marked as damage](Self::into_damage).
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Failed { source, .. } if source.is::<Damage>())
    }
}

/// A kind of call to a disk.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Io {
    Read,
    Write,
    /// A sync, or a write that includes one.
    Sync,
}

/// Verifies an engine's files against their checksums, without using or filling the engine's cache.
///
/// ```
/// use kvs_core::engine::{Engine, EngineError};
///
/// fn verify(engine: &dyn Engine) -> Result<(), EngineError> {
///     engine.flush()?;
///     if let Some(mut verifier) = engine.verifier() {
///         while verifier.step()?.is_some() {}
///     }
///     Ok(())
/// }
/// ```
pub trait Verifier: Send {
    /// Verifies up to about a MiB. Returns the number of bytes, or `None` at the end. May block.
    fn step(&mut self) -> EngineResult<Option<u64>>;
}

/// The result of an engine call.
pub type EngineResult<T> = std::result::Result<T, EngineError>;

/// A scan callback. Receives each row's key and value, and returns whether to continue.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// Scans a range of a snapshot, like [`Engine::scan_once`]. May block.
pub type SnapshotScan<'a> = &'a dyn Fn(&Range, Order, Visit<'_>) -> EngineResult<()>;

/// A thread-safe ordered map from stored keys to stored values.
///
/// Stored keys start with their [`RowKind`](crate::RowKind). A scan never crosses kinds, so an engine may store each
/// kind separately. In a persistent engine, rows survive a process crash once [`write`](Self::write) returns. They
/// survive a power loss after [`sync`](Self::sync) or a write with `sync`.
pub trait Engine: Send + Sync + 'static {
    /// Returns the engine's name, such as `rocksdb`.
    fn name(&self) -> &'static str;

    /// Returns the data directory, if the engine has one.
    fn folder(&self) -> Option<&Path>;

    /// Calls `found` with the value of `key`, if the key exists.
    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()>;

    /// Applies `writes` atomically and in order.
    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()>;

    /// Returns whether [`bulk_load`](Self::bulk_load) is cheaper than [`write`](Self::write) for a few MiB.
    fn can_bulk_load(&self) -> bool {
        false
    }

    /// Applies `writes` atomically and durably, without syncing earlier writes. Meant for many rows of one kind, in
    /// ascending order, in an empty key range. May block.
    fn bulk_load(&self, writes: &WriteSet) -> EngineResult<()> {
        self.write(writes, true, Wait::Allowed)
    }

    /// Visits a snapshot of the rows in `range`, in `order`.
    ///
    /// The range lies within one kind. Some rows may have been visited when the call fails with
    /// [`EngineError::WouldBlock`].
    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()>;

    /// Like [`scan`](Self::scan), but without filling the block cache. For rows that are unlikely to be read again
    /// soon.
    fn scan_once(
        &self,
        range: &Range,
        order: Order,
        wait: Wait,
        visit: Visit<'_>,
    ) -> EngineResult<()> {
        self.scan(range, order, wait, visit)
    }

    /// Visits a snapshot of all rows of all kinds in ascending order. May block.
    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()>;

    /// Takes a snapshot, and calls `read` with a function that scans it. `read` may run for hours while writes
    /// continue. An engine without snapshots doesn't call `read`.
    fn with_snapshot(&self, _read: &mut dyn FnMut(SnapshotScan<'_>)) -> EngineResult<()> {
        Ok(())
    }

    /// Makes every write that has returned so far survive a power loss. Concurrent writes are allowed.
    fn sync(&self, wait: Wait) -> EngineResult<()>;

    /// Returns the latency of the next sync on a simulated disk. The caller sleeps that long on the runtime's clock
    /// before it calls [`sync`](Self::sync). Zero for real disks.
    fn sync_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the latency of a read that a simulated disk has refused with `WouldBlock`. `None` for real disks.
    fn read_time(&self) -> Option<Duration> {
        None
    }

    /// Returns whether calls of this kind hang on a simulated disk, which then returns `WouldBlock` unless it may block.
    /// The caller waits on the runtime's clock.
    #[doc(hidden)]
    fn hangs(&self, _io: Io) -> bool {
        false
    }

    /// Returns the place where the engine keeps its files, if it has one.
    #[doc(hidden)]
    fn volume(&self) -> Option<Box<dyn Volume>> {
        let (path, engine) = (self.folder()?.to_owned(), self.name());
        Some(Box::new(volume::Directory { path, engine, open: None }))
    }

    /// Returns a verifier for the engine's files. Without one, a scrub reads all rows. May block.
    /// See [`Verifier`] for an example.
    fn verifier(&self) -> Option<Box<dyn Verifier>> {
        None
    }

    /// Moves all writes from the engine's log into its tables. May block.
    /// See [`Verifier`] for an example.
    fn flush(&self) -> EngineResult<()> {
        Ok(())
    }

    /// Returns the temporary disk space that compaction may need beyond a few write buffers. The store keeps that much
    /// free. Must be cheap, because every write calls it.
    fn working_bytes(&self) -> u64 {
        0
    }

    /// Returns the memory that the rows use and their limit, in bytes, if the engine keeps them in limited memory. The
    /// store refuses writes at the limit. Must be cheap, because every write calls it.
    fn memory_use(&self) -> Option<(u64, u64)> {
        None
    }

    /// Frees disk space that can be released at once, such as obsolete logs. Called before a write is refused because
    /// the disk is `missing` bytes short. May block.
    fn make_room(&self, _missing: u64) {}

    /// Returns the engine's statistics. Must be cheap and must not block.
    fn stats(&self) -> EngineStats {
        EngineStats::default()
    }

    /// Returns the time up to which the engine drops expired rows, or `None` if it never drops them.
    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        None
    }

    /// Compacts tables that consist mostly of expired or deleted rows, if the engine would not do so anyway. The store
    /// calls this every few seconds on a dedicated thread. It should return soon after `proceed` returns false.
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

    /// Reclaims the space of deleted and overwritten data.
    fn compact(&self) -> EngineResult<()>;

    /// Like [`compact`](Self::compact), but in steps if the engine supports that. Calls `proceed` before each step and
    /// stops when it returns false.
    fn compact_while(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        if proceed() { self.compact() } else { Ok(()) }
    }
}
