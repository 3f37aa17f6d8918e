//! Listing entities, for applications and for garbage collection.

use std::any::Any;

use async_trait::async_trait;

use crate::database::Database;
use crate::entity::names::{KeyCount, Names, Place, Survey};
use crate::error::Result;
use crate::options::CallOptions;

/// Lists and counts entities. Without it, both fail as unsupported, and garbage collection finds nothing.
#[async_trait]
pub trait Catalog: Send + Sync {
    /// Lists up to `limit` entity names that start with `prefix`, in order, from `cursor` and within its part of the
    /// store. An entity that exists throughout the listing appears on one of the pages.
    async fn names(
        &self,
        prefix: &[u8],
        cursor: &Place,
        limit: usize,
        options: &CallOptions,
    ) -> Result<Names>;

    /// Like [`names`](Self::names), but also lists deleted and expired entities that have left rows, with an empty type. Those don't
    /// count toward `limit`. The default lists none of them.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::entity::{LocalEntities, Place, capability::Catalog};
    /// # use kvs_core::{CallOptions, Dba, Key, RowKind, Store};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    /// rows.put(&Key::new("deleted", "row"), vec![1]).await?;
    /// let store = LocalEntities::new(rows);
    /// let page = store.partitions(b"", &Place::default(), 10, &CallOptions::default()).await?;
    /// assert_eq!(page.names[0].name, b"deleted");
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    async fn partitions(
        &self,
        prefix: &[u8],
        cursor: &Place,
        limit: usize,
        options: &CallOptions,
    ) -> Result<Names> {
        self.names(prefix, cursor, limit, options).await
    }

    /// Counts the entities of one database on a page of [`names`](Self::names).
    async fn count(
        &self,
        database: Database,
        cursor: &Place,
        limit: usize,
        options: &CallOptions,
    ) -> Result<KeyCount>;

    /// Lists up to `limit` live entities from `cursor`, in the parts whose commands this store runs locally, and the
    /// deleted or expired ones among them. Those may have left rows, and may have been recreated.
    async fn survey(&self, cursor: &Place, limit: usize) -> Result<Survey>;

    /// Waits until no restore is writing directly to the rows, and returns a guard that keeps one from starting.
    async fn block_restores(&self) -> Box<dyn Any + Send> {
        Box::new(())
    }
}
