//! A file system environment for rusty-leveldb.
//!
//! The default one ([`PosixDiskEnv`](rusty_leveldb::PosixDiskEnv)) never syncs a file, and the library ignores errors:
//! a compaction that failed to write its output still deletes its input. This environment
//! - syncs tables, manifests and, on request, logs, together with their directory;
//! - **stops at the first failure**: nothing is read, written or deleted after it, so the next open finds all data
//!   intact;
//! - verifies reads: see [`log_format`] and [`table`](super::table);
//! - defers deleting tables while a scan may still need them.

use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::OsStr;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use rusty_leveldb::env::{Env, FileLock, Logger, RandomAccess};
use rusty_leveldb::{Result, Status, StatusCode};

use super::table::{FOOTER_BYTES, Table};
use crate::engine::log_format;

/// State shared by all open files.
#[derive(Default)]
pub(super) struct Disk {
    failure: OnceCell<String>,
    /// The synced log position.
    synced: Cell<LogPosition>,
    flushes_logs: Cell<bool>,
    keeps_deleted: Cell<bool>,
    deleted: RefCell<Vec<PathBuf>>,
}

impl Disk {
    /// Returns the first failure, if any.
    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Fails if any earlier operation has failed.
    pub(super) fn check(&self) -> Result<()> {
        self.failure().map_or(Ok(()), |failure| Err(Status::new(StatusCode::IOError, failure)))
    }

    /// Records a failure on `path`, unless there was an earlier one.
    pub(super) fn fail(&self, path: &Path, problem: impl Display) -> Status {
        self.stop(format!("{}: {problem}", path.display()))
    }

    /// Makes all later operations fail with `reason`.
    pub(super) fn stop(&self, reason: String) -> Status {
        Status::new(StatusCode::IOError, self.failure.get_or_init(|| reason))
    }

    /// Sets whether flushing a log also syncs it to disk.
    pub(super) fn flush_logs(&self, flush: bool) {
        self.flushes_logs.set(flush);
    }

    /// Returns the log position that this process has synced.
    pub(super) fn synced(&self) -> LogPosition {
        self.synced.get()
    }

    /// Sets whether table deletions are deferred. Turning it off performs the deferred ones.
    pub(super) fn keep_deleted(&self, keep: bool) {
        self.keeps_deleted.set(keep);
        if !keep && self.failure().is_none() {
            for path in self.deleted.take() {
                // A leftover is deleted on the next open.
                let _ = fs::remove_file(path);
            }
        }
    }
}

/// The environment passed to rusty-leveldb.
pub(super) struct DiskEnv {
    disk: Rc<Disk>,
    /// Whether the database has yet to be created.
    is_new: bool,
}

impl DiskEnv {
    pub(super) fn new(disk: Rc<Disk>, is_new: bool) -> Self {
        Self { disk, is_new }
    }

    /// Runs a file operation. A failure stops the database.
    fn try_with<T>(&self, path: &Path, work: impl FnOnce() -> io::Result<T>) -> Result<T> {
        self.disk.check()?;
        work().map_err(|error| self.disk.fail(path, error))
    }

    fn appender(&self, path: &Path, options: &mut fs::OpenOptions) -> Result<Box<dyn Write>> {
        let file = self.try_with(path, || options.create(true).open(path))?;
        let (disk, path) = (self.disk.clone(), path.to_owned());
        Ok(Box::new(Appender { disk, path, file, is_entry_synced: false }))
    }
}

impl Env for DiskEnv {
    fn open_sequential_file(&self, path: &Path) -> Result<Box<dyn Read>> {
        self.disk.check()?;
        let mut bytes = match fs::read(path) {
            Ok(bytes) => bytes,
            // A new database has no `CURRENT` file, which rusty-leveldb reads first.
            Err(error) if self.is_new && error.kind() == ErrorKind::NotFound => {
                return Err(error.into());
            }
            Err(error) => return Err(self.disk.fail(path, error)),
        };
        if is_log(path) || is_manifest(path) {
            let whole = log_format::valid_bytes(&bytes)
                .map_err(|at| self.disk.fail(path, format!("corrupt at byte {at}")))?;
            bytes.truncate(whole);
        }
        Ok(Box::new(io::Cursor::new(bytes)))
    }

    fn open_random_access_file(&self, path: &Path) -> Result<Box<dyn RandomAccess>> {
        self.disk.check()?;
        Ok(Box::new(Table::open(self.disk.clone(), path)?))
    }

    fn open_writable_file(&self, path: &Path) -> Result<Box<dyn Write>> {
        self.appender(path, File::options().write(true).truncate(true))
    }

    fn open_appendable_file(&self, path: &Path) -> Result<Box<dyn Write>> {
        self.appender(path, File::options().append(true))
    }

    fn exists(&self, path: &Path) -> Result<bool> {
        self.try_with(path, || path.try_exists())
    }

    fn children(&self, path: &Path) -> Result<Vec<PathBuf>> {
        let names = self.try_with(path, || {
            let entries = fs::read_dir(path)?;
            entries.map(|entry| Ok(entry?.file_name().into())).collect::<io::Result<Vec<PathBuf>>>()
        })?;
        // rusty-leveldb panics on names that are not UTF-8, and never creates any.
        Ok(names.into_iter().filter(|name| name.to_str().is_some()).collect())
    }

    fn size_of(&self, path: &Path) -> Result<usize> {
        self.try_with(path, || {
            let bytes = usize::try_from(fs::metadata(path)?.len()).map_err(io::Error::other)?;
            if is_table(path) && bytes < FOOTER_BYTES {
                return Err(io::Error::other(format!("truncated after {bytes} bytes")));
            }
            Ok(bytes)
        })
    }

    fn delete(&self, path: &Path) -> Result<()> {
        self.disk.check()?;
        if self.disk.keeps_deleted.get() && is_table(path) {
            self.disk.deleted.borrow_mut().push(path.to_owned());
            return Ok(());
        }
        fs::remove_file(path).map_err(Status::from)
    }

    /// Does nothing: the directory already exists, or the data is lost.
    fn mkdir(&self, _: &Path) -> Result<()> {
        self.disk.check()
    }

    fn rmdir(&self, path: &Path) -> Result<()> {
        self.try_with(path, || fs::remove_dir_all(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        self.try_with(to, || {
            File::open(from)?.sync_all()?;
            fs::rename(from, to)?;
            sync_parent(to)
        })
    }

    /// Does nothing: the whole data directory is already locked.
    fn lock(&self, path: &Path) -> Result<FileLock> {
        Ok(FileLock { id: path.display().to_string() })
    }

    fn unlock(&self, _: FileLock) -> Result<()> {
        Ok(())
    }

    /// Discards the log, which adds nothing to the errors.
    fn new_logger(&self, _: &Path) -> Result<Logger> {
        Ok(Logger::new(Box::new(io::sink())))
    }

    /// Only used for statistics that the library doesn't expose.
    fn micros(&self) -> u64 {
        0
    }

    fn sleep_for(&self, micros: u32) {
        std::thread::sleep(Duration::from_micros(micros.into()));
    }
}

/// A file that is being written.
struct Appender {
    disk: Rc<Disk>,
    path: PathBuf,
    file: File,
    /// Whether the file's directory entry is synced.
    is_entry_synced: bool,
}

impl Appender {
    fn try_with(&mut self, work: impl FnOnce(&mut Self) -> io::Result<()>) -> io::Result<()> {
        self.disk.check().map_err(io::Error::other)?;
        work(self).map_err(|error| io::Error::other(self.disk.fail(&self.path, error)))
    }
}

impl Write for Appender {
    /// Always writes everything, because rusty-leveldb ignores short writes.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.try_with(|this| this.file.write_all(bytes))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if is_log(&self.path) && !self.disk.flushes_logs.get() {
            return Ok(());
        }
        self.try_with(|this| {
            let bytes = this.file.metadata()?.len();
            this.file.sync_data()?;
            if !this.is_entry_synced {
                sync_parent(&this.path)?;
                this.is_entry_synced = true;
            }
            if let Some(position) = log_position(&this.path, bytes) {
                this.disk.synced.set(position);
            }
            Ok(())
        })
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all())
}

/// A log position: the log's number, with the byte offset in the low 32 bits. Positions only grow, because log numbers
/// do.
pub(super) type LogPosition = u64;

fn log_position(path: &Path, bytes: u64) -> Option<LogPosition> {
    let number: u64 = path.file_stem()?.to_str()?.parse().ok()?;
    is_log(path).then_some(number << 32 | bytes.min(u32::MAX.into()))
}

/// Returns the end position of the logs in a directory, or `None` if there are none.
pub(super) fn logs_end(dir: &Path) -> io::Result<Option<LogPosition>> {
    let mut end = None;
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if is_log(&path) {
            let bytes = fs::read(&path)?;
            // Corruption is reported, with its offset, when the database is opened.
            let whole = log_format::valid_bytes(&bytes).unwrap_or(bytes.len());
            end = end.max(log_position(&path, whole as u64));
        }
    }
    Ok(end)
}

pub(super) fn is_log(path: &Path) -> bool {
    path.extension() == Some(OsStr::new("log"))
}

fn is_table(path: &Path) -> bool {
    path.extension() == Some(OsStr::new("ldb"))
}

/// Returns the total size of the tables in a directory.
pub(super) fn tables_bytes(dir: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if is_table(&entry.path()) {
            bytes += entry.metadata()?.len();
        }
    }
    Ok(bytes)
}

fn is_manifest(path: &Path) -> bool {
    let name = path.file_name().and_then(OsStr::to_str);
    name.is_some_and(|name| name.starts_with("MANIFEST-"))
}
