//! The local copy of an index's files, in a directory or in memory.
//!
//! It holds [published](crate::published) files, and files about to be published. Nothing is synced: after a reboot,
//! each file is checked against the manifest's checksum and downloaded again if it differs. A node checks after every start.
//! An embedded store doesn't, because a command may open it for a single query.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufReader, Cursor, Read, Write};
use std::path::PathBuf;
use std::sync::Arc;

use kvs_core::Copies;
use kvs_core::env::boot_id;
use parking_lot::Mutex;
use xxhash_rust::xxh3::Xxh3Default;

use crate::error::{Result, SearchError};

/// The file that stores the boot id under which the copy was last known to be intact.
const BOOT: &str = "boot";
/// The suffix of partially written files.
const UNFINISHED: &str = ".new";
/// The suffix of delete bitmaps. Two writers may use the same name for different bitmaps, whereas the other files of a
/// segment have unique random names.
pub(crate) const DELETES: &str = ".del";
const BUFFER_BYTES: usize = 1 << 16;

/// The contents of an in-memory file.
pub(crate) type Bytes = Arc<[u8]>;

/// The local files of one index. Clones share them.
#[derive(Clone)]
pub(crate) struct Local(Arc<Inner>);

struct Inner {
    copies: Copies,
    name: String,
    location: Location,
    state: Mutex<State>,
}

/// Where the files are kept.
pub(crate) enum Location {
    Directory(PathBuf),
    Memory(Mutex<BTreeMap<String, Bytes>>),
}

#[derive(Default)]
struct State {
    /// Files known to be intact, with their length and checksum if known.
    intact: BTreeMap<String, Option<(u64, u64)>>,
    /// Files that the local writer created and still needs.
    own: BTreeSet<String>,
    /// Files being uploaded, which must be kept even if the writer no longer needs them.
    uploading: BTreeSet<String>,
    /// The cause of the last failed file write, used to explain tantivy's next error.
    failure: Option<SearchError>,
}

impl Local {
    /// Opens the directory `name` in `copies`.
    pub(crate) fn open(copies: Copies, name: &str) -> Result<Self> {
        let location = match copies.folder(name)? {
            Some(dir) => Location::Directory(dir),
            None => Location::Memory(Mutex::default()),
        };
        let mut state = State::default();
        if let Location::Directory(dir) = &location {
            let is_trusted = match (fs::read_to_string(dir.join(BOOT)), boot_id()) {
                (Ok(found), Some(boot)) => found == boot && !copies.are_of_node(),
                _ => false,
            };
            for file in fs::read_dir(dir)? {
                let name = file?.file_name().to_string_lossy().into_owned();
                if name.ends_with(UNFINISHED) {
                    fs::remove_file(dir.join(name))?;
                } else if is_trusted {
                    state.intact.insert(name, None);
                }
            }
        }
        let name = name.to_owned();
        Ok(Self(Arc::new(Inner { copies, name, location, state: Mutex::new(state) })))
    }

    /// Returns an empty scratch directory for the same index.
    pub(crate) fn scratch(&self) -> Result<Self> {
        let scratch = Self::open(self.0.copies.clone(), &format!("{}-next", self.0.name))?;
        scratch.clear()?;
        Ok(scratch)
    }

    /// Returns where the files are kept.
    pub(crate) fn location(&self) -> &Location {
        &self.0.location
    }

    /// Returns whether the disk has only the store's reserve left.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.0.copies.check_room(1).is_err()
    }

    /// Returns whether the file exists with this length and checksum.
    pub(crate) fn holds(&self, name: &str, bytes: u64, checksum: u64) -> Result<bool> {
        let known = self.0.state.lock().intact.get(name).copied();
        match known {
            Some(Some(known)) if known != (bytes, checksum) => return Ok(false),
            Some(None) if name.ends_with(DELETES) => {}
            Some(_) => return Ok(self.length(name) == Some(bytes)),
            None => {}
        }
        // Nothing is cached about this file, so read it.
        let measured = match self.measure(name) {
            // A missing or unreadable file is downloaded again.
            Err(SearchError::Io(_)) => return Ok(false),
            measured => measured?,
        };
        if measured != (bytes, checksum) {
            return Ok(false);
        }
        self.0.state.lock().intact.insert(name.to_owned(), Some(measured));
        Ok(true)
    }

    fn length(&self, name: &str) -> Option<u64> {
        match self.location() {
            Location::Directory(dir) => fs::metadata(dir.join(name)).ok().map(|it| it.len()),
            Location::Memory(files) => files.lock().get(name).map(|bytes| bytes.len() as u64),
        }
    }

    /// Like [`holds`](Self::holds), but always reads the whole file.
    pub(crate) fn recheck(&self, name: &str, bytes: u64, checksum: u64) -> Result<bool> {
        self.0.state.lock().intact.remove(name);
        self.holds(name, bytes, checksum)
    }

    /// Returns the length and checksum of a file.
    pub(crate) fn measure(&self, name: &str) -> Result<(u64, u64)> {
        if let Some(Some(known)) = self.0.state.lock().intact.get(name) {
            return Ok(*known);
        }
        let (mut file, mut checksum, mut length) = (self.read(name)?, Xxh3Default::new(), 0);
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            let read = file.read(&mut buffer)?;
            if read == 0 {
                return Ok((length, checksum.digest()));
            }
            checksum.update(buffer.get(..read).unwrap_or_default());
            length += read as u64;
        }
    }

    /// Returns a reader over the concatenated files.
    pub(crate) fn read_all(&self, names: &[String]) -> Result<Box<dyn Read + Send>> {
        let mut all: Box<dyn Read + Send> = Box::new(io::empty());
        for name in names {
            all = Box::new(all.chain(self.read(name)?));
        }
        Ok(all)
    }

    fn read(&self, name: &str) -> Result<Box<dyn Read + Send>> {
        match self.location() {
            Location::Directory(dir) => Ok(Box::new(BufReader::new(File::open(dir.join(name))?))),
            Location::Memory(files) => match files.lock().get(name) {
                Some(bytes) => Ok(Box::new(Cursor::new(bytes.clone()))),
                None => Err(io::Error::from(io::ErrorKind::NotFound).into()),
            },
        }
    }

    /// Returns whether the file exists.
    pub(crate) fn exists(&self, name: &str) -> bool {
        match self.location() {
            Location::Directory(dir) => dir.join(name).exists(),
            Location::Memory(files) => files.lock().contains_key(name),
        }
    }

    /// Starts writing a file, which becomes visible when it is finished.
    pub(crate) fn begin(&self, name: &str) -> Result<PartialFile> {
        let content = match self.location() {
            Location::Directory(dir) => {
                let path = Temporary(dir.join(format!("{name}{UNFINISHED}")));
                Content::File(File::create(&path.0)?, path)
            }
            Location::Memory(_) => Content::Memory(Vec::new()),
        };
        let (local, name) = (self.clone(), name.to_owned());
        Ok(PartialFile { local, name, content, length: 0, checksum: Xxh3Default::new() })
    }

    /// Records that the local writer created this unpublished file.
    pub(crate) fn own(&self, name: &str) {
        self.0.state.lock().own.insert(name.to_owned());
    }

    /// Releases the unpublished files of an earlier writer.
    pub(crate) fn disown_all(&self) {
        let mut state = self.0.state.lock();
        state.own.clear();
        state.uploading.clear();
    }

    /// Protects exactly these files from deletion until they are published.
    pub(crate) fn publishing(&self, names: BTreeSet<String>) {
        self.0.state.lock().uploading = names;
    }

    /// Records that the writer no longer needs this file.
    pub(crate) fn disown(&self, name: &str) {
        self.0.state.lock().own.remove(name);
    }

    /// Deletes all files except those that `is_named` accepts and those about to be published. Open readers can still
    /// read a deleted file.
    pub(crate) fn clean(&self, is_named: impl Fn(&str) -> bool) -> Result<()> {
        let mut state = self.0.state.lock();
        let State { intact, own, uploading, .. } = &mut *state;
        let is_needed =
            |name: &str| is_named(name) || own.contains(name) || uploading.contains(name);
        match self.location() {
            Location::Directory(dir) => {
                for file in fs::read_dir(dir)? {
                    let name = file?.file_name().to_string_lossy().into_owned();
                    if name != BOOT && !name.ends_with(UNFINISHED) && !is_needed(&name) {
                        fs::remove_file(dir.join(name))?;
                    }
                }
                if let Some(boot) = boot_id() {
                    fs::write(dir.join(BOOT), boot)?;
                }
            }
            Location::Memory(files) => files.lock().retain(|name, _| is_needed(name)),
        }
        intact.retain(|name, _| is_needed(name));
        Ok(())
    }

    /// Deletes all files.
    pub(crate) fn clear(&self) -> Result<()> {
        self.disown_all();
        self.clean(|_| false)
    }

    /// Clears the recorded write failure, which may be from a background merge that no caller saw.
    pub(crate) fn forget_failure(&self) {
        self.0.state.lock().failure = None;
    }

    /// Replaces a tantivy error with the file error that caused it, because tantivy drops the details.
    pub(crate) fn explained(&self, error: SearchError) -> SearchError {
        match (error, self.0.state.lock().failure.take()) {
            (SearchError::Engine(_), Some(failure)) => failure,
            (error, _) => error,
        }
    }
}

impl std::fmt::Debug for Local {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.location() {
            Location::Directory(dir) => write!(f, "{}", dir.display()),
            Location::Memory(_) => write!(f, "memory"),
        }
    }
}

/// A file that is being written.
pub(crate) struct PartialFile {
    local: Local,
    name: String,
    content: Content,
    length: u64,
    checksum: Xxh3Default,
}

enum Content {
    File(File, Temporary),
    Memory(Vec<u8>),
}

/// The path of a partial file, which is deleted on drop unless it was renamed.
struct Temporary(PathBuf);

impl Drop for Temporary {
    fn drop(&mut self) {
        // Usually the file was renamed already. If the deletion fails, the next start retries it.
        let _ = fs::remove_file(&self.0);
    }
}

impl PartialFile {
    /// Appends bytes.
    pub(crate) fn append(mut self, bytes: &[u8]) -> Result<Self> {
        self.add(bytes)?;
        Ok(self)
    }

    fn add(&mut self, bytes: &[u8]) -> Result<()> {
        self.local.0.copies.check_room(bytes.len())?;
        self.content.add(bytes)?;
        self.checksum.update(bytes);
        self.length += bytes.len() as u64;
        Ok(())
    }

    /// Renames the file into place if it has this length and checksum, and otherwise discards it.
    pub(crate) fn finish(self, bytes: u64, checksum: u64) -> Result<bool> {
        if (self.length, self.checksum.digest()) != (bytes, checksum) {
            return Ok(false);
        }
        self.end()?;
        Ok(true)
    }

    /// Renames the file into place.
    pub(crate) fn end(self) -> io::Result<()> {
        match (self.content, self.local.location()) {
            (Content::File(file, path), _) => {
                drop(file);
                fs::rename(&path.0, path.0.with_file_name(&self.name))?;
            }
            (Content::Memory(bytes), Location::Memory(files)) => {
                files.lock().insert(self.name.clone(), bytes.into());
            }
            (Content::Memory(_), Location::Directory(_)) => {}
        }
        let measured = Some((self.length, self.checksum.digest()));
        self.local.0.state.lock().intact.insert(self.name, measured);
        Ok(())
    }
}

impl Content {
    fn add(&mut self, bytes: &[u8]) -> Result<()> {
        match self {
            Self::File(file, path) => file.write_all(bytes).map_err(|error| {
                io::Error::new(error.kind(), format!("{}: {error}", path.0.display())).into()
            }),
            Self::Memory(content) => {
                content.extend_from_slice(bytes);
                Ok(())
            }
        }
    }
}

/// Records failures separately, because tantivy's errors can't carry a [`SearchError`].
impl Write for PartialFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.add(bytes).map_err(|failure| {
            let wire = io::Error::other(failure.to_string());
            self.local.0.state.lock().failure = Some(failure);
            wire
        })?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::engine::fs::Fs;
    use kvs_core::env::Env;
    use kvs_core::{Durability, Store};

    use super::*;

    fn write(local: &Local, name: &str, content: &[u8]) -> (u64, u64) {
        local.begin(name).unwrap().append(content).unwrap().end().unwrap();
        local.measure(name).unwrap()
    }

    #[test]
    fn checksums_distinguish_files_of_equal_name_and_length() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Fs::open(dir.path()).unwrap();
        let copies = Store::new(engine, Durability::Os, Env::system()).copies();
        let open = || Local::open(copies.clone(), "index").unwrap();
        let local = open();
        let others = write(&local, "a.7.del", b"others");
        let ours = write(&local, "a.7.del", b"ours__");
        local.clean(|_| true).unwrap();
        // The cached checksum is lost on restart.
        for local in [local, open()] {
            assert!(!local.holds("a.7.del", others.0, others.1).unwrap());
            assert!(local.holds("a.7.del", ours.0, ours.1).unwrap());
        }
    }

    #[test]
    fn a_failure_explains_only_errors_of_the_engine_that_it_caused() {
        let dir = tempfile::tempdir().unwrap();
        let local = Local::open(Copies::in_memory(), "index").unwrap();
        let failing = || {
            let path = dir.path().join("file");
            fs::write(&path, "").unwrap();
            // Writes fail, because the file is open read-only.
            let content = Content::File(File::open(&path).unwrap(), Temporary(path));
            PartialFile { content, ..local.begin("a.store").unwrap() }
        };
        let engine = || SearchError::Engine(tantivy::TantivyError::SystemError("any".to_owned()));
        assert!(matches!(failing().append(b"x").err(), Some(SearchError::Io(_))));
        assert!(matches!(local.explained(engine()), SearchError::Engine(_)));
        failing().write_all(b"x").unwrap_err();
        assert!(matches!(local.explained(engine()), SearchError::Io(_)));
        failing().write_all(b"x").unwrap_err();
        local.forget_failure();
        assert!(matches!(local.explained(engine()), SearchError::Engine(_)));
    }
}
