//! The data folder: whose it is, and that only one handle uses it.
//!
//! ```text
//! folder/
//! ├── KVS        which format, engine and state, as text
//! ├── LOCK       locked while a handle is open; whose it is, as text
//! ├── SYNCED     how far the engine's log was synced, see `sync_position`
//! └── <engine>/  the engine's own files
//! ```
//!
//! The state is `creating` until the engine has opened for the first time, then `ready`. What a
//! crash left half created is begun anew; once ready, missing files are an error and never replaced
//! by an empty store.

pub(crate) mod space;
pub(crate) mod sync_position;

use std::error::Error as StdError;
use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use crate::error::{DbaError, Result};
use space::Space;
use sync_position::{GAP, LOST, SYNCED, Synced};

const MARKER: &str = "KVS";
const LOCK: &str = "LOCK";
const MAGIC: &str = "kvs store";
const FORMAT: &str = "1";

/// How often a folder that another process has open is looked at, and how many times the same process may
/// have it: two seconds.
const LOOK_EVERY: Duration = Duration::from_millis(20);
const LOOKS_MAX: u32 = 100;

/// An opened data folder; its lock is held until this is dropped.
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
    /// Opens the data folder `path` for `engine`, creating it if it isn't there.
    ///
    /// Refused, with what was found: a folder that holds something else, that belongs to another
    /// engine or a newer format, that is open elsewhere, or that may not be written.
    pub fn open(path: &Path, engine: &'static str) -> Result<Self> {
        let problem = |what: &str, source: io::Error| problem(path, what, source);
        refuse_file(path)?;
        if path.is_symlink() && !path.exists() {
            // As to a disk that isn't mounted.
            return Err(refused(path, "it is a link to something that isn't there"));
        }
        fs::create_dir_all(path).map_err(|error| problem("it can't be created", error))?;
        refuse_foreign(path)?;
        let lock = lock(path)?;
        let ready = Marker::read(path)?.filter(|marker| marker.state == State::Ready);
        if let Some(Marker { engine: found, .. }) = ready.as_ref()
            && found != engine
        {
            return Err(refused(path, &format!("it holds a {found} store, not a {engine} one")));
        }
        let folder = Self {
            path: path.to_owned(),
            data: path.join(engine),
            engine,
            is_new: ready.is_none(),
            synced: Synced::of(path),
            lock,
        };
        if folder.is_new {
            folder.begin().map_err(|error| problem("it can't be set up", error))?;
        }
        Ok(folder)
    }

    /// The engine whose store is in `path`; `None` if there is no store yet.
    ///
    /// Refused: what [`open`](Self::open) would refuse for any engine.
    pub fn engine_in(path: &Path) -> Result<Option<String>> {
        refuse_file(path)?;
        Ok(Marker::read(path)?.filter(|marker| marker.state == State::Ready).map(|m| m.engine))
    }

    /// The folder itself.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Where the engine keeps its own files.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Whether the engine has never yet opened here; if it has, nothing may be created.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Tells that the engine has opened.
    pub fn ready(&self) -> Result<()> {
        if !self.is_new {
            return Ok(());
        }
        self.mark(State::Ready).map_err(|error| self.problem("it can't be set up", error))
    }

    /// Refuses a store that lacks writes that were [synced](Self::synced): the engine has `found` none of a
    /// greater number, or no log at all. To be asked before anything is changed.
    pub fn check_synced(&self, found: Option<u64>) -> Result<()> {
        let is_whole = found.is_some_and(|found| self.synced.read().is_none_or(|it| it <= found));
        if is_whole || sync_position::is_lost(&self.path) {
            return Ok(());
        }
        Err(DbaError::LostWrites { path: self.path.clone() })
    }

    /// Reports that synced writes are missing while later ones have survived. Refuses the store unless the loss is
    /// accepted, and records the gap otherwise. Call it before anything is changed.
    #[cfg(any(feature = "fjall", feature = "rocksdb"))]
    pub(crate) fn check_gap(&self) -> Result<()> {
        self.check_synced(None)?;
        sync_position::note_gap(&self.path)
            .map_err(|error| self.problem("its file GAP can't be created", error))
    }

    /// Whether the store may be opened although it lacks synced writes.
    #[cfg(feature = "fjall")]
    pub(crate) fn accepts_loss(&self) -> bool {
        sync_position::is_lost(&self.path)
    }

    /// Tells that a log ends in something broken, and the store goes on with what is before that.
    pub fn breaks_off(&self, why: &dyn Display) {
        let path = self.path.display();
        tracing::warn!(%path, %why, "the end of the log is broken, as after a loss of power; what was written \
            there was not synced, and is gone");
    }

    /// Whether it is known how far the log was synced: not of a store that an older release has written.
    pub fn knows_synced(&self) -> bool {
        self.synced.read().is_some() || sync_position::is_lost(&self.path)
    }

    /// The log may begin anew, and its count too: what was synced is safe elsewhere.
    pub fn forget_synced(&self) -> io::Result<()> {
        self.synced.restart()
    }

    /// Takes note that the write `number` is synced, by a count of the engine's own that only grows while
    /// it is open.
    pub fn synced(&self, number: u64) {
        if let Err(error) = self.synced.note(number) {
            // What is in the file stays true.
            tracing::debug!(path = %self.path.display(), %error, "a sync could not be noted");
        }
    }

    /// Lets the store in `path` be opened although it lacks writes that were synced. For those who can get
    /// them from elsewhere.
    pub fn accept_loss(path: &Path) -> Result<()> {
        tracing::error!(path = %path.display(), "writes that were synced are missing, as the disk has altered \
            or lost a part of the log; the store is opened with what is left");
        sync_position::accept_loss(path)
            .map_err(|error| problem(path, "its file LOST can't be created", error))
    }

    /// Brings the engine's files of this extension to the disk. For logs that an engine syncs no more because
    /// it met a full disk: what it had acknowledged is in them all the same.
    pub fn sync_files(&self, extension: &str) -> io::Result<()> {
        for file in fs::read_dir(&self.data)? {
            let path = file?.path();
            if path.extension().is_some_and(|it| it == extension) {
                match File::open(path) {
                    // The engine has no use for it any more: what it held is in tables.
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    file => file?.sync_all()?,
                }
            }
        }
        Ok(())
    }

    /// The most bytes of unflushed writes that this file system has room for.
    pub fn write_buffer_bytes_max(&self) -> usize {
        let most = Space::of(&self.path).map_or(u64::MAX, Space::write_buffer_bytes_max);
        usize::try_from(most).unwrap_or(usize::MAX)
    }

    /// Whether this file system has more free than the store has to keep in reserve.
    pub fn has_spare_room(&self) -> bool {
        Space::of(&self.path).is_none_or(|space| space.free() > space.reserve(0))
    }

    /// Checks that so many bytes are free on this file system, if it tells.
    ///
    /// # Errors
    /// What would be needed, and what is there.
    pub fn check_free(&self, needed: u64) -> Result<(), String> {
        match Space::of(&self.path).map(Space::free) {
            Some(free) if free < needed => Err(format!(
                "it would need {needed} bytes, and {free} are free on the disk of {}",
                self.path.display()
            )),
            _ => Ok(()),
        }
    }

    /// An error about this folder; [`DbaError::DiskFull`] if that is the cause.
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
        match fs::remove_dir_all(&self.data) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        fs::create_dir(&self.data)
    }

    fn mark(&self, state: State) -> io::Result<()> {
        let engine = self.engine;
        let text = format!("{MAGIC}\nformat {FORMAT}\nengine {engine}\nstate {}\n", state.name());
        write_atomically(&self.path, MARKER, text.as_bytes())
    }
}

impl Drop for Folder {
    /// Closing the file alone might not be enough: a process that is just being started shares it
    /// until it runs its own program.
    fn drop(&mut self) {
        let _ = self.lock.unlock();
    }
}

/// Replaces a file in `folder`, for good: a crash leaves the old one or the new one.
pub(crate) fn write_atomically(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let draft = folder.join(format!("{name}.new"));
    let mut file = File::create(&draft)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(draft, folder.join(name))?;
    File::open(folder)?.sync_all()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Creating,
    Ready,
}

impl State {
    fn name(self) -> &'static str {
        match self {
            Self::Creating => "creating",
            Self::Ready => "ready",
        }
    }
}

fn refuse_file(path: &Path) -> Result<()> {
    if path.is_file() { Err(refused(path, "it is a file, not a folder")) } else { Ok(()) }
}

/// Locks the folder, and says so in the file. Short commands follow one another, so an error is only who
/// keeps it.
fn lock(path: &Path) -> Result<File> {
    let problem = |what: &str, error| problem(path, what, error);
    let lock = File::options().create(true).truncate(false).write(true).open(path.join(LOCK));
    let lock = lock.map_err(|error| problem("its lock can't be opened", error))?;
    let (mut owner, mut looks) = (String::new(), 0);
    loop {
        match lock.try_lock() {
            Ok(()) => {
                // It is for people: a lock without it is as good.
                let _ = lock.set_len(0).and_then(|()| (&lock).write_all(this_process().as_bytes()));
                return Ok(lock);
            }
            Err(TryLockError::WouldBlock) => {
                let now = fs::read_to_string(path.join(LOCK)).unwrap_or_default();
                looks = if now == owner { looks + 1 } else { 0 };
                owner = now;
            }
            Err(TryLockError::Error(error)) => return Err(problem("it can't be locked", error)),
        }
        if looks == LOOKS_MAX {
            let whose = match owner.trim() {
                "" => "this process or another",
                owner if owner == this_process().trim() => "this process",
                owner => owner,
            };
            return Err(refused(path, &format!("it is open elsewhere, in {whose}")));
        }
        thread::sleep(LOOK_EVERY);
    }
}

/// As in `process 4711 (kvs)`.
fn this_process() -> String {
    let program = std::env::current_exe().ok();
    let name = program.as_deref().and_then(Path::file_name).unwrap_or_default();
    format!("process {} ({})\n", std::process::id(), name.to_string_lossy())
}

/// A folder with files but without our marker is somebody else's.
fn refuse_foreign(path: &Path) -> Result<()> {
    if path.join(MARKER).exists() {
        return Ok(());
    }
    let ours = [MARKER, LOCK, SYNCED, LOST, GAP, "KVS.new", "lost+found"];
    let entries = fs::read_dir(path).map_err(|error| problem(path, "it can't be read", error))?;
    for entry in entries {
        let name = entry.map_err(|error| problem(path, "it can't be read", error))?.file_name();
        if !ours.iter().any(|ours| name == *ours) {
            let name = name.to_string_lossy();
            return Err(refused(path, &format!("it holds {name:?} and is no kvs store")));
        }
    }
    Ok(())
}

/// What the marker says.
struct Marker {
    engine: String,
    state: State,
}

impl Marker {
    /// The marker in `path`; `None` if there is none.
    fn read(path: &Path) -> Result<Option<Self>> {
        let text = match fs::read(path.join(MARKER)) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(problem(path, "its file KVS can't be read", error)),
        };
        let mut lines = text.lines();
        if lines.next() != Some(MAGIC) {
            return Err(refused(path, "its file KVS is damaged or not from kvs"));
        }
        let mut field = |name: &str| {
            let value = lines.next().and_then(|line| line.strip_prefix(name)?.strip_prefix(' '));
            value.ok_or_else(|| refused(path, &format!("its file KVS has no {name}")))
        };
        let format = field("format")?;
        if format != FORMAT {
            let what = format!("it has format {format}, this release knows {FORMAT}");
            return Err(refused(path, &what));
        }
        let engine = field("engine")?.to_owned();
        let state = match field("state")? {
            "ready" => State::Ready,
            "creating" => State::Creating,
            other => return Err(refused(path, &format!("its state is {other:?}"))),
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
