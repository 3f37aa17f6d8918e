//! The directory that keeps slow builds for all checkouts of this machine.

use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::cargo::Metadata;
use crate::sh::{self, Error, Result};

/// The project's subdirectory of the user's cache directory.
pub(super) const NAME: &str = "kvs-build";

/// Returns the directory.
pub(crate) fn dir(metadata: &Metadata) -> PathBuf {
    let dir = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let below = if cfg!(target_os = "macos") { "Library/Caches" } else { ".cache" };
    let cache = dir("XDG_CACHE_HOME").or_else(|| Some(dir("HOME")?.join(below)));
    cache.unwrap_or_else(|| metadata.target_directory.clone()).join(NAME)
}

/// Calls `create` if the cache entry `dir` lacks the file `last`. `create` must write that file last,
/// and atomically. Safe to run concurrently.
pub(crate) fn fill(dir: &Path, last: &str, create: impl FnOnce() -> Result) -> Result {
    if dir.join(last).is_file() {
        return Ok(());
    }
    fs::create_dir_all(dir).map_err(|e| Error::at(dir, e))?;
    let _lock = sh::lock(dir)?;
    if dir.join(last).is_file() { Ok(()) } else { create() }
}

/// Deletes what an interrupted command has left in `dir`.
pub(crate) fn remove_leftovers(dir: &Path) -> Result {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Error::at(dir, error)),
        _ => Ok(()),
    }
}
