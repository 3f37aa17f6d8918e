//! The services that a store offers to data types: entity locks, rank counts and change notifications.
//!
//! Data types call these functions, instead of the hidden [`Dba`] methods behind them.

use std::sync::Arc;

use super::Changes;
use crate::dba::Dba;
use crate::error::{DbaError, Result};
use crate::lock::Held;
use crate::options::CallOptions;
use crate::rank::Ranks;

/// Locks the entity `name` for a read-modify-write. Hold the guard until the write is done.
///
/// Returns `None` if the store has no locks because it has a single writer, as a [`Scope`](super::Scope) does.
///
/// # Errors
/// [`DbaError::Unsupported`] if the store [is shared](Dba::is_shared) with writers that no lock can exclude, and
/// [`DbaError::Deadline`] if the deadline in `options` passes first.
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::{CallOptions, Dba, Key, RowKind, Store, entity};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let (rows, key) = (Store::memory().rows(RowKind::Entity), Key::new("visits", [0x10]));
/// let _guard = entity::lock(&rows, &Arc::from(key.partition()), &CallOptions::default()).await?;
/// let count = rows.get(&key).await?.map_or(0, |bytes| bytes[0]);
/// rows.put(&key, vec![count + 1]).await?;
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub async fn lock(dba: &dyn Dba, name: &Arc<[u8]>, options: &CallOptions) -> Result<Option<Held>> {
    match dba.locks() {
        Some(locks) => locks.lock_with(name, options).await.map(Some),
        None if dba.is_shared() => Err(DbaError::Unsupported {
            operation: "writing to a feed, sorted set, leaderboard or table",
            on: "on the records of a ring, where concurrent writers would overwrite each other; nothing was \
                 changed; use `Kvs::feed`, `Kvs::sorted`, `Kvs::leaderboard` or `Kvs::table`, or, if this \
                 process is the only writer, `LocalEntities::new(ring).rows()`",
        }),
        None => Ok(None),
    }
}

/// Returns the store's cached row counts, which answer rank queries without a scan.
///
/// Returns `None` if the store has none because it does not see every write. Use [`Scanned`](super::Scanned) then.
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::entity::{self, LocalEntities};
/// use kvs_core::{EntityStore, RowKind, Store};
///
/// let rows = Arc::new(Store::memory().rows(RowKind::Entity));
/// assert!(entity::ranks(&*rows).is_none());
/// assert!(entity::ranks(&*LocalEntities::new(rows).rows()).is_some());
/// ```
pub fn ranks(dba: &dyn Dba) -> Option<&dyn Ranks> {
    dba.ranks()
}

/// Returns the store's change notifications, or `None` if the store does not see every write.
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::entity::{self, LocalEntities};
/// use kvs_core::{EntityStore, RowKind, Store};
///
/// let entities = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// assert!(entity::changes(&*entities.rows()).is_some());
/// ```
pub fn changes(dba: &dyn Dba) -> Option<&Arc<Changes>> {
    dba.changes()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use async_trait::async_trait;

    use super::*;
    use crate::batch::Batch;
    use crate::entity::{EntityStore, LocalEntities, Place};
    use crate::format::stored_key::RowKind;
    use crate::key::Key;
    use crate::page::Page;
    use crate::scan::Scan;
    use crate::store::Store;

    /// A wrapper that forwards the required methods, and optionally claims to be shared.
    struct Wrapper {
        rows: Arc<dyn Dba>,
        is_shared: bool,
    }

    #[async_trait]
    impl Dba for Wrapper {
        async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
            self.rows.get_with(key, options).await
        }

        async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
            self.rows.put_with(key, value, options).await
        }

        async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
            self.rows.delete_with(key, options).await
        }

        async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
            self.rows.write_with(name, batch, options).await
        }

        async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
            self.rows.scan_with(name, scan, options).await
        }

        fn wrapped(&self) -> Option<&dyn Dba> {
            (!self.is_shared).then_some(&*self.rows)
        }

        fn is_shared(&self) -> bool {
            self.is_shared
        }
    }

    fn memory() -> Arc<dyn Dba> {
        Arc::new(Store::memory().rows(RowKind::Entity))
    }

    #[tokio::test]
    async fn a_wrapper_has_the_services_of_the_wrapped_store() {
        let rows = LocalEntities::new(memory()).rows();
        let wrapper = Wrapper { rows: rows.clone(), is_shared: false };
        assert!(ranks(&wrapper).is_some() && changes(&wrapper).is_some());

        let (name, options) = (Arc::from(*b"cup"), CallOptions::default().deadline(Duration::ZERO));
        let guard = lock(&*rows, &name, &options).await.unwrap();
        assert!(matches!(lock(&wrapper, &name, &options).await, Err(DbaError::Deadline { .. })));
        drop(guard);

        let entities: &dyn EntityStore = &LocalEntities::new(Arc::new(wrapper));
        assert!(
            entities
                .catalog()
                .names(b"", &Place::default(), 1, &CallOptions::default())
                .await
                .is_ok()
        );
    }

    #[tokio::test]
    async fn a_shared_store_is_refused_unless_local_entities_lock_it() {
        let shared = Arc::new(Wrapper { rows: memory(), is_shared: true });
        let (name, options) = (Arc::from(*b"cup"), CallOptions::default());
        let refused = lock(&*shared, &name, &options).await;
        assert!(matches!(refused, Err(DbaError::Unsupported { .. })));
        let rows = LocalEntities::new(shared).rows();
        assert!(lock(&*rows, &name, &options).await.unwrap().is_some());
    }
}
