//! Atomic replacement of a file outside the store.

use std::fs::{self, File, OpenOptions, Permissions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::env::private;

/// A local file that replaces its target only once it is complete and synced. Until then the target is untouched, even
/// if the disk fills up.
///
/// The draft is written next to the target, with the suffix `.partial`. Symbolic links are followed. A target that is
/// not a regular file, such as `/dev/null` or a pipe, is written directly.
///
/// ```
/// use std::fs;
/// use std::io::Write;
/// use kvs_core::file::Draft;
///
/// # let dir = tempfile::tempdir()?;
/// let target = dir.path().join("greeting");
/// fs::write(&target, "hello")?;
/// let (draft, mut file) = Draft::create(&target)?;
/// file.write_all(b"good morning")?;
/// assert_eq!(fs::read(&target)?, b"hello");
/// draft.keep(&file)?;
/// assert_eq!(fs::read(&target)?, b"good morning");
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Debug)]
pub struct Draft {
    target: PathBuf,
    /// The temporary path, or `None` if the target is written directly.
    path: Option<PathBuf>,
}

impl Draft {
    /// Creates an empty draft for `target`, open for reading and writing. It is removed on drop unless it is
    /// [kept](Self::keep).
    ///
    /// # Errors
    /// Any I/O error, or [`ErrorKind::ResourceBusy`] if another draft for this target is being written.
    pub fn create(target: &Path) -> io::Result<(Self, File)> {
        Self::create_with(target, |_| File::options(), u32::MAX, true)
    }

    /// Like [`create`](Self::create), for a [private] file. One that replaces a file keeps only the permissions of its
    /// owner and its group. It never overwrites a regular file in place, so it needs a writable directory.
    ///
    /// ```
    /// use std::os::unix::fs::PermissionsExt;
    /// use kvs_core::file::Draft;
    ///
    /// # let dir = tempfile::tempdir()?;
    /// let (draft, file) = Draft::create_private(&dir.path().join("backup.zip"))?;
    /// assert_eq!(file.metadata()?.permissions().mode() & 0o777, 0o600);
    /// draft.keep(&file)?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    ///
    /// # Errors
    /// Those of [`create`](Self::create).
    pub fn create_private(target: &Path) -> io::Result<(Self, File)> {
        let (draft, file) = Self::create_with(target, private::options, !private::OTHERS, false)?;
        if file.metadata()?.is_file() {
            // The file may have existed. Some file systems have no permissions, and a backup must work there too.
            let _ = private::restrict(&file);
        }
        Ok((draft, file))
    }

    /// `inherited` selects the permissions that the draft takes from an existing target. With `may_overwrite`, a target in a
    /// read-only directory is written directly.
    fn create_with(
        target: &Path,
        options: fn(&Path) -> OpenOptions,
        inherited: u32,
        may_overwrite: bool,
    ) -> io::Result<(Self, File)> {
        let target = fs::canonicalize(target).unwrap_or_else(|_new| target.to_owned());
        let before = fs::metadata(&target).ok();
        let mut options = options(&target);
        options.read(true).write(true).create(true).truncate(false);
        let open = |path: &Path| options.clone().truncate(true).open(path);
        if before.as_ref().is_some_and(|before| !before.is_file()) {
            let file = open(&target)?;
            return Ok((Self { target, path: None }, file));
        }
        let mut path = target.clone().into_os_string();
        path.push(".partial");
        let path = PathBuf::from(path);
        let file = match open_exclusive(&path, &options) {
            // The user may be allowed to write the file but not its directory.
            Err(error) if before.is_some() && error.kind() == ErrorKind::PermissionDenied => {
                if !may_overwrite {
                    let problem =
                        format!("cannot create {} to replace it: {error}", path.display());
                    return Err(io::Error::new(error.kind(), problem));
                }
                let file = open(&target)?;
                return Ok((Self { target, path: None }, file));
            }
            file => file?,
        };
        let draft = Self { target, path: Some(path) };
        if let Some(before) = before {
            file.set_permissions(Permissions::from_mode(before.mode() & inherited))?;
        }
        Ok((draft, file))
    }

    /// Syncs the file, and returns the path at which it can be read back, or `None` if the target is written directly.
    /// On Linux, those reads come from the disk instead of the page cache.
    ///
    /// ```
    /// use std::io::Write;
    /// use kvs_core::file::Draft;
    ///
    /// # let dir = tempfile::tempdir()?;
    /// let (draft, mut file) = Draft::create(&dir.path().join("greeting"))?;
    /// file.write_all(b"hello")?;
    /// if let Some(path) = draft.sync(&file)? {
    ///     assert_eq!(std::fs::read(path)?, b"hello");
    /// }
    /// draft.keep(&file)?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    ///
    /// # Errors
    /// Any I/O error.
    pub fn sync(&self, file: &File) -> io::Result<Option<PathBuf>> {
        if self.path.is_some() {
            file.sync_all()?;
            // This is only advice, which some file systems refuse.
            #[cfg(target_os = "linux")]
            let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
        }
        Ok(self.path.clone())
    }

    /// Syncs the file and renames it to the target.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn keep(mut self, file: &File) -> io::Result<()> {
        let Some(path) = &self.path else { return Ok(()) };
        file.sync_all()?;
        fs::rename(path, &self.target)?;
        self.path = None;
        let dir = self.target.parent().filter(|dir| !dir.as_os_str().is_empty());
        File::open(dir.unwrap_or(Path::new(".")))?.sync_all()
    }
}

/// Opens `path`, locks it exclusively and truncates it.
fn open_exclusive(path: &Path, options: &OpenOptions) -> io::Result<File> {
    loop {
        let file = options.open(path)?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => {
                let problem = format!("another writer is using {}", path.display());
                return Err(io::Error::new(ErrorKind::ResourceBusy, problem));
            }
            // Some file systems have no locks.
            Ok(()) | Err(TryLockError::Error(_)) => {}
        }
        // The previous lock holder may have renamed the file to its target.
        let (this, there) = (file.metadata()?, fs::metadata(path));
        if there.is_ok_and(|there| (there.dev(), there.ino()) == (this.dev(), this.ino())) {
            file.set_len(0)?;
            return Ok(file);
        }
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if let Some(path) = &self.path {
            let _ = fs::remove_file(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn the_target_is_untouched_until_it_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let (target, link) = (dir.path().join("file"), dir.path().join("link"));
        fs::write(&target, "old").unwrap();
        fs::set_permissions(&target, fs::Permissions::from_mode(0o600)).unwrap();
        symlink(&target, &link).unwrap();

        let (draft, mut file) = Draft::create(&link).unwrap();
        file.write_all(b"half").unwrap();
        drop(draft);
        assert_eq!(fs::read(&target).unwrap(), b"old");

        let (draft, mut file) = Draft::create(&link).unwrap();
        let other = Draft::create(&target).unwrap_err();
        assert_eq!(other.kind(), ErrorKind::ResourceBusy, "{other}");
        file.write_all(b"new").unwrap();
        draft.keep(&file).unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"new");
        assert!(link.is_symlink());
        assert_eq!(fs::metadata(&target).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }

    #[test]
    fn a_special_file_is_written_directly() {
        let (draft, mut file) = Draft::create(Path::new("/dev/null")).unwrap();
        file.write_all(b"gone").unwrap();
        draft.keep(&file).unwrap();
        assert!(!fs::metadata("/dev/null").unwrap().is_file());
    }
}
