//! The local files that hold downloaded and decrypted archives.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use kvs::GuardedFile;
use kvs::env::{blocking, private};
use tempfile::NamedTempFile;

use super::{Reserve, delete_leftovers, temporary_file};

const PREFIX: &str = ".kvs-base-";

/// A directory for temporary archives.
#[derive(Clone)]
pub(super) struct Staging {
    /// `None` is the system's temporary directory.
    dir: Option<PathBuf>,
    reserve: Reserve,
}

impl Staging {
    /// Deletes the archives that crashed processes have left in `dir`.
    pub(super) fn new(dir: Option<PathBuf>, reserve: Reserve) -> Self {
        if let Some(dir) = &dir {
            delete_abandoned(dir);
        }
        Self { dir, reserve }
    }

    /// Creates an empty file, which is deleted on drop, and a handle to it that leaves the store's reserve free.
    pub(super) async fn create(&self) -> io::Result<(NamedTempFile, GuardedFile)> {
        let dir = self.dir.clone().unwrap_or_else(std::env::temp_dir);
        let file = blocking(move || {
            // The error's kind is dropped, because "not found" would mean that the archive is missing.
            create_locked(&dir).map_err(|error| {
                io::Error::other(format!("cannot create a file in {}: {error}", dir.display()))
            })
        });
        let file = file.await?;
        let guarded = (self.reserve)().guard(file.as_file().try_clone()?);
        Ok((file, guarded))
    }
}

/// Creates a file that is locked while it is in use.
fn create_locked(dir: &Path) -> io::Result<NamedTempFile> {
    private::create_dir_all(dir)?;
    let file = temporary_file(dir, PREFIX)?;
    // On a file system without locks, no file counts as abandoned.
    let _ = file.as_file().try_lock();
    Ok(file)
}

fn delete_abandoned(dir: &Path) {
    let is_unlocked = |file: File| file.try_lock_shared().is_ok();
    delete_leftovers(dir, PREFIX, |path| File::open(path).is_ok_and(is_unlocked));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_abandoned_archives_are_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let in_use = create_locked(dir.path()).unwrap();
        let abandoned = temporary_file(dir.path(), PREFIX).unwrap();
        let other = temporary_file(dir.path(), "backup").unwrap();
        let pin = dir.path().join(".kvs-base-abababababab-19700102T000101Z.zip.pin");
        File::create(&pin).unwrap();
        delete_abandoned(dir.path());
        assert!(pin.exists());
        assert_eq!([in_use, abandoned, other].map(|it| it.path().exists()), [true, false, true]);
    }
}
