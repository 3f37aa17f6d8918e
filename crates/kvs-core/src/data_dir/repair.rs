//! The files with which a node of a ring repairs its data directory.
//!
//! ```text
//! VITAL      a second copy of the rows that no other node can restore, such as the node's votes
//! spare/     a data directory into which the readable rows of a damaged engine are being copied
//! rebuilt/   the same once it is complete. Whoever opens the directory next moves it into place
//! damaged/   the files of replaced engines, until the other replicas have made up for them
//! ```

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::sync_position::{self, Synced};
use super::{FORMAT, Folder, MARKER, State, lock, mark, ok_if_missing, problem, write_atomically};
use crate::error::Result;

pub(super) const VITAL: &str = "VITAL";
const SPARE: &str = "spare";
const REBUILT: &str = "rebuilt";
const DAMAGED: &str = "damaged";

pub(crate) fn read_vital(dir: &Path) -> Option<Vec<u8>> {
    fs::read(dir.join(VITAL)).ok()
}

pub(crate) fn write_vital(dir: &Path, bytes: &[u8], appends: bool) -> io::Result<()> {
    if !appends {
        return write_atomically(dir, VITAL, bytes);
    }
    let mut file = File::options().append(true).open(dir.join(VITAL))?;
    file.write_all(bytes)?;
    file.sync_data()
}

/// Returns whether a node has run in the directory.
pub(crate) fn is_of_node(dir: &Path) -> bool {
    dir.join(VITAL).exists()
}

pub(crate) fn spare(dir: &Path) -> PathBuf {
    dir.join(SPARE)
}

pub(crate) fn remove_spare(dir: &Path) -> io::Result<()> {
    ok_if_missing(fs::remove_dir_all(spare(dir)))
}

pub(crate) fn remove_damaged(dir: &Path) -> io::Result<()> {
    ok_if_missing(fs::remove_dir_all(dir.join(DAMAGED)))
}

/// Replaces the engine's files with the spare's. The first rename is the commit point.
pub(crate) fn install_spare(dir: &Path, engine: &str) -> io::Result<()> {
    fs::rename(spare(dir), dir.join(REBUILT))?;
    File::open(dir)?.sync_all()?;
    resume(dir, engine)
}

/// Completes an installation that has been committed, and deletes a spare that hasn't.
pub(super) fn resume(dir: &Path, engine: &str) -> io::Result<()> {
    let rebuilt = dir.join(REBUILT);
    if rebuilt.join(engine).exists() {
        // The new engine has its own sequence numbers.
        Synced::of(dir).restart()?;
        set_aside(dir, engine)?;
        fs::rename(rebuilt.join(engine), dir.join(engine))?;
        File::open(dir)?.sync_all()?;
    }
    ok_if_missing(fs::remove_dir_all(rebuilt))?;
    remove_spare(dir)
}

fn set_aside(dir: &Path, engine: &str) -> io::Result<()> {
    let damaged = dir.join(DAMAGED);
    fs::create_dir_all(&damaged)?;
    let paths = (1..u32::MAX).map(|number| damaged.join(format!("{engine}-{number}")));
    let unused = { paths }.find(|path| !path.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
    ok_if_missing(fs::rename(dir.join(engine), unused))
}

impl Folder {
    /// Sets aside the files of an `engine` that is too damaged to open. The store then opens empty, and reports that it has
    /// lost everything. For callers that can restore it from other replicas.
    #[doc(hidden)]
    pub fn set_aside(path: &Path, engine: &str) -> Result<()> {
        let lock = lock(path)?;
        let done = sync_position::note_emptied(path)
            .and_then(|()| set_aside(path, engine))
            .and_then(|()| mark(path, engine, State::Creating));
        let _ = lock.unlock();
        done.map_err(|error| problem(path, "can't set the damaged files aside", error))
    }

    /// Writes the marker file of a node's directory again, if it is missing or corrupt. The subdirectory of one of the
    /// `engines` tells what it said. The marker of a newer release is left alone.
    #[doc(hidden)]
    pub fn restore_marker(path: &Path, engines: &[&str]) -> Result<()> {
        let present = Vec::from_iter(engines.iter().filter(|engine| path.join(engine).is_dir()));
        let (true, [engine]) = (is_of_node(path), present.as_slice()) else { return Ok(()) };
        let text = match fs::read_to_string(path.join(MARKER)) {
            // Opening the store reports this.
            Err(error) if !super::is_damage(&error) => return Ok(()),
            text => text.unwrap_or_default(),
        };
        let formats = text.lines().filter_map(|line| line.strip_prefix("format "));
        let is_newer = { formats }.any(|it| it.parse::<u32>().ok() > FORMAT.parse().ok());
        let is_valid = [State::Ready, State::Creating].iter().any(|it| it.marker(engine) == text);
        if is_newer || is_valid {
            return Ok(());
        }
        tracing::error!(path = %path.display(), "the KVS file is missing or damaged; writing it again");
        mark(path, engine, State::Ready)
            .map_err(|error| problem(path, "can't write the KVS file", error))
    }
}
