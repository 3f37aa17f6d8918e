//! Tracks the chunks that would leak when a whole directory is replaced.
//!
//! Only a directory's rows reference its chunks. Code that replaces those rows, such as an archive load, must add
//! garbage markers for the runs that the new rows don't reference. The next [cleanup](super::Files::cleanup) removes
//! them.

use std::collections::BTreeSet;

use super::rows::{FileId, Garbage, garbage_key, run_of};
use crate::codec::Value;
use crate::error::Result;
use crate::page::RowRef;

/// The runs that are referenced only by a directory that is being replaced.
#[derive(Debug, Default)]
pub struct Orphans(BTreeSet<FileId>);

impl Orphans {
    /// Records a row of the old directory.
    pub fn lose(&mut self, row: RowRef<'_>) {
        // If the row can't be decoded, its chunks are left alone.
        self.0.extend(run_of(row).ok().flatten());
    }

    /// Records a row of the new directory.
    pub fn adopt(&mut self, row: RowRef<'_>) {
        match run_of(row) {
            Ok(Some(run)) => drop(self.0.remove(&run)),
            Ok(None) => {}
            // An undecodable row may reference any run, so keep them all.
            Err(_) => self.0.clear(),
        }
    }

    /// Returns whether there are no orphaned runs.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the next garbage marker to write, as clustering key and value.
    pub fn next_note(&mut self) -> Result<Option<(Vec<u8>, Vec<u8>)>> {
        let Some(run) = self.0.pop_first() else { return Ok(None) };
        Ok(Some((garbage_key(run), Garbage::Abandoned.to_bytes()?)))
    }
}
