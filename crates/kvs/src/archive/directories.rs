//! Saves a directory with its file chunks, from a cluster that accepts writes and has no snapshots.
//!
//! Replacing or deleting a file deletes its chunks, so they are read right after the directory. If a chunk is already
//! gone, the directory is read again, followed by any new chunks.

use std::collections::BTreeSet;

use futures_util::TryStreamExt;
use futures_util::future::try_join_all;
use kvs_core::file::{Orphans, chunk_keys};
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{
    BoxStream, Dba, DbaError, Key, Outcome, Result, RowKind, RowRef, StoredRow, stream,
};

use super::cluster::stored_entity;
use super::plan::Row;
use crate::chunks::Chunks;
use crate::kvs::Kvs;

/// The number of chunks that are read concurrently.
const CHUNKS_AT_ONCE: usize = 8;
/// The maximum number of reads of a directory before the backup fails.
const READS_MAX: usize = 100;

/// Streams the chunks of the directory `name`, and then its rows. The rows are held in memory.
pub(super) fn with_chunks(kvs: Kvs, name: Vec<u8>) -> BoxStream<'static, Vec<StoredRow>> {
    let directory = Directory {
        kvs,
        name,
        rows: Vec::new(),
        is_outdated: true,
        reads: 0,
        unread: Vec::new(),
        seen: BTreeSet::new(),
        orphans: Orphans::default(),
    };
    stream::pages(directory, |mut directory: Directory| {
        Box::pin(async move {
            while directory.unread.is_empty() && directory.is_outdated {
                directory.read_rows().await?;
            }
            if directory.unread.is_empty() {
                return Ok((vec![directory.finish()?], None));
            }
            let chunks = directory.read_chunks().await?;
            Ok((vec![chunks], Some(directory)))
        })
    })
}

struct Directory {
    kvs: Kvs,
    name: Vec<u8>,
    rows: Vec<Row>,
    /// Whether a chunk that `rows` refer to was missing.
    is_outdated: bool,
    reads: usize,
    /// The chunks left to read.
    unread: Vec<Key>,
    /// All chunks referred to so far. A missing chunk that is still referred to afterwards was lost before the backup.
    seen: BTreeSet<Key>,
    /// Chunks that only earlier reads of the directory referred to. They may be in the archive.
    orphans: Orphans,
}

impl Directory {
    async fn read_rows(&mut self) -> Result<()> {
        if self.reads == READS_MAX {
            let name = self.name.escape_ascii();
            return Err(DbaError::Ring {
                operation: "save",
                reason: format!(
                    "the files of {name} change faster than they can be read; save without `--online`"
                ),
                outcome: Outcome::NotApplied,
                is_retryable: true,
            });
        }
        self.rows.iter().for_each(|row| self.orphans.lose(borrowed(row)));
        self.rows = self.kvs.entities().rows_of(self.name.clone()).try_concat().await?;
        (self.reads, self.is_outdated) = (self.reads + 1, false);
        if self.rows.first().is_some_and(|(_, header)| super::orphans::is_directory(header)) {
            self.unread = chunk_keys(self.rows.iter().map(borrowed))?;
            self.unread.retain(|key| self.seen.insert(key.clone()));
        } else {
            self.orphans = Orphans::default();
        }
        Ok(())
    }

    async fn read_chunks(&mut self) -> Result<Vec<StoredRow>> {
        let keys = self.unread.split_off(self.unread.len().saturating_sub(CHUNKS_AT_ONCE));
        let chunks = Chunks(self.kvs.records());
        let found = try_join_all(keys.iter().map(|key| chunks.get(key))).await?;
        self.is_outdated |= found.contains(&None);
        let rows = keys.iter().zip(found).filter_map(|(key, chunk)| {
            let key = stored_key::encode(RowKind::Chunk, key.partition(), key.clustering());
            Some(StoredRow { key, value: Envelope::new(&chunk?).encode() })
        });
        Ok(rows.collect())
    }

    /// Returns the directory's rows, plus garbage markers so that a cleanup deletes the orphaned chunks.
    fn finish(mut self) -> Result<Vec<StoredRow>> {
        self.rows.iter().for_each(|row| self.orphans.adopt(borrowed(row)));
        while let Some(note) = self.orphans.next_note()? {
            self.rows.push(note);
        }
        self.rows.sort();
        Ok(self.rows.into_iter().map(|row| stored_entity(&self.name, row)).collect())
    }
}

fn borrowed((clustering, value): &Row) -> RowRef<'_> {
    RowRef { clustering, value }
}
