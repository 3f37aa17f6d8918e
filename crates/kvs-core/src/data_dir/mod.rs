//! The data directory: its marker file and its exclusive lock.
//!
//! ```text
//! <data directory>/
//! ├── KVS        format, engine and state, as text
//! ├── LOCK       locked while a handle is open; names the holding process
//! ├── SYNCED     the synced position of the engine's log, see `sync_position`
//! ├── CLOCK      the time that the store has reached, see `clock_file`
//! ├── VITAL      a second copy of a node's identity and votes, see `repair`
//! └── <engine>/  the engine's own files
//! ```
//!
//! The state is `creating` until the engine has opened for the first time, then `ready`. A directory that a crash left
//! half created is initialized again. Once it is ready, missing files are an error and are never replaced by an empty
//! store.

pub(crate) mod clock_file;
pub(crate) mod repair;
pub(crate) mod space;
pub(crate) mod sync_position;

use std::error::Error as StdError;
use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use crate::env::private;
use crate::error::{DbaError, Result};
use clock_file::{CLOCK, ClockFile};
use space::Space;
use sync_position::{GAP, LOST, Loss, SYNCED, Synced};

const MARKER: &str = "KVS";
const LOCK: &str = "LOCK";
const MAGIC: &str = "kvs store";
const FORMAT: &str = "1";

/// The polling interval for a lock that is held, and the number of polls for which one process may hold it: two seconds
/// in total.
const LOCK_POLL: Duration = Duration::from_millis(20);
const LOCK_POLLS_MAX: u32 = 100;

/// An open data directory. Holds the directory's lock until it is dropped.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    data: PathBuf,
    engine: &'static str,
    is_new: bool,
    synced: Synced,
    lock: File,
}

impl Folder {
    /// Opens the data directory `path` for `engine`, creating it if necessary. Other local accounts lose their access to it.
    ///
    /// Fails if the directory holds foreign files, belongs to another engine or a newer format, is in use, or is not
    /// writable.
    pub fn open(path: &Path, engine: &'static str) -> Result<Self> {
        let problem = |what: &str, source: io::Error| problem(path, what, source);
        refuse_file(path)?;
        if path.is_symlink() && !path.exists() {
            // For example, a link to an unmounted disk.
            return Err(refused(path, "is a dangling symbolic link"));
        }
        private::create_dir_all(path).map_err(|error| problem("can't be created", error))?;
        refuse_foreign(path)?;
        let lock = lock(path)?;
        let ready = Marker::read(path)?.filter(|marker| marker.state == State::Ready);
        if let Some(Marker { engine: found, .. }) = ready.as_ref()
            && found != engine
        {
            return Err(refused(path, &format!("holds a {found} store, not a {engine} one")));
        }
        let dir = Self {
            path: path.to_owned(),
            data: path.join(engine),
            engine,
            is_new: ready.is_none(),
            synced: Synced::of(path),
            lock,
        };
        if dir.is_new {
            dir.begin().map_err(|error| problem("can't be initialized", error))?;
        } else if repair::is_of_node(path) {
            repair::resume(path, engine)
                .map_err(|error| problem("can't resume a repair", error))?;
            if !dir.knows_synced() {
                dir.note_torn();
            }
        }
        dir.restrict();
        Ok(dir)
    }

    /// Closes the directory to other local accounts. If it belongs to another account, as a mounted volume may, closing the
    /// engine's subdirectory still protects the store.
    fn restrict(&self) {
        let restrict = |path| File::open(path).and_then(|dir| private::restrict(&dir));
        let path = self.path.display();
        match restrict(&self.path) {
            Ok(false) => {}
            Ok(true) => tracing::info!(%path, "closed the data directory to other local accounts"),
            Err(error) => {
                let protects_store = restrict(&self.data).is_ok();
                tracing::warn!(%path, %error, protects_store, "cannot close the data directory to other local accounts; run chmod o-rwx on it");
            }
        }
    }

    /// Returns the engine of the store in `path`, or `None` if there is no store yet.
    ///
    /// Fails if `path` is a file or its marker file is invalid.
    pub fn engine_in(path: &Path) -> Result<Option<String>> {
        refuse_file(path)?;
        Ok(Marker::read(path)?.filter(|marker| marker.state == State::Ready).map(|m| m.engine))
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the subdirectory for the engine's own files.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Returns whether the engine has never been opened here. If it has, the engine must not create a new database.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Records that the engine has opened successfully.
    pub fn ready(&self) -> Result<()> {
        if !self.is_new {
            return Ok(());
        }
        self.mark(State::Ready).map_err(|error| self.problem("can't be initialized", error))
    }

    /// Fails if [synced](Self::synced) writes are missing. `found` is the highest sequence number that the engine
    /// recovered, or `None` if it has no log. Call it before anything is changed.
    pub fn check_synced(&self, found: Option<u64>) -> Result<()> {
        if found.is_some_and(|found| self.reaches_synced(found))
            || sync_position::is_lost(&self.path)
        {
            return Ok(());
        }
        Err(DbaError::LostWrites { path: self.path.clone() })
    }

    /// Returns whether no write after the sequence number `found` is known to be synced.
    pub(crate) fn reaches_synced(&self, found: u64) -> bool {
        self.synced.read().is_none_or(|synced| synced <= found)
    }

    /// Reports that synced writes are missing while later ones have survived. Refuses the store unless the loss is
    /// accepted, and records the gap otherwise. Call it before anything is changed.
    #[cfg(any(feature = "fjall", feature = "rocksdb"))]
    pub(crate) fn check_gap(&self) -> Result<()> {
        self.check_synced(None)?;
        sync_position::note_gap(&self.path)
            .map_err(|error| self.problem("can't create the GAP file", error))
    }

    /// Returns whether the store may be opened although synced writes are missing.
    #[cfg(feature = "fjall")]
    pub(crate) fn accepts_loss(&self) -> bool {
        sync_position::is_lost(&self.path)
    }

    /// Logs that a torn log tail is being discarded.
    pub fn breaks_off(&self, why: &dyn Display) {
        let path = self.path.display();
        tracing::warn!(%path, %why, "discarding a torn log tail, as after a power loss; the lost writes had not been synced");
        self.note_torn();
    }

    /// Tells a node that it may have lost writes which it has acknowledged.
    fn note_torn(&self) {
        if repair::is_of_node(&self.path)
            && let Err(error) = sync_position::note_torn(&self.path)
        {
            tracing::error!(path = %self.path.display(), %error, "can't create the TORN file");
        }
    }

    /// Returns whether the synced position is known. It is not for a store written by an older release.
    pub fn knows_synced(&self) -> bool {
        self.synced.read().is_some() || sync_position::is_lost(&self.path)
    }

    /// Resets the synced position, so that the log and its sequence numbers can restart. The synced writes must be
    /// durable elsewhere.
    pub fn forget_synced(&self) -> io::Result<()> {
        self.synced.restart()
    }

    /// Records that the write with sequence number `number` is synced. The engine's numbers must not decrease while it
    /// is open.
    pub fn synced(&self, number: u64) {
        if let Err(error) = self.synced.note(number) {
            // The older position in the file is still valid.
            tracing::debug!(path = %self.path.display(), %error, "failed to record the synced position");
        }
    }

    /// Flushes the drive's write cache on macOS, where `fsync` doesn't. RocksDB does so itself only if it was compiled with
    /// `HAVE_FULLFSYNC`, which cargo's build of it lacks. The standard library uses `F_FULLFSYNC`.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn flush_drive(&self) -> io::Result<()> {
        if cfg!(target_vendor = "apple") { File::open(&self.data)?.sync_all() } else { Ok(()) }
    }

    /// Allows the store in `path` to open although synced writes are missing. For callers that can restore them from
    /// other replicas.
    pub fn accept_loss(path: &Path) -> Result<()> {
        tracing::error!(path = %path.display(), "synced writes are missing because the log is corrupt or incomplete; opening with the remaining data");
        sync_position::accept_loss(path)
            .map_err(|error| problem(path, "can't create the LOST file", error))
    }

    /// Syncs the engine's files that have this extension. For logs that the engine no longer syncs after a full disk,
    /// but that still hold acknowledged writes.
    pub fn sync_files(&self, extension: &str) -> io::Result<()> {
        for file in fs::read_dir(&self.data)? {
            let path = file?.path();
            if path.extension().is_some_and(|it| it == extension) {
                match File::open(path) {
                    // The engine deleted the log after flushing it to tables.
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    file => file?.sync_all()?,
                }
            }
        }
        Ok(())
    }

    /// Returns the largest write buffer that this file system has space for.
    pub fn write_buffer_bytes_max(&self) -> usize {
        let most = Space::of(&self.path).map_or(u64::MAX, Space::write_buffer_bytes_max);
        usize::try_from(most).unwrap_or(usize::MAX)
    }

    /// Returns whether the file system's free space exceeds the store's reserve.
    pub fn has_spare_room(&self) -> bool {
        Space::of(&self.path).is_none_or(|space| space.free() > space.reserve(0))
    }

    /// Checks that `needed` bytes are free. Succeeds if the free space is unknown.
    ///
    /// # Errors
    /// A message with the needed and the free space.
    pub fn check_free(&self, needed: u64) -> Result<(), String> {
        match Space::of(&self.path).map(Space::free) {
            Some(free) if free < needed => Err(format!(
                "{needed} bytes are needed, but only {free} are free on the disk of {}",
                self.path.display()
            )),
            _ => Ok(()),
        }
    }

    /// Creates an error about this directory, or [`DbaError::DiskFull`] if a full disk is the cause.
    pub fn problem(
        &self,
        what: &str,
        source: impl Into<Box<dyn StdError + Send + Sync>>,
    ) -> DbaError {
        problem(&self.path, what, source)
    }

    fn begin(&self) -> io::Result<()> {
        self.mark(State::Creating)?;
        sync_position::begin(&self.path)?;
        if sync_position::loss(&self.path) != Loss::Everything {
            ClockFile::remove(&self.path)?;
            ok_if_missing(fs::remove_file(self.path.join(repair::VITAL)))?;
        }
        ok_if_missing(fs::remove_dir_all(&self.data))?;
        fs::create_dir(&self.data)
    }

    fn mark(&self, state: State) -> io::Result<()> {
        mark(&self.path, self.engine, state)
    }
}

fn mark(dir: &Path, engine: &str, state: State) -> io::Result<()> {
    write_atomically(dir, MARKER, state.marker(engine).as_bytes())
}

impl Drop for Folder {
    /// Unlocks explicitly, because a forked child shares the file descriptor until it calls `exec`.
    fn drop(&mut self) {
        let _ = self.lock.unlock();
    }
}

/// Replaces a file durably and atomically: a crash leaves either the old or the new contents.
pub(crate) fn write_atomically(dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = dir.join(format!("{name}.new"));
    let mut file = File::create(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(temporary, dir.join(name))?;
    File::open(dir)?.sync_all()
}

/// Returns whether a read has failed because a file is corrupt, missing or on a bad sector.
pub(crate) fn is_damage(error: &io::Error) -> bool {
    use ErrorKind::{InvalidData, NotFound, UnexpectedEof};
    use rustix::io::Errno;
    // A corrupt ext4 or XFS.
    #[cfg(target_os = "linux")]
    if Errno::from_io_error(error) == Some(Errno::UCLEAN) {
        return true;
    }
    // File systems report a wrong checksum of their own as `EBADMSG`.
    matches!(error.kind(), InvalidData | NotFound | UnexpectedEof)
        || matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::BADMSG))
}

/// Treats a removal as successful if there was nothing to remove.
pub(crate) fn ok_if_missing(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Creating,
    Ready,
}

impl State {
    /// Returns the text of the marker file.
    fn marker(self, engine: &str) -> String {
        let state = match self {
            Self::Creating => "creating",
            Self::Ready => "ready",
        };
        format!("{MAGIC}\nformat {FORMAT}\nengine {engine}\nstate {state}\n")
    }
}

fn refuse_file(path: &Path) -> Result<()> {
    if path.is_file() { Err(refused(path, "is a file, not a directory")) } else { Ok(()) }
}

/// Locks the directory and writes this process's name to the lock file. Waits while the holder keeps changing, as with
/// a series of short commands, and fails only if one process keeps the lock.
fn lock(path: &Path) -> Result<File> {
    let problem = |what: &str, error| problem(path, what, error);
    let lock = File::options().create(true).truncate(false).write(true).open(path.join(LOCK));
    let lock = lock.map_err(|error| problem("can't open the LOCK file", error))?;
    let (mut owner, mut polls) = (String::new(), 0);
    loop {
        match lock.try_lock() {
            Ok(()) => {
                // The name is only for diagnostics, so a failure is ignored.
                let _ = lock.set_len(0).and_then(|()| (&lock).write_all(this_process().as_bytes()));
                return Ok(lock);
            }
            Err(TryLockError::WouldBlock) => {
                let now = fs::read_to_string(path.join(LOCK)).unwrap_or_default();
                polls = if now == owner { polls + 1 } else { 0 };
                owner = now;
            }
            Err(TryLockError::Error(error)) => return Err(problem("can't be locked", error)),
        }
        if polls == LOCK_POLLS_MAX {
            let holder = match owner.trim() {
                "" => "this process or another",
                owner if owner == this_process().trim() => "this process",
                owner => owner,
            };
            return Err(refused(path, &format!("is already in use by {holder}")));
        }
        thread::sleep(LOCK_POLL);
    }
}

/// Describes this process, as in `process 4711 (kvs)`.
fn this_process() -> String {
    let program = std::env::current_exe().ok();
    let name = program.as_deref().and_then(Path::file_name).unwrap_or_default();
    format!("process {} ({})\n", std::process::id(), name.to_string_lossy())
}

/// Refuses a directory that has other files but no marker file.
fn refuse_foreign(path: &Path) -> Result<()> {
    if path.join(MARKER).exists() {
        return Ok(());
    }
    let ours = [MARKER, LOCK, SYNCED, LOST, GAP, CLOCK, "KVS.new", "lost+found"];
    let entries = fs::read_dir(path).map_err(|error| problem(path, "can't be read", error))?;
    for entry in entries {
        let name = entry.map_err(|error| problem(path, "can't be read", error))?.file_name();
        if !ours.iter().any(|ours| name == *ours) {
            let name = name.to_string_lossy();
            return Err(refused(path, &format!("contains {name:?} and is not a kvs store")));
        }
    }
    Ok(())
}

/// The contents of the marker file.
struct Marker {
    engine: String,
    state: State,
}

impl Marker {
    /// Reads the marker file in `path`, if there is one.
    fn read(path: &Path) -> Result<Option<Self>> {
        let text = match fs::read(path.join(MARKER)) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(problem(path, "can't read the KVS file", error)),
        };
        let mut lines = text.lines();
        if lines.next() != Some(MAGIC) {
            return Err(refused(path, "the KVS file is corrupt or was not written by kvs"));
        }
        let mut field = |name: &str| {
            let value = lines.next().and_then(|line| line.strip_prefix(name)?.strip_prefix(' '));
            value.ok_or_else(|| refused(path, &format!("the KVS file has no {name}")))
        };
        let format = field("format")?;
        if format != FORMAT {
            let what = format!("has format {format}, but this release reads format {FORMAT}");
            return Err(refused(path, &what));
        }
        let engine = field("engine")?.to_owned();
        let state = match field("state")? {
            "ready" => State::Ready,
            "creating" => State::Creating,
            other => {
                return Err(refused(
                    path,
                    &format!("the KVS file has the unknown state {other:?}"),
                ));
            }
        };
        Ok(Some(Self { engine, state }))
    }
}

fn refused(path: &Path, what: &str) -> DbaError {
    DbaError::Folder { path: path.to_owned(), problem: what.to_owned(), source: None }
}

pub(crate) fn problem(
    path: &Path,
    what: &str,
    source: impl Into<Box<dyn StdError + Send + Sync>>,
) -> DbaError {
    let source = source.into();
    if let Some(full) = space::full(path, &*source) {
        return full;
    }
    let problem = format!("{what}: {source}");
    DbaError::Folder { path: path.to_owned(), problem, source: Some(source) }
}
