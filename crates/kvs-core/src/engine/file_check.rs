//! Verifies an engine's files one after another, without the engine's help and without any cache.
//!
//! No file stays open between two steps, so a slow scrub pins no disk space. A compaction may therefore delete a file that is
//! being verified, and a failure counts only if the engine still needs the file afterwards.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::{EngineError, EngineResult, Verifier};
use crate::binary;
use crate::data_dir::{Folder, is_damage};
use crate::error::{Damage, DbaError};

/// The bytes that one step reads.
pub(super) const STEP_BYTES: u64 = 1 << 20;

/// The verification of one file.
pub(super) trait FileCheck: Send {
    fn path(&self) -> &Path;

    /// Verifies the next part. Returns its size, or `None` at the end.
    fn step(&mut self) -> io::Result<Option<u64>>;

    /// Returns whether the engine still needs the file.
    fn is_live(&self) -> io::Result<bool>;
}

/// The files that are left to verify, the next one last.
pub(super) type FileChecks = Vec<Box<dyn FileCheck>>;

fn step(checks: &mut FileChecks) -> io::Result<Option<u64>> {
    let Some(check) = checks.last_mut() else { return Ok(None) };
    match check.step() {
        Ok(Some(bytes)) => return Ok(Some(bytes)),
        Err(error) if check.is_live()? => return Err(in_file(check.path(), error)),
        _ => checks.pop(),
    };
    Ok(Some(0))
}

/// Runs all steps without a pause.
pub(super) fn run(mut checks: FileChecks) -> io::Result<()> {
    while step(&mut checks)?.is_some() {}
    Ok(())
}

/// If the files couldn't be listed, the first step says why.
impl Verifier for io::Result<FileChecks> {
    fn step(&mut self) -> EngineResult<Option<u64>> {
        let mut checks = std::mem::replace(self, Ok(Vec::new())).map_err(read_error)?;
        let verified = step(&mut checks).map_err(read_error);
        *self = Ok(checks);
        verified
    }
}

/// Returns the error for a file whose contents are wrong.
pub(super) fn corrupt(what: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what.into())
}

/// Returns the error for intact contents that this release can't parse. That is no damage.
pub(super) fn unknown_format() -> io::Error {
    io::Error::new(ErrorKind::Unsupported, "this release doesn't know the file's format")
}

/// Adds the file's path to an error.
pub(super) fn in_file(path: &Path, error: io::Error) -> io::Error {
    let kind = if is_damage(&error) { ErrorKind::InvalidData } else { error.kind() };
    io::Error::new(kind, format!("{}: {error}", path.display()))
}

pub(super) fn read_error(error: io::Error) -> EngineError {
    match is_damage(&error) {
        true => EngineError::read(error).into_damage(),
        false => EngineError::read(error),
    }
}

/// Converts the error of an engine that couldn't list its files.
#[cfg(feature = "rocksdb")]
pub(super) fn io_error(error: EngineError) -> io::Error {
    match error {
        EngineError::WouldBlock => ErrorKind::WouldBlock.into(),
        EngineError::Failed { source, .. } => io::Error::other(source),
    }
}

/// Converts the error of a read that keeps an engine from opening.
pub(super) fn open_error(dir: &Folder, what: &str, error: io::Error) -> DbaError {
    match is_damage(&error) {
        true => dir.problem(what, Damage::new(error)),
        false => dir.problem(what, error),
    }
}

/// Converts the error of opening a database again while its store is in use.
pub(super) fn reopen_error(error: DbaError) -> EngineError {
    let is_lost = matches!(error, DbaError::LostWrites { .. });
    match error.damage_cause().or(is_lost.then_some("synced writes are missing from the log")) {
        Some(cause) => EngineError::read(cause).into_damage(),
        None => EngineError::read(error),
    }
}

/// Reads a part of a file. Where the file system allows it, the bytes come from the disk, because the page cache would hide damage.
pub(super) fn read(path: &Path, range: Range<u64>) -> io::Result<Vec<u8>> {
    if range.start > range.end || range.end > path.metadata()?.len() {
        return Err(corrupt("the file is truncated"));
    }
    let length = (range.end - range.start) as usize;
    #[cfg(target_os = "linux")]
    match read_direct(path, range.start, length) {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => {}
        read => return read,
    }
    let mut bytes = vec![0; length];
    File::open(path)?.read_exact_at(&mut bytes, range.start)?;
    Ok(bytes)
}

/// Reads with `O_DIRECT`, for which the offset, the length and the buffer must be aligned.
#[cfg(target_os = "linux")]
fn read_direct(path: &Path, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    use rustix::fs::{Mode, OFlags, open};
    const PAGE_BYTES: usize = 4_096;
    let file = File::from(open(path, OFlags::DIRECT | OFlags::CLOEXEC, Mode::empty())?);
    let before = (offset % PAGE_BYTES as u64) as usize;
    let pages_bytes = (before + length).next_multiple_of(PAGE_BYTES);
    let mut bytes = vec![0_u8; pages_bytes + PAGE_BYTES];
    let padding = bytes.as_ptr().addr().wrapping_neg() % PAGE_BYTES;
    let pages = bytes.get_mut(padding..padding + pages_bytes).unwrap_or_default();
    if file.read_at(pages, offset - before as u64)? < before + length {
        return Err(ErrorKind::Unsupported.into());
    }
    bytes.drain(..padding + before);
    bytes.truncate(length);
    Ok(bytes)
}

/// Splits a value off `bytes`. An integer is a varint, a slice has its length before it, and a byte array is taken as it is.
pub(super) fn take<'a, T: serde::Deserialize<'a>>(bytes: &mut &'a [u8]) -> Option<T> {
    let (value, rest) = binary::take(bytes).ok()?;
    *bytes = rest;
    Some(value)
}
