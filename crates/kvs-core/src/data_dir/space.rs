//! Room on the disk.
//!
//! An engine that meets a full disk in the middle of a write may be left unable to go on. So the
//! store stops earlier: a write that would cut into the reserve is refused before the engine sees
//! it, and flushes and compactions still have room. So have deletes, and small writes that let room be
//! made, down to a part of the reserve.

use std::error::Error as StdError;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::{DbaError, Result};

/// The file system is asked again after this many bytes.
const CHECK_EVERY_BYTES: u64 = 256 << 10;

/// The room on the disk of a store, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskRoom {
    /// The size of the file system.
    pub total: u64,
    /// What is free on it.
    pub free: u64,
    /// The free space below which writes are refused: what the engine needs to keep working, plus the size of the largest
    /// refused write for as long as that write would still be refused.
    pub reserve: u64,
}

/// Refuses writes when the file system has less free than the reserve.
pub(crate) struct DiskReserve {
    folder: Option<PathBuf>,
    /// Bytes written since the file system was last asked and had room.
    unchecked: AtomicU64,
    /// What the engine needed to merge when it was last asked.
    working_bytes: AtomicU64,
    /// The space above the reserve that the largest refused write needed.
    refused_bytes: AtomicU64,
}

impl DiskReserve {
    pub(crate) fn new(folder: Option<&Path>) -> Self {
        let unchecked = AtomicU64::new(CHECK_EVERY_BYTES);
        let (working_bytes, refused_bytes) = (AtomicU64::new(0), AtomicU64::new(0));
        Self { folder: folder.map(Path::to_owned), unchecked, working_bytes, refused_bytes }
    }

    /// The data folder, if there is one.
    pub(crate) fn folder(&self) -> Option<&Path> {
        self.folder.as_deref()
    }

    /// What there is now.
    pub(crate) fn room(&self) -> Option<DiskRoom> {
        let space = Space::of(self.folder.as_ref()?)?;
        let reserve = space.reserve(self.working_bytes.load(Ordering::Relaxed));
        if space.free >= reserve + self.refused_bytes.load(Ordering::Relaxed) {
            self.refused_bytes.store(0, Ordering::Relaxed);
        }
        let reserve = reserve + self.refused_bytes.load(Ordering::Relaxed);
        Some(DiskRoom { total: space.total, free: space.free, reserve })
    }

    /// Has the next check ask the file system, however little was written since the last one.
    pub(crate) fn look_again(&self) {
        self.unchecked.store(CHECK_EVERY_BYTES, Ordering::Relaxed);
    }

    /// Checks that there is room for `bytes` more: in the log, and again when they are flushed. Of an
    /// engine that needs `working_bytes` for a while to merge what it holds, they stay free too.
    pub(crate) fn check(&self, bytes: usize, working_bytes: u64) -> Result<()> {
        self.working_bytes.store(working_bytes, Ordering::Relaxed);
        if self.ask(bytes, |space| space.reserve(working_bytes))? {
            self.unchecked.store(0, Ordering::Relaxed);
        }
        Ok(())
    }

    /// The same for `bytes` that are written beside the engine.
    pub(crate) fn check_beside(&self, bytes: usize) -> Result<()> {
        self.check(bytes, self.working_bytes.load(Ordering::Relaxed))
    }

    /// The same for `bytes` that make room: they are refused last.
    pub(crate) fn check_last(&self, bytes: usize) -> Result<()> {
        // That there is room for these says nothing of others.
        self.ask(bytes, Space::last_reserve).map(drop)
    }

    /// Asks the file system, if it is time to, whether it has the reserve; says whether it was asked.
    fn ask(&self, bytes: usize, reserve: impl Fn(Space) -> u64) -> Result<bool> {
        let Some(path) = &self.folder else { return Ok(false) };
        let bytes = bytes as u64;
        if self.unchecked.fetch_add(bytes, Ordering::Relaxed) + bytes < CHECK_EVERY_BYTES {
            return Ok(false);
        }
        let Some(space) = Space::of(path) else { return Ok(false) };
        let reserve = reserve(space);
        if space.free < reserve + 2 * bytes {
            self.refused_bytes.fetch_max(2 * bytes, Ordering::Relaxed);
            return Err(DbaError::DiskFull { path: path.clone(), free: space.free, reserve });
        }
        Ok(true)
    }
}

/// What an error about the data folder `path` comes from, if that is a full disk. Libraries tell it in their own
/// errors, with the words of the operating system.
pub(super) fn full(path: &Path, error: &(dyn StdError + 'static)) -> Option<DbaError> {
    let is_full = error.to_string().contains("No space left on device");
    let space = Space::of(path).filter(|_| is_full)?;
    let (free, reserve) = (space.free, space.reserve(0));
    // Others may have made room meanwhile; and a disk may have room for bytes, but for no more files.
    (free < reserve).then(|| DbaError::DiskFull { path: path.to_owned(), free, reserve })
}

/// The size of a file system, in bytes.
#[derive(Clone, Copy)]
pub(super) struct Space {
    total: u64,
    free: u64,
}

impl Space {
    /// The file system that `path` is on; `None` if it doesn't tell.
    pub(super) fn of(path: &Path) -> Option<Self> {
        let stat = rustix::fs::statvfs(path).ok()?;
        Some(Self { total: stat.f_blocks * stat.f_frsize, free: stat.f_bavail * stat.f_frsize })
    }

    /// Bytes free.
    pub(super) fn free(self) -> u64 {
        self.free
    }

    /// What one buffer of unflushed writes may hold: a 128th of the file system, at most 64 MiB.
    pub(super) fn write_buffer_bytes_max(self) -> u64 {
        (self.total / 128).clamp(256 << 10, 64 << 20)
    }

    /// What stays free: room for sixteen such buffers, an eighth of a small file system and 1 GiB of
    /// a large one. A compaction that merges one file of a level with the ten that it overlaps in
    /// the next needs twelve, and logs and flushes the rest. An engine that merges more at a time gets
    /// what it asks for on top, up to 64 buffers: 4 GiB.
    pub(super) fn reserve(self, working_bytes: u64) -> u64 {
        let buffer = self.write_buffer_bytes_max();
        16 * buffer + working_bytes.min(64 * buffer)
    }

    /// What stays free of writes that make room: half of that, for the merge that gives it back.
    fn last_reserve(self) -> u64 {
        8 * self.write_buffer_bytes_max()
    }
}
