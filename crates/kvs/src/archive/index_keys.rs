//! Finds the search indexes whose keys a restore overwrites with other data.
//!
//! The index `x` is the key `search/x`, which an application may have used for something else at the time of the backup.
//! Loading over the index would leave its chunks and its subscription to changes behind.

use std::collections::BTreeSet;
use std::path::Path;

use kvs_core::format::stored_key;
use kvs_core::{Database, RowKind, StoredRow};
use kvs_macros::boxed;
use kvs_search::Indexes;

use super::live_rows::LiveRows;
use super::plan::Plan;
use super::read::{ArchiveReader, Visitor};
use crate::error::Result;
use crate::kvs::Kvs;
use crate::search::index_in;

/// The selected keys of an archive that are named like an index.
#[derive(Default)]
pub(super) struct IndexKeys {
    /// Their number. Applications may have too many of them to keep the names.
    count: usize,
    /// The stored names of those that hold an index.
    indexes: BTreeSet<Vec<u8>>,
}

impl IndexKeys {
    /// Notes a row of the entity with this stored name.
    pub(super) fn add(&mut self, stored: &[u8], clustering: &[u8]) {
        if index_in(Database::split(stored).1).is_none() {
            return;
        }
        if clustering.is_empty() {
            self.count += 1;
        } else if clustering == Indexes::manifest_row() {
            self.indexes.insert(stored.to_vec());
        }
    }
}

/// Finds out which of some entities an archive has.
struct Lookup {
    wanted: BTreeSet<Vec<u8>>,
    found: Vec<Vec<u8>>,
    live: LiveRows,
}

impl Visitor for Lookup {
    fn visit(&mut self, row: &StoredRow) -> kvs_core::Result<()> {
        if self.live.accepts(row)?
            && let (RowKind::Entity, key) = stored_key::decode(&row.key)?
        {
            self.found.extend(self.wanted.take(key.partition()));
        }
        Ok(())
    }
}

impl Kvs {
    /// Returns the stored names of the indexes under whose keys the archive `path` has no index, but other data. Reads the archive again if
    /// there may be any.
    #[boxed]
    pub(super) async fn displaced_indexes(&self, path: &Path, plan: &Plan) -> Result<Vec<Vec<u8>>> {
        let IndexKeys { count, indexes } = &plan.index_keys;
        if *count == indexes.len() {
            return Ok(Vec::new());
        }
        let mut wanted = BTreeSet::new();
        for database in &plan.databases {
            for name in self.database(*database).indexes().await? {
                wanted.insert(database.qualify(Indexes::directory(&name).as_bytes()));
            }
        }
        wanted.retain(|stored| plan.selection.has_entity(stored) && !indexes.contains(stored));
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        let live = LiveRows::new(self.env.clock.clone());
        let lookup = Lookup { wanted, found: Vec::new(), live };
        let (_, Lookup { found, .. }) = ArchiveReader::open(path, lookup).await?;
        Ok(found)
    }
}
