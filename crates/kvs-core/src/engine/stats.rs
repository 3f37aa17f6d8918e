//! Engine statistics.

use std::time::Duration;

/// Engine statistics for monitoring. A field is `None` if the engine doesn't report it. Counters start at zero when the
/// engine is opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct EngineStats {
    /// Size of the tables and their blob files on disk, in bytes.
    pub tables_bytes: Option<u64>,
    /// Size of the unflushed memtables, in bytes.
    pub write_buffer_bytes: Option<u64>,
    /// Size of the cached blocks, in bytes.
    pub cache_bytes: Option<u64>,
    /// Block reads served from the cache.
    pub cache_hits: Option<u64>,
    /// Block reads served from disk.
    pub cache_misses: Option<u64>,
    /// Compactions in progress.
    pub compactions_running: Option<u64>,
    /// Bytes written by compactions.
    pub compacted_bytes: Option<u64>,
    /// Failed flushes and compactions.
    pub background_errors: Option<u64>,
    /// Total time that writers have been stalled.
    pub stalled: Option<Duration>,
    /// Whether writes are currently throttled or stopped.
    pub is_stalled: Option<bool>,
}
