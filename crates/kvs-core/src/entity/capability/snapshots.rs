//! Reads that take no lock.

use std::any::Any;
use std::sync::Arc;

use async_trait::async_trait;

use crate::dba::Dba;
use crate::entity::turn::Turn;
use crate::entity::view::View;
use crate::error::Result;
use crate::options::CallOptions;

/// Serves queries from a replica, without the entity's lock. Without it, queries run as commands, and a pinned snapshot
/// shows the current rows.
#[async_trait]
pub trait Snapshots: Send + Sync {
    /// Returns a snapshot of the entity `name`, for a query whose `options` allow session or eventual
    /// [`Consistency`](crate::Consistency). Returns `None` if this store has no suitable replica and won't have one
    /// shortly, in which case the query must run as a command.
    async fn view(&self, name: &[u8], options: &CallOptions) -> Result<Option<View>>;

    /// Like [`view`](Self::view), for a query that needs only the [`header`](crate::entity::header) of the entity `name`.
    /// `Some(None)` means that the entity doesn't exist, and `None` that the query needs a view or a command. A linearizable
    /// query of an [expired](crate::entity::Validity::Expired) entity needs a command.
    async fn header(&self, name: &[u8], options: &CallOptions) -> Result<Option<Option<Vec<u8>>>>;

    /// Starts a linearizable query without the entity's lock, or returns `None` unless this store is the owner. Any
    /// [`view`](Self::view) that begins later has all acknowledged writes, provided that submitting the turn without writes succeeds.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{CallOptions, EntityStore, RowKind, Store, entity::LocalEntities};
    /// let store: &dyn EntityStore = &LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// assert!(store.snapshots().begin_query(&Arc::from(*b"cup"), &CallOptions::default()).is_none());
    /// ```
    fn begin_query(&self, _name: &Arc<[u8]>, _options: &CallOptions) -> Option<Turn> {
        None
    }

    /// Pins a snapshot of the entity `name` for a reader that makes many calls while commands continue, and returns its
    /// id for [`pinned`](Self::pinned). The snapshot includes every acknowledged write.
    ///
    /// It is released after a minute without reads, or when the overwritten rows exceed their memory limit.
    async fn pin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<u64>;

    /// Returns the rows of a pinned snapshot. Reading them fails once it is released.
    fn pinned(&self, id: u64) -> Arc<dyn Dba>;

    /// Returns a guard for a reader in this process, if the store supports that. The pinned snapshot then doesn't expire while
    /// it is idle, and is released when the guard is dropped.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{CallOptions, EntityStore, RowKind, Scan, Store, entity::LocalEntities};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let store: &dyn EntityStore = &LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// let id = store.snapshots().pin(Arc::from(*b"cup"), &CallOptions::default()).await?;
    /// drop(store.snapshots().retain(id));
    /// assert!(store.snapshots().pinned(id).scan(b"cup", &Scan::all()).await.is_err());
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    fn retain(&self, _id: u64) -> Option<Arc<dyn Any + Send + Sync>> {
        None
    }
}
