//! Deletes the data that a restore replaces. Every step can be repeated after an interruption.
//!
//! A cluster deletes through its ordinary write paths: records get tombstones, and entities get log entries. So a replica that
//! missed the restore catches up as it does after any other writes, and can't bring the old data back.

use std::future::ready;
use std::ops::Bound;

use futures_util::TryStreamExt;
use kvs_consistency::internal::StoredReplies;
use kvs_core::entity::{EntityName, LocalEntities};
use kvs_core::format::stored_key;
use kvs_core::{
    BoxStream, CallOptions, Database, DbaError, Iterate, Key, RowKind, Store, prefix_end,
};

use super::selection::Selection;
use crate::error::{Error, Result};
use crate::internal::{ERASURES, USERS};
use crate::kvs::Kvs;

/// The number of concurrent deletions.
const AT_ONCE: usize = 64;

impl Kvs {
    /// Deletes the selected keys of an embedded store. Its log of erasures stays, and so do the users that it holds for a cluster.
    pub(super) async fn clear_embedded(
        &self,
        store: &Store,
        entities: &LocalEntities,
        selection: &Selection,
    ) -> Result<()> {
        self.clear_replies(selection).await?;
        for directory in self.index_directories(selection).await? {
            self.drop_index_directory(&directory).await?;
        }
        if let Some(prefix) = selection.prefix() {
            return self
                .sync_once(self.delete_selected(prefix, selection, self.keys(prefix)))
                .await;
        }
        let _loading = entities.loading().await;
        // The spared names are in order. They are never deleted, so an interruption can't lose them.
        let (mut from, end) = stored_key::prefix_range(RowKind::Entity, b"");
        for name in [ERASURES, USERS] {
            let spared = stored_key::partition_prefix(RowKind::Entity, name);
            let after = prefix_end(&spared).unwrap_or_else(|| spared.clone());
            store.raw().delete_range((from, Bound::Excluded(spared))).await?;
            from = Bound::Included(after);
        }
        store.raw().delete_range((from, end)).await?;
        for kind in [RowKind::Plain, RowKind::Chunk] {
            store.rows(kind).delete_prefix(b"").await?;
        }
        Ok(())
    }

    /// Deletes the selected keys of a cluster. Its users, scripts and log of erasures stay.
    #[cfg(any(feature = "cluster", feature = "client"))]
    pub(super) async fn clear_cluster(
        &self,
        lock: &super::lock::RestoreLock,
        selection: &Selection,
    ) -> Result<()> {
        self.clear_replies(selection).await?;
        for directory in self.index_directories(selection).await? {
            lock.drop_index(directory).await?;
        }
        if let Some(prefix) = selection.prefix() {
            let records = crate::chunks::without(lock.keys(prefix));
            return self.delete_selected(prefix, selection, records).await;
        }
        // Unlike `keys`, this includes the chunks of files, and reads one bucket at a time.
        let records = lock.keys(b"");
        self.delete_records(records, |key| !crate::internal::is_script(key)).await?;
        Ok(lock.flush().await?)
    }

    /// Deletes the stored replies of a partial restore. This comes first, so that the deletions of the keys keep their command ids.
    #[kvs_macros::boxed]
    async fn clear_replies(&self, selection: &Selection) -> Result<()> {
        let Some(prefix) = selection.prefix() else { return Ok(()) };
        let Some(replies) = StoredReplies::of(self.entities()).await? else { return Ok(()) };
        let (names, replies) = (replies.names(selection.database.qualify(prefix)), &replies);
        let clear = |(_, found): (u32, EntityName)| async move {
            if selection.has_entity(&found.name) {
                replies.clear(&found.name).await
            } else {
                Ok(())
            }
        };
        Ok(names.try_for_each_concurrent(AT_ONCE, clear).await?)
    }

    /// Deletes the entities and records of a partial restore, whose names all start with `prefix`.
    async fn delete_selected(
        &self,
        prefix: &[u8],
        selection: &Selection,
        records: BoxStream<'static, Key>,
    ) -> Result<()> {
        let (kvs, options) = (&self.database(selection.database), &CallOptions::default());
        let selected = kvs.names(prefix).map_err(Error::from).try_filter(|found| {
            ready(selection.has_entity(&selection.database.qualify(&found.name)))
        });
        let remove = |found| kvs.remove_with_contents(found, options);
        selected.try_for_each_concurrent(AT_ONCE, remove).await?;
        if selection.database.is_zero() {
            self.delete_records(records, |key| selection.has_record(key)).await?;
        }
        Ok(())
    }

    async fn delete_records(
        &self,
        keys: BoxStream<'static, Key>,
        is_selected: impl Fn(&Key) -> bool + Send + Sync,
    ) -> Result<(), DbaError> {
        let is_selected = &is_selected;
        let delete = |key: Key| async move {
            if is_selected(&key) { self.records.delete(&key).await } else { Ok(()) }
        };
        keys.try_for_each_concurrent(AT_ONCE, delete).await
    }

    /// Returns the stored names of the selected directories that may hold a search index.
    #[cfg(feature = "search")]
    async fn index_directories(&self, selection: &Selection) -> Result<Vec<Vec<u8>>> {
        let mut directories = Vec::new();
        let has_all = !selection.is_partial();
        for database in Database::all().filter(|it| has_all || *it == selection.database) {
            let mut names = self.database(database).names(kvs_search::Indexes::directory(""));
            while let Some(found) = names.try_next().await? {
                let stored = database.qualify(&found.name);
                if found.kind == kvs_core::file::Files::TYPE && selection.has_entity(&stored) {
                    directories.push(stored);
                }
            }
        }
        Ok(directories)
    }

    #[cfg(not(feature = "search"))]
    async fn index_directories(&self, _: &Selection) -> Result<Vec<Vec<u8>>> {
        Ok(Vec::new())
    }

    /// Deletes an entity, and unsubscribes the search index that it holds. An interrupted restore may have loaded only a part
    /// of it.
    pub(super) async fn drop_index_directory(&self, stored: &[u8]) -> Result<()> {
        let (database, name) = Database::split(stored);
        let kvs = self.database(database);
        let Some(kind) = kvs.type_of(name).await? else { return Ok(()) };
        kvs.remove_with_contents(EntityName { name: name.to_vec(), kind }, &CallOptions::default())
            .await
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::Durability;
    use kvs_core::engine::memory::Memory;
    use kvs_core::env::Env;

    use super::*;
    use crate::archive::RestoreOptions;

    #[tokio::test]
    async fn a_full_embedded_store_keeps_its_users() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("zip");
        Kvs::memory().save(&path, |_| {}).await.unwrap();
        let full = Store::new(Memory::default().limited_to(0), Durability::Os, Env::system());
        Kvs::new(full.admitted()).register::<u8>(crate::internal::USERS).set(&1).await.unwrap();

        let kvs = Kvs::new(full);
        kvs.restore(&path, &RestoreOptions::default().replace(true), |_| {}).await.unwrap();
        assert_eq!(kvs.register::<u8>(crate::internal::USERS).get().await.unwrap(), Some(1));
    }
}
