//! tantivy's `Directory` trait, implemented over the local copy of an index.
//!
//! tantivy doesn't run directly on the store. A `Directory` over the store would need about 40 commands per update, and
//! queries would wait for quorums. One index per bucket is no alternative, because totals and pages would vary between
//! queries. The cost of the local copy is that an index is on disk twice, and has one writer at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tantivy::directory::error::{DeleteError, LockError, OpenReadError, OpenWriteError};
use tantivy::directory::{
    AntiCallToken, DirectoryLock, FileHandle, FileSlice, Lock, MmapDirectory, TerminatingWrite,
    WatchCallback, WatchHandle, WritePtr,
};
use tantivy::{Directory, TantivyError};

use crate::error::Result;
use crate::local::{Local, Location, PartialFile};

/// The file that lists the segments.
pub(crate) const META: &str = "meta.json";

/// One reader's or writer's view of the files of an index.
///
/// All views share the immutable segment files. Each keeps its own mutable segment list in memory, so readers never see
/// unpublished commits and nothing needs an fsync. Files that tantivy deletes are kept until [`Local::clean`], because
/// other views may need them.
#[derive(Clone, Debug)]
pub(crate) struct View {
    local: Local,
    mapped: Option<MmapDirectory>,
    in_memory: Arc<Mutex<BTreeMap<PathBuf, Vec<u8>>>>,
    /// The number of files being written.
    unfinished: Arc<AtomicUsize>,
}

impl View {
    /// Creates a view of the segments that `meta` lists.
    pub(crate) fn new(local: &Local, meta: &str) -> Result<Self> {
        let mapped = match local.location() {
            Location::Directory(dir) => Some(MmapDirectory::open(dir).map_err(TantivyError::from)?),
            Location::Memory(_) => None,
        };
        let in_memory = BTreeMap::from([(PathBuf::from(META), meta.as_bytes().to_vec())]);
        let (in_memory, unfinished) = (Arc::new(Mutex::new(in_memory)), Arc::default());
        Ok(Self { local: local.clone(), mapped, in_memory, unfinished })
    }

    /// Returns the segment list, as tantivy's `meta.json`.
    pub(crate) fn meta(&self) -> String {
        let in_memory = self.in_memory.lock();
        let meta = in_memory.get(Path::new(META)).map(Vec::as_slice).unwrap_or_default();
        String::from_utf8_lossy(meta).into_owned()
    }

    /// Protects these files from deletion until they are published, even if a merge replaces them.
    pub(crate) fn publishing(&self, names: &BTreeSet<String>) {
        self.local.publishing(names.clone());
    }

    /// Returns whether the file exists.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.local.exists(name)
    }

    /// Returns whether segments are being written or merged.
    pub(crate) fn is_busy(&self) -> bool {
        self.unfinished.load(Ordering::Relaxed) > 0
    }
}

/// Returns the file name. An index has no subdirectories.
fn name(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

impl Directory for View {
    fn get_file_handle(&self, path: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        if let Some(mapped) = &self.mapped {
            return mapped.get_file_handle(path);
        }
        let found = match self.local.location() {
            Location::Memory(files) => files.lock().get(&name(path)).cloned(),
            Location::Directory(_) => None,
        };
        let bytes = found.ok_or_else(|| OpenReadError::FileDoesNotExist(path.to_owned()))?;
        Ok(Arc::new(FileSlice::from(bytes)))
    }

    fn delete(&self, path: &Path) -> Result<(), DeleteError> {
        self.local.disown(&name(path));
        Ok(())
    }

    fn exists(&self, path: &Path) -> Result<bool, OpenReadError> {
        Ok(self.in_memory.lock().contains_key(path) || self.has(&name(path)))
    }

    fn open_write(&self, path: &Path) -> Result<WritePtr, OpenWriteError> {
        let name = name(path);
        if self.local.exists(&name) {
            return Err(OpenWriteError::FileAlreadyExists(path.to_owned()));
        }
        let wrap = |error| OpenWriteError::wrap_io_error(error, path.to_owned());
        self.local.own(&name);
        let file = self.local.begin(&name).map_err(|error| wrap(io::Error::other(error)))?;
        self.unfinished.fetch_add(1, Ordering::Relaxed);
        let unfinished = self.unfinished.clone();
        Ok(BufWriter::new(Box::new(FileWriter { file: Some(file), unfinished })))
    }

    fn atomic_read(&self, path: &Path) -> Result<Vec<u8>, OpenReadError> {
        let found = self.in_memory.lock().get(path).cloned();
        found.ok_or_else(|| OpenReadError::FileDoesNotExist(path.to_owned()))
    }

    fn atomic_write(&self, path: &Path, data: &[u8]) -> io::Result<()> {
        self.in_memory.lock().insert(path.to_owned(), data.to_vec());
        Ok(())
    }

    fn sync_directory(&self) -> io::Result<()> {
        Ok(())
    }

    /// Needs no lock: a view has one writer, and no file is deleted while a reader opens it.
    fn acquire_lock(&self, _lock: &Lock) -> Result<DirectoryLock, LockError> {
        Ok(DirectoryLock::from(Box::new(())))
    }

    /// Does nothing: readers are reloaded explicitly.
    fn watch(&self, _callback: WatchCallback) -> tantivy::Result<WatchHandle> {
        Ok(WatchHandle::empty())
    }
}

/// A file that tantivy is writing.
struct FileWriter {
    file: Option<PartialFile>,
    unfinished: Arc<AtomicUsize>,
}

impl Write for FileWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.file {
            Some(file) => file.write(bytes),
            None => Err(io::Error::other("the file is already closed")),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl TerminatingWrite for FileWriter {
    fn terminate_ref(&mut self, _: AntiCallToken) -> io::Result<()> {
        self.file.take().map_or(Ok(()), PartialFile::end)
    }
}

impl Drop for FileWriter {
    fn drop(&mut self) {
        self.unfinished.fetch_sub(1, Ordering::Relaxed);
    }
}
