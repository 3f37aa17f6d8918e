//! How far an engine has synced its log.
//!
//! A log that breaks off may have lost power while it was written: what follows was not synced, and
//! promised to nobody. Or the disk has altered or lost what was safe. The log can't tell; the file
//! `SYNCED` can. It holds the number of a write that was synced, by the engine's own count, and is
//! written after each sync. It is not synced itself: it may name an earlier write than the last that is
//! safe, never a later one.
//!
//! A store that lacks the write is refused, unless there is a file `LOST`. A node creates it by itself, as
//! others have what it lacks, and mends that as after a loss of power; with an embedded store it is for its
//! owner to decide.
//!
//! Usually the last writes are the ones that are lost. If later writes have survived, the store is in a state that it was
//! never in before, and batches may be incomplete. The file `GAP` records that, until `LOST` is removed.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

pub(super) const SYNCED: &str = "SYNCED";
pub(super) const LOST: &str = "LOST";
pub(super) const GAP: &str = "GAP";

const VERSION: u8 = 1;

/// The file `SYNCED` of a data folder.
#[derive(Debug)]
pub(super) struct Synced {
    path: PathBuf,
    /// It, and the number in it, once it was written.
    noted: Mutex<Option<(File, u64)>>,
}

impl Synced {
    pub(super) fn of(folder: &Path) -> Self {
        Self { path: folder.join(SYNCED), noted: Mutex::default() }
    }

    /// The number of a write that was synced, if one was noted.
    pub(super) fn read(&self) -> Option<u64> {
        decode(&fs::read(&self.path).ok()?)
    }

    /// Nothing is to be missed any more, whatever was noted before. Outlives a loss of power.
    pub(super) fn restart(&self) -> io::Result<()> {
        let mut noted = self.noted.lock().unwrap_or_else(PoisonError::into_inner);
        let file = self.open()?;
        file.write_all_at(&encode(0), 0)?;
        file.sync_all()?;
        *noted = Some((file, 0));
        Ok(())
    }

    /// Takes note that the write `number` is synced. The first time it replaces what was noted before; later
    /// only if it is greater, as syncs may end in any order.
    pub(super) fn note(&self, number: u64) -> io::Result<()> {
        let mut noted = self.noted.lock().unwrap_or_else(PoisonError::into_inner);
        if noted.as_ref().is_some_and(|(_, before)| number <= *before) {
            return Ok(());
        }
        let file = match noted.take() {
            Some((file, _)) => file,
            None => self.open()?,
        };
        file.write_all_at(&encode(number), 0)?;
        *noted = Some((file, number));
        Ok(())
    }

    fn open(&self) -> io::Result<File> {
        File::options().create(true).truncate(false).write(true).open(&self.path)
    }
}

/// Whether the store in `folder` lacks writes that were synced, and was opened all the same.
pub(crate) fn is_lost(folder: &Path) -> bool {
    folder.join(LOST).exists()
}

/// From now on the store in `folder` may be opened although it lacks writes that were synced.
pub(super) fn accept_loss(folder: &Path) -> io::Result<()> {
    create(folder, LOST)
}

/// Whether the store in `folder` holds writes that came after the lost ones.
pub(crate) fn has_gap(folder: &Path) -> bool {
    is_lost(folder) && folder.join(GAP).exists()
}

/// Records that the store in `folder` holds writes that came after the lost ones.
#[cfg(any(feature = "fjall", feature = "rocksdb"))]
pub(super) fn note_gap(folder: &Path) -> io::Result<()> {
    create(folder, GAP)
}

fn create(folder: &Path, name: &str) -> io::Result<()> {
    File::create(folder.join(name))?;
    File::open(folder)?.sync_all()
}

/// Somebody else remembers the loss now, or there is nothing that was lost.
pub(crate) fn forget_loss(folder: &Path) -> io::Result<()> {
    remove(&folder.join(LOST))?;
    remove(&folder.join(GAP))
}

/// Nothing was synced yet.
pub(super) fn begin(folder: &Path) -> io::Result<()> {
    remove(&folder.join(SYNCED))?;
    forget_loss(folder)
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// The version, the number, and the number with all bits inverted.
fn encode(number: u64) -> Vec<u8> {
    [&[VERSION][..], &number.to_be_bytes(), &(!number).to_be_bytes()].concat()
}

/// `None` if it makes no sense: a loss of power may have left it empty, and nothing rests on it alone.
fn decode(bytes: &[u8]) -> Option<u64> {
    let number = u64::from_be_bytes(*bytes.get(1..)?.first_chunk()?);
    (bytes == encode(number)).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_held_still_and_read_exactly() {
        let bytes = [1, 0, 0, 0, 0, 0, 0, 1, 2, 255, 255, 255, 255, 255, 255, 254, 253];
        assert_eq!(encode(0x102), bytes);
        assert_eq!(decode(&bytes), Some(0x102));
        for cut in 0..bytes.len() {
            assert_eq!(decode(&bytes[..cut]), None);
        }
        for at in 0..bytes.len() {
            let mut damaged = bytes;
            damaged[at] ^= 1;
            assert_eq!(decode(&damaged), None, "{at}");
        }
        assert_eq!(decode(&[&bytes[..], &[0]].concat()), None);
    }

    #[test]
    fn a_note_only_grows_until_it_begins_anew() {
        let folder = tempfile::tempdir().unwrap();
        let synced = Synced::of(folder.path());
        assert_eq!(synced.read(), None);
        for (number, noted) in [(5, 5), (3, 5), (7, 7)] {
            synced.note(number).unwrap();
            assert_eq!(synced.read(), Some(noted));
        }
        synced.restart().unwrap();
        assert_eq!(synced.read(), Some(0));
        synced.note(2).unwrap();
        assert_eq!(synced.read(), Some(2));
        // Another handle knows better than what it finds.
        Synced::of(folder.path()).note(1).unwrap();
        assert_eq!(synced.read(), Some(1));
    }
}
