//! The disk space reserve.
//!
//! An engine that hits a full disk in the middle of a write may not recover. The store therefore refuses a write that
//! would cut into a reserve before the engine sees it, which leaves space for flushes and compactions. Some writes
//! may use a part of the reserve, according to their [priority](crate::store::Priority).

use std::error::Error as StdError;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::fs::StatVfs;

use crate::error::{DbaError, Result};

/// Free space is checked again after this many bytes are written.
const CHECK_EVERY_BYTES: u64 = 256 << 10;

/// The disk space of a store, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskRoom {
    /// The size of the file system.
    pub total: u64,
    /// The free space on the file system.
    pub free: u64,
    /// The free space below which writes are refused: what the engine needs to keep working, plus the size of the largest
    /// refused write for as long as that write would still be refused.
    pub reserve: u64,
}

/// The write buffer by which the reserve of a large file system is counted.
pub(crate) const LARGE_BUFFER_BYTES: u64 = 64 << 20;

/// Refuses writes when the free space is below the reserve.
pub(crate) struct DiskReserve {
    dir: Option<PathBuf>,
    /// Bytes written since the last check that found the reserve intact.
    unchecked: AtomicU64,
    /// The engine's compaction headroom at the last check.
    working_bytes: AtomicU64,
    /// The space above the reserve that the largest refused write needed.
    refused_bytes: AtomicU64,
}

impl DiskReserve {
    pub(crate) fn new(dir: Option<&Path>) -> Self {
        let unchecked = AtomicU64::new(CHECK_EVERY_BYTES);
        let (working_bytes, refused_bytes) = (AtomicU64::new(0), AtomicU64::new(0));
        Self { dir: dir.map(Path::to_owned), unchecked, working_bytes, refused_bytes }
    }

    /// Returns the data directory, if there is one.
    pub(crate) fn folder(&self) -> Option<&Path> {
        self.dir.as_deref()
    }

    /// Returns the current disk space.
    pub(crate) fn room(&self) -> Option<DiskRoom> {
        let space = Space::of(self.dir.as_ref()?)?;
        let reserve = space.reserve(self.working_bytes.load(Ordering::Relaxed));
        if space.free >= reserve + self.refused_bytes.load(Ordering::Relaxed) {
            self.refused_bytes.store(0, Ordering::Relaxed);
        }
        let reserve = reserve + self.refused_bytes.load(Ordering::Relaxed);
        Some(DiskRoom { total: space.total, free: space.free, reserve })
    }

    /// Makes the next check query the file system, however little was written since the last one.
    pub(crate) fn force_check(&self) {
        self.unchecked.store(CHECK_EVERY_BYTES, Ordering::Relaxed);
    }

    /// Checks that there is space for `bytes` twice, in the log and after the flush, beyond `buffers` write buffers, or
    /// else the whole reserve. The reserve includes the `working_bytes` that the engine needs to compact.
    pub(crate) fn check(
        &self,
        bytes: usize,
        buffers: Option<u64>,
        working_bytes: u64,
    ) -> Result<()> {
        let Some(path) = &self.dir else { return Ok(()) };
        self.working_bytes.store(working_bytes, Ordering::Relaxed);
        let bytes = bytes as u64;
        if self.unchecked.fetch_add(bytes, Ordering::Relaxed) + bytes < CHECK_EVERY_BYTES {
            return Ok(());
        }
        let Some(space) = Space::of(path) else { return Ok(()) };
        if space.free >= space.reserve(working_bytes) + 2 * bytes {
            self.unchecked.store(0, Ordering::Relaxed);
            return Ok(());
        }
        let reserve = match buffers {
            Some(buffers) => buffers * space.write_buffer_bytes_max(),
            None => space.reserve(working_bytes),
        };
        if space.free < reserve + 2 * bytes {
            self.refused_bytes.fetch_max(2 * bytes, Ordering::Relaxed);
            return Err(DbaError::DiskFull { path: path.clone(), free: space.free, reserve });
        }
        Ok(())
    }

    /// Like `check`, for `bytes` of data that are written outside the engine.
    pub(crate) fn check_external(&self, bytes: usize) -> Result<()> {
        self.check(bytes, None, self.working_bytes.load(Ordering::Relaxed))
    }
}

/// Returns whether a full disk caused `error`. Engine libraries wrap the operating system's message in their own error
/// types, so this matches the text.
pub(crate) fn is_disk_full(error: &dyn StdError) -> bool {
    error.to_string().contains("No space left on device")
}

/// Converts `error` to [`DbaError::DiskFull`] if a full disk caused it.
pub(super) fn full(path: &Path, error: &(dyn StdError + 'static)) -> Option<DbaError> {
    let space = Space::of(path).filter(|_| is_disk_full(error))?;
    let (free, reserve) = (space.free, space.reserve(0));
    // Space may have been freed since, or the disk may be out of inodes instead.
    (free < reserve).then(|| DbaError::DiskFull { path: path.to_owned(), free, reserve })
}

/// The size and free space of a file system, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Space {
    total: u64,
    free: u64,
}

impl From<StatVfs> for Space {
    fn from(stat: StatVfs) -> Self {
        Self { total: stat.f_blocks * stat.f_frsize, free: stat.f_bavail * stat.f_frsize }
    }
}

impl Space {
    /// Queries the file system that contains `path`. Returns `None` on failure.
    pub(super) fn of(path: &Path) -> Option<Self> {
        rustix::fs::statvfs(path).ok().map(Self::from)
    }

    /// Like [`of`](Self::of), for an open file.
    pub(crate) fn of_file(file: &File) -> Option<Self> {
        rustix::fs::fstatvfs(file).ok().map(Self::from)
    }

    /// Returns the free bytes.
    pub(crate) fn free(self) -> u64 {
        self.free
    }

    /// Returns the largest write buffer: 1/128 of the file system, at most 64 MiB.
    pub(crate) fn write_buffer_bytes_max(self) -> u64 {
        (self.total / 128).clamp(256 << 10, LARGE_BUFFER_BYTES)
    }

    /// Returns the reserve: sixteen write buffers, which is an eighth of a small file system and 1 GiB of a large one.
    /// Compacting one file with the ten that it overlaps on the next level needs twelve, and logs and flushes need the
    /// rest. An engine with larger compactions gets `working_bytes` on top, up to 64 buffers (4 GiB).
    pub(super) fn reserve(self, working_bytes: u64) -> u64 {
        let buffer = self.write_buffer_bytes_max();
        16 * buffer + working_bytes.min(64 * buffer)
    }
}
