//! Detects a manifest that has lost its end.
//!
//! RocksDB takes such a manifest for the result of a crash. It opens without the newest tables and deletes them, although the
//! logs with their rows are gone. So the engine's own `SYNCED` file holds the manifest's number and a length that is known to
//! be synced. That is a few seconds behind, but a later flush shows too: the manifest then knows none of the remaining logs.

use std::fs::{self, File};
use std::io::{self, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::logs;
use crate::data_dir::Folder;
use crate::data_dir::sync_position::Synced;
use crate::engine::file_check::{self, FileCheck, STEP_BYTES, corrupt, in_file, read, take};
use crate::engine::log_format::{self, BLOCK_BYTES};
use crate::error::Result;

/// The tags of an edit's first fields.
const DATABASE_ID: u32 = 8_193;
const COMPARATOR: u32 = 1;
const LOG_NUMBER: u32 = 2;
const PREVIOUS_LOG_NUMBER: u32 = 9;
const NEXT_FILE_NUMBER: u32 = 3;

/// The current manifest.
pub(super) struct Manifest {
    data: PathBuf,
    path: PathBuf,
    number: u64,
    /// The synced bytes that are left to verify.
    left: Range<u64>,
}

impl Manifest {
    pub(super) fn current(data: &Path) -> io::Result<Self> {
        let current = data.join("CURRENT");
        let text = fs::read_to_string(&current).map_err(|error| in_file(&current, error))?;
        let name = text.strip_suffix('\n').unwrap_or_default();
        let number = name.strip_prefix("MANIFEST-").and_then(|it| it.parse::<u64>().ok());
        let number = number.ok_or_else(|| in_file(&current, corrupt("it names no manifest")))?;
        let synced = Synced::of(data).read().filter(|position| position >> 32 == number);
        let left = 0..synced.map_or(0, |position| u64::from(position as u32));
        Ok(Self { data: data.to_owned(), path: data.join(name), number, left })
    }

    /// Syncs the manifest if it has grown, and records the end of its last complete record.
    fn note(&self, synced: &Synced) -> io::Result<()> {
        let file = File::open(&self.path)?;
        let bytes = file.metadata()?.len();
        if bytes <= self.left.end || bytes > u64::from(u32::MAX) {
            return Ok(());
        }
        file.sync_data()?;
        let start = bytes - bytes % BLOCK_BYTES as u64;
        let valid = log_format::valid_bytes(&read(&self.path, start..bytes)?).unwrap_or(0);
        synced.note((self.number << 32) | (start + valid as u64))
    }

    /// Returns a number above those of all files that existed at the last complete edit.
    fn next_file_number(&self) -> io::Result<Option<u64>> {
        let file = File::open(&self.path)?;
        let (mut block, mut edit, mut next) = (Vec::new(), Vec::new(), None);
        while (&file).take(BLOCK_BYTES as u64).read_to_end(&mut block)? > 0 {
            for (fragment, is_last) in log_format::fragments(&block) {
                edit.extend_from_slice(fragment);
                if is_last {
                    next = next.max(next_file_number(&edit));
                    edit.clear();
                }
            }
            block.clear();
        }
        Ok(next)
    }
}

impl FileCheck for Manifest {
    fn path(&self) -> &Path {
        &self.path
    }

    fn step(&mut self) -> io::Result<Option<u64>> {
        let start = self.left.start;
        let end = self.left.end.min(start + STEP_BYTES);
        let blocks = read(&self.path, start..end)?;
        let (Ok(valid) | Err(valid)) = log_format::valid_bytes(&blocks);
        if valid < blocks.len() {
            return Err(corrupt(format!("invalid record at offset {}", start + valid as u64)));
        }
        self.left.start = end;
        Ok((start < end).then_some(end - start))
    }

    fn is_live(&self) -> io::Result<bool> {
        Ok(Self::current(&self.data)?.number == self.number)
    }
}

fn next_file_number(mut edit: &[u8]) -> Option<u64> {
    loop {
        match take::<u32>(&mut edit)? {
            DATABASE_ID | COMPARATOR => _ = take::<&[u8]>(&mut edit)?,
            LOG_NUMBER | PREVIOUS_LOG_NUMBER => _ = take::<u64>(&mut edit)?,
            NEXT_FILE_NUMBER => return take(&mut edit),
            _ => return None,
        }
    }
}

/// Fails if the manifest of a closed database lacks edits that were synced.
pub(super) fn check(dir: &Folder) -> Result<()> {
    let problem = |error| file_check::open_error(dir, "RocksDB can't open its data", error);
    let manifest = Manifest::current(dir.data()).map_err(problem)?;
    let next = manifest.next_file_number();
    file_check::run(vec![Box::new(manifest)]).map_err(problem)?;
    let oldest_log = logs::list(dir.data()).first().and_then(|path| logs::number(path));
    if oldest_log.zip(next.map_err(problem)?).is_some_and(|(log, next)| log >= next) {
        dir.check_gap()?;
    }
    Ok(())
}

/// Records how much of the manifest in `data` is synced.
pub(super) fn note_synced(data: &Path, synced: &Synced) {
    if let Err(error) = Manifest::current(data).and_then(|manifest| manifest.note(synced)) {
        // The older position is still valid.
        tracing::debug!(%error, "failed to record the length of RocksDB's manifest");
    }
}
