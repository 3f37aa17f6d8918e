//! The `UNFLUSHED` file, which counts the synced rows that only the journals have.
//!
//! fjall doesn't record which journals it needs. An older one that is missing looks as if it had been flushed, and one that is
//! all zeros looks new. But as long as a keyspace keeps its version, nothing was flushed, and the journals must still have the
//! rows that its memtables had.
//!
//! ```text
//! 0x01 │ for each row kind: version: 8, first unflushed sequence number: 8, rows: 8 │ XXH3 of all before: 8
//! ```
//!
//! The file is not synced. An older one is still true, and an invalid one is ignored.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use fjall::{AbstractTree, Keyspace};
use xxhash_rust::xxh3::xxh3_64;

use super::files;

const NAME: &str = "UNFLUSHED";
const VERSION: u8 = 1;

/// The rows of each keyspace, beginning with keyspace 1.
#[derive(Default)]
pub(super) struct Unflushed(Vec<Rows>);

struct Rows {
    version: u64,
    first: u64,
    count: u64,
}

impl Unflushed {
    /// Counts the rows in the memtables. [Save](Self::save) the result after the next sync.
    pub(super) fn of<'a>(keyspaces: impl Iterator<Item = &'a Keyspace>) -> Self {
        let rows = keyspaces.map(|keyspace| {
            let (tree, version) = (&keyspace.tree, keyspace.tree.current_version());
            // If a flush or a compaction falsifies these numbers, the version on disk has changed too.
            let flushed: u64 = version.iter_tables().map(|table| table.metadata.item_count).sum();
            Rows {
                version: version.id(),
                first: tree.get_highest_persisted_seqno().map_or(0, |last| last + 1),
                count: (tree.approximate_len() as u64).saturating_sub(flushed),
            }
        });
        Self(rows.collect())
    }

    pub(super) fn save(&self, data: &Path) {
        let file = File::options().create(true).truncate(false).write(true).open(data.join(NAME));
        if let Err(error) = file.and_then(|file| file.write_all_at(&self.encode(), 0)) {
            tracing::debug!(%error, "failed to record the number of unflushed rows");
        }
    }

    /// Returns the rows that the journals of a closed database must have.
    pub(super) fn expected(data: &Path) -> io::Result<Self> {
        let saved = fs::read(data.join(NAME)).ok().and_then(|bytes| Self::decode(&bytes));
        let mut expected = saved.unwrap_or_default();
        for (keyspace, rows) in (1..).zip(&mut expected.0) {
            if files::current(&files::keyspace(data, keyspace))?.number != rows.version {
                rows.count = 0;
            }
        }
        Ok(expected)
    }

    /// Checks off a row that a journal has in the batch `number`.
    pub(super) fn found(&mut self, keyspace: u64, number: u64) {
        let rows = self.0.get_mut(keyspace.wrapping_sub(1) as usize);
        if let Some(rows) = rows.filter(|rows| number >= rows.first) {
            rows.count = rows.count.saturating_sub(1);
        }
    }

    pub(super) fn are_all_found(&self) -> bool {
        self.0.iter().all(|rows| rows.count == 0)
    }

    fn encode(&self) -> Vec<u8> {
        let fields = self.0.iter().flat_map(|rows| [rows.version, rows.first, rows.count]);
        let mut bytes = vec![VERSION];
        bytes.extend(fields.flat_map(u64::to_be_bytes));
        bytes.extend(xxh3_64(&bytes).to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (fields, _) = bytes.get(1..)?.as_chunks::<8>();
        let rows = fields.as_chunks::<3>().0.iter().map(|fields| {
            let [version, first, count] = fields.map(u64::from_be_bytes);
            Rows { version, first, count }
        });
        Some(Self(rows.collect())).filter(|decoded| decoded.encode() == bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_pinned() {
        let fields = b"\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\x01\x03\0\0\0\0\0\0\0\x04";
        let bytes = [&fields[..], &xxh3_64(fields).to_be_bytes()].concat();
        let decoded = Unflushed::decode(&bytes).unwrap();
        assert!(matches!(decoded.0[..], [Rows { version: 2, first: 0x103, count: 4 }]));
        assert!(Unflushed::decode(fields).is_none());
    }
}
