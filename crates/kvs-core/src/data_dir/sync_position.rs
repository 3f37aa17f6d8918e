//! The synced position of an engine's log.
//!
//! A log can end abruptly for two reasons. After a power loss the missing tail was never synced, so no guarantee is
//! broken. After disk corruption, synced writes are lost. The `SYNCED` file distinguishes the two: it holds the
//! engine's sequence number of a synced write, and is updated after each sync. It is not synced itself, so it may lag
//! behind the true position but is never ahead.
//!
//! A store that lacks that write is refused unless a `LOST` file exists. A ring node creates the file automatically and
//! repairs the loss from other replicas, as after a power loss. For an embedded store the operator decides.
//!
//! Usually the last writes are the ones that are lost. If later writes have survived, the store is in a state that it was
//! never in before, and batches may be incomplete. The file `GAP` records that, until `LOST` is removed.
//!
//! A node also acknowledges writes that aren't synced yet. So the file `TORN` tells it of a log that broke off after the synced
//! position. `EMPTIED` tells it that its engine's files were set aside.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

pub(super) const SYNCED: &str = "SYNCED";
pub(super) const LOST: &str = "LOST";
pub(super) const GAP: &str = "GAP";
pub(super) const TORN: &str = "TORN";
pub(super) const EMPTIED: &str = "EMPTIED";

/// What a store may have lost before it was opened, from least to most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    /// There is no sign of a loss.
    #[default]
    None,
    /// The log broke off after the last write that is known to be synced, or that write isn't known.
    Torn,
    /// The last writes are missing, although some were synced.
    Tail,
    /// Synced writes are missing, and later ones have survived.
    Gap,
    /// The engine couldn't be opened, and was replaced with an empty one.
    Everything,
}

const VERSION: u8 = 1;

/// The `SYNCED` file of a data directory.
#[derive(Debug)]
pub(crate) struct Synced {
    path: PathBuf,
    /// The open file and the last number written to it.
    noted: Mutex<Option<(File, u64)>>,
}

impl Synced {
    pub(crate) fn of(dir: &Path) -> Self {
        Self { path: dir.join(SYNCED), noted: Mutex::default() }
    }

    /// Returns the recorded sequence number, if any.
    pub(crate) fn read(&self) -> Option<u64> {
        decode(&fs::read(&self.path).ok()?)
    }

    /// Durably resets the position to zero.
    pub(super) fn restart(&self) -> io::Result<()> {
        let mut noted = self.noted.lock();
        let file = self.open()?;
        file.write_all_at(&encode(0), 0)?;
        file.sync_all()?;
        *noted = Some((file, 0));
        Ok(())
    }

    /// Records that the write `number` is synced. The first call replaces the stored position. Later calls only raise
    /// it, because syncs can finish out of order.
    pub(crate) fn note(&self, number: u64) -> io::Result<()> {
        let mut noted = self.noted.lock();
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

/// Returns whether the loss of synced writes has been accepted.
pub(crate) fn is_lost(dir: &Path) -> bool {
    dir.join(LOST).exists()
}

/// Allows the store to open although synced writes are missing.
pub(super) fn accept_loss(dir: &Path) -> io::Result<()> {
    create(dir, LOST)
}

/// Returns whether the store holds writes that came after the lost ones.
pub(crate) fn has_gap(dir: &Path) -> bool {
    is_lost(dir) && dir.join(GAP).exists()
}

/// Records that the store holds writes that came after the lost ones.
#[cfg(any(feature = "fjall", feature = "rocksdb"))]
pub(super) fn note_gap(dir: &Path) -> io::Result<()> {
    create(dir, GAP)
}

/// Records that the end of the log may be missing.
pub(super) fn note_torn(dir: &Path) -> io::Result<()> {
    create(dir, TORN)
}

/// Records that the store starts again without its rows.
pub(super) fn note_emptied(dir: &Path) -> io::Result<()> {
    create(dir, EMPTIED)
}

/// Returns the loss that the directory's files record.
pub(crate) fn loss(dir: &Path) -> Loss {
    let signs = [
        (Loss::Everything, dir.join(EMPTIED).exists()),
        (Loss::Gap, has_gap(dir)),
        (Loss::Tail, is_lost(dir)),
        (Loss::Torn, dir.join(TORN).exists()),
    ];
    signs.into_iter().find(|(_, is_found)| *is_found).map_or(Loss::None, |(loss, _)| loss)
}

fn create(dir: &Path, name: &str) -> io::Result<()> {
    File::create(dir.join(name))?;
    File::open(dir)?.sync_all()
}

/// Removes the loss markers, once the loss is recorded elsewhere or nothing was lost.
pub(crate) fn forget_loss(dir: &Path) -> io::Result<()> {
    [LOST, GAP, TORN, EMPTIED].iter().try_for_each(|name| remove(&dir.join(name)))
}

/// Removes all sync state, for a new store.
pub(super) fn begin(dir: &Path) -> io::Result<()> {
    [SYNCED, LOST, GAP, TORN].iter().try_for_each(|name| remove(&dir.join(name)))
}

fn remove(path: &Path) -> io::Result<()> {
    super::ok_if_missing(fs::remove_file(path))
}

/// Encodes the version, the number, and the number's bitwise complement.
fn encode(number: u64) -> Vec<u8> {
    [&[VERSION][..], &number.to_be_bytes(), &(!number).to_be_bytes()].concat()
}

/// Returns `None` for invalid contents. A power loss can leave the file empty, and recovery works without it.
fn decode(bytes: &[u8]) -> Option<u64> {
    let number = u64::from_be_bytes(*bytes.get(1..)?.first_chunk()?);
    (bytes == encode(number)).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_pinned_and_strictly_decoded() {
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
    fn the_position_only_grows_until_it_is_reset() {
        let dir = tempfile::tempdir().unwrap();
        let synced = Synced::of(dir.path());
        assert_eq!(synced.read(), None);
        for (number, noted) in [(5, 5), (3, 5), (7, 7)] {
            synced.note(number).unwrap();
            assert_eq!(synced.read(), Some(noted));
        }
        synced.restart().unwrap();
        assert_eq!(synced.read(), Some(0));
        synced.note(2).unwrap();
        assert_eq!(synced.read(), Some(2));
        // A new handle overrides the stored position.
        Synced::of(dir.path()).note(1).unwrap();
        assert_eq!(synced.read(), Some(1));
    }
}
