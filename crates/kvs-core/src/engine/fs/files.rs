//! The store's files and the commit protocol that changes them.
//!
//! A write has four steps, each durable when it returns:
//!
//! 1. [`stage`](Files::stage) writes the new values and the journal under temporary names.
//! 2. [`commit_journal`](Files::commit_journal) renames the journal into place. This is the commit point.
//! 3. [`apply`](Files::apply) renames the new values into place and removes deleted rows. It is idempotent, and is
//!    redone on open after a crash.
//! 4. [`remove_journal`](Files::remove_journal) removes the journal.
//!
//! A single-row write needs no journal, because its `apply` is one atomic operation.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write as _};
use std::path::{Path, PathBuf};

use thiserror::Error;

use super::changes::{self, Changes, kinds};
use super::row;
use crate::data_dir::ok_if_missing;

/// The maximum size of a file.
const FILE_BYTES_MAX: u64 = 64 << 20;
/// Up to this many files are synced individually. The rest are synced with one `syncfs`.
const FLUSHED_SINGLY_MAX: usize = if cfg!(target_os = "linux") { 64 } else { usize::MAX };

const JOURNAL: &str = "journal";
const JOURNAL_STAGED: &str = "journal.new";
const ROW: &str = "row";
const STAGED: &str = "new";

/// An I/O error or corruption in one file.
#[derive(Debug, Error)]
#[error("{}: {problem}", path.display())]
pub(super) struct FileError {
    path: PathBuf,
    problem: String,
    #[source]
    source: Option<io::Error>,
}

type Result<T> = std::result::Result<T, FileError>;

/// The files of a store.
pub(super) struct Files {
    data: PathBuf,
}

impl Files {
    /// Creates a handle for the files in the directory `data`.
    pub(super) fn new(data: &Path) -> Self {
        Self { data: data.to_owned() }
    }

    /// Creates an empty store.
    pub(super) fn create(&self) -> Result<()> {
        for dir in self.shards() {
            fs::create_dir(&dir).map_err(|error| failed(&dir, error))?;
        }
        flush([&self.data])
    }

    /// Reads and verifies all rows, and returns their keys.
    ///
    /// First redoes a committed write and removes the leftovers of an uncommitted one.
    pub(super) fn load(&self) -> Result<BTreeSet<Vec<u8>>> {
        self.recover()?;
        let mut keys = BTreeSet::new();
        let shards: BTreeSet<PathBuf> = self.shards().collect();
        for path in entries(&self.data)? {
            if !shards.contains(&path) {
                return Err(invalid(&path, "the file does not belong to the store"));
            }
        }
        for dir in &shards {
            for path in entries(dir)? {
                match path.extension().and_then(|extension| extension.to_str()) {
                    Some(STAGED) => remove(&path)?,
                    Some(ROW) => drop(keys.insert(self.load_row(&path)?)),
                    _ => return Err(invalid(&path, "the file does not belong to the store")),
                }
            }
        }
        Ok(keys)
    }

    /// Verifies a row's file and returns its key.
    fn load_row(&self, path: &Path) -> Result<Vec<u8>> {
        let bytes = read(path)?;
        let (key, _) = row::decode(&bytes).map_err(|problem| invalid(path, problem))?;
        if self.row(key) != *path {
            return Err(invalid(path, "the file name does not match the row's key"));
        }
        Ok(key.to_vec())
    }

    /// Calls `found` with the value of an existing row.
    pub(super) fn read(&self, key: &[u8], found: impl FnOnce(&[u8])) -> Result<()> {
        let path = self.row(key);
        let bytes = read(&path)?;
        match row::decode(&bytes).map_err(|problem| invalid(&path, problem))? {
            (read, value) if read == key => found(value),
            _ => return Err(invalid(&path, "the file holds another row")),
        }
        Ok(())
    }

    /// Writes new values under temporary names, and a journal if there are several changes. Removes them on error.
    pub(super) fn stage(&self, changes: &Changes<'_>) -> Result<()> {
        let mut staged = Vec::new();
        let result = self.stage_into(&mut staged, changes).and_then(|()| flush(&staged));
        if result.is_err() {
            // Files that can't be removed now are removed on the next open.
            staged.iter().for_each(|staged_file| drop(remove(staged_file)));
        }
        result
    }

    fn stage_into(&self, staged: &mut Vec<PathBuf>, changes: &Changes<'_>) -> Result<()> {
        let mut write = |path: PathBuf, bytes: Vec<u8>| {
            staged.push(path.clone());
            write(&path, &bytes)
        };
        for (key, value) in changes {
            if let Some(value) = value {
                write(self.staged_path(key), row::encode(key, value))?;
            }
        }
        if changes.len() > 1 {
            write(self.data.join(JOURNAL_STAGED), changes::encode(kinds(changes)))?;
        }
        Ok(())
    }

    /// Renames the staged journal into place. From then on the write survives a crash.
    pub(super) fn commit_journal(&self) -> Result<()> {
        let staged_file = self.data.join(JOURNAL_STAGED);
        let renamed = fs::rename(&staged_file, self.data.join(JOURNAL));
        renamed.map_err(|error| failed(&staged_file, error))?;
        flush([&self.data])
    }

    /// Renames staged values (`true`) into place and removes the other rows. Idempotent.
    pub(super) fn apply<'a>(
        &self,
        keys: impl Iterator<Item = (&'a [u8], bool)> + Clone,
    ) -> Result<()> {
        for (key, is_put) in keys.clone() {
            let path = self.row(key);
            if is_put {
                let staged_file = self.staged_path(key);
                match fs::rename(&staged_file, &path) {
                    Err(error) if error.kind() != ErrorKind::NotFound || !path.exists() => {
                        return Err(failed(&staged_file, error));
                    }
                    _ => {}
                }
            } else {
                remove(&path)?;
            }
        }
        let shards: BTreeSet<PathBuf> = keys.map(|(key, _)| self.shard_of(key)).collect();
        flush(&shards)
    }

    /// Removes the journal after its changes are applied.
    pub(super) fn remove_journal(&self) -> Result<()> {
        remove(&self.data.join(JOURNAL))?;
        flush([&self.data])
    }

    fn recover(&self) -> Result<()> {
        remove(&self.data.join(JOURNAL_STAGED))?;
        let path = self.data.join(JOURNAL);
        if !path.exists() {
            return Ok(());
        }
        let bytes = read(&path)?;
        let keys = changes::decode(&bytes).map_err(|problem| invalid(&path, problem))?;
        self.apply(keys.into_iter())?;
        self.remove_journal()
    }

    fn shards(&self) -> impl Iterator<Item = PathBuf> {
        (0..=u8::MAX).map(|byte| self.data.join(format!("{byte:02x}")))
    }

    fn shard_of(&self, key: &[u8]) -> PathBuf {
        self.data.join(row::name(key).0)
    }

    fn row(&self, key: &[u8]) -> PathBuf {
        let (dir, file) = row::name(key);
        self.data.join(dir).join(file).with_extension(ROW)
    }

    fn staged_path(&self, key: &[u8]) -> PathBuf {
        self.row(key).with_extension(STAGED)
    }
}

fn entries(dir: &Path) -> Result<Vec<PathBuf>> {
    let paths = fs::read_dir(dir)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>());
    paths.map_err(|error| failed(dir, error))
}

fn read(path: &Path) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let file = File::open(path).map_err(|error| failed(path, error))?;
    let read = file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes);
    match read.map_err(|error| failed(path, error))? as u64 {
        0..=FILE_BYTES_MAX => Ok(bytes),
        _ => Err(invalid(path, "the file is too large")),
    }
}

fn write(path: &Path, bytes: &[u8]) -> Result<()> {
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(invalid(path, format!("{} bytes are too large for one file", bytes.len())));
    }
    let written = File::create(path).and_then(|mut file| file.write_all(bytes));
    written.map_err(|error| failed(path, error))
}

/// Removes a file if it exists.
fn remove(path: &Path) -> Result<()> {
    ok_if_missing(fs::remove_file(path)).map_err(|error| failed(path, error))
}

/// Syncs file contents or directory entries to disk.
fn flush<P: AsRef<Path>>(paths: impl IntoIterator<Item = P>) -> Result<()> {
    let mut paths = paths.into_iter();
    let each = |path: P, sync: fn(&File) -> io::Result<()>| {
        let path = path.as_ref();
        File::open(path).and_then(|file| sync(&file)).map_err(|error| failed(path, error))
    };
    paths.by_ref().take(FLUSHED_SINGLY_MAX).try_for_each(|path| each(path, File::sync_all))?;
    paths.next().map_or(Ok(()), |path| each(path, sync_file_system))
}

#[cfg(target_os = "linux")]
fn sync_file_system(file: &File) -> io::Result<()> {
    Ok(rustix::fs::syncfs(file)?)
}

#[cfg(not(target_os = "linux"))]
fn sync_file_system(file: &File) -> io::Result<()> {
    file.sync_all()
}

fn failed(path: &Path, source: io::Error) -> FileError {
    FileError { path: path.to_owned(), problem: source.to_string(), source: Some(source) }
}

fn invalid(path: &Path, problem: impl Into<String>) -> FileError {
    FileError { path: path.to_owned(), problem: problem.into(), source: None }
}
