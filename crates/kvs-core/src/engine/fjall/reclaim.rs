//! Exposes fjall's SSTables to the compactions that reclaim disk space.

use fjall::AbstractTree;

use super::Fjall;
use super::database::write_error;
use crate::engine::reclaim::{Candidate, KeyRange, Lsm, Table};
use crate::engine::{EngineResult, Wait};
use crate::format::stored_key::RowKind;

impl Lsm for Fjall {
    const COMPACTS_RANGES: bool = false;

    fn tables(&self, kind: RowKind) -> EngineResult<Vec<Table>> {
        self.with(Wait::Allowed, |database| {
            let version = database.keyspace(&[kind as u8])?.tree.current_version();
            // A table may begin with the tombstone that `compact_keyspace` writes.
            let within_kind = |key: &[u8]| key.max(&[kind as u8]).to_vec();
            let tables = version.iter_tables().map(|table| {
                let (metadata, keys) = (&table.metadata, &table.metadata.key_range);
                Table {
                    id: metadata.id,
                    keys: KeyRange {
                        first: within_kind(keys.min()),
                        last: within_kind(keys.max()),
                    },
                    bytes: metadata.file_size,
                    rows: metadata.item_count,
                    tombstones: metadata.tombstone_count,
                }
            });
            Ok(tables.collect())
        })
    }

    fn unflushed_tombstones(&self, kind: RowKind) -> EngineResult<u64> {
        self.with(Wait::Allowed, |database| Ok(database.deletes(kind)))
    }

    fn unflushed_bytes(&self, kind: RowKind) -> EngineResult<u64> {
        self.with(Wait::Allowed, |database| {
            Ok(database.keyspace(&[kind as u8])?.tree.active_memtable().size())
        })
    }

    fn compact_tables(
        &self,
        kind: RowKind,
        candidate: &Candidate,
        _proceed: &dyn Fn() -> bool,
    ) -> EngineResult<()> {
        self.check_space(candidate.bytes - candidate.garbage_bytes())?;
        self.with(Wait::Allowed, |database| {
            database.compact_keyspace(kind).inspect_err(|_| self.load.count_failure())
        })
    }

    fn flush_all(&self) -> EngineResult<()> {
        self.check_space(self.tuning.write_buffer_bytes)?;
        self.with(Wait::Allowed, |database| {
            database.flush().map_err(write_error)?;
            self.load.measure(database);
            Ok(())
        })
    }
}
