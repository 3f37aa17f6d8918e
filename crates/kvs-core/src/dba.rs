//! The storage contract that data types are written against.
//!
//! [`Dba`] is implemented by a store's [`Rows`](crate::store::Rows), by the ring, by remote records, and by the
//! [`Scope`](crate::entity::Scope) through which a command accesses its entity. Storage backends implement the
//! lower-level [`Engine`](crate::engine::Engine) instead. The conformance suite (feature `conformance`) tests this
//! contract:
//!
//! - **Order.** Rows of a partition are ordered by the bytes of their clustering keys.
//! - **Atomicity.** [`write`](Dba::write) applies all of a batch or none of it, and readers never see a part of one.
//!   Within a batch, the last operation on a row wins.
//! - **Visibility.** An acknowledged write is visible to every call that starts afterwards. Each page of a scan is a
//!   snapshot of its partition, and the next page may show a later state.
//! - **Cancellation.** A write whose future is dropped has an *unknown* outcome: it is applied completely or not at
//!   all.
//! - **Durability** is chosen for the whole store: see [`Durability`](crate::store::Durability).

use std::sync::Arc;

use async_trait::async_trait;

use crate::batch::Batch;
use crate::error::{DbaError, Result};
use crate::heads::Heads;
use crate::key::Key;
use crate::limits::BATCH_OPS_MAX;
use crate::lock::Locks;
use crate::notify::Changes;
use crate::options::CallOptions;
use crate::page::{Page, Row};
use crate::page_stream;
use crate::pins::Pins;
use crate::prefetch::Prefetch;
use crate::rank::Ranks;
use crate::scan::Scan;

pub use crate::page::StoredRow;
pub use crate::page_stream::BoxStream;

/// A store of rows, addressed by [`Key`].
///
/// Implement the `_with` methods. The others call them with default options.
///
/// ```
/// use kvs_core::{Batch, Dba, Key, RowKind, Scan, Store};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = Store::memory().rows(RowKind::Plain);
/// rows.put(&Key::from("greeting"), b"hello".to_vec()).await?;
/// assert_eq!(rows.get(&Key::from("greeting")).await?, Some(b"hello".to_vec()));
/// if let Some(found) = rows.try_get(b"nobody", b"") {
///     assert_eq!(found?, None);
/// }
///
/// rows.write(b"user/42", Batch::new().put("email", "a@b.c").put("name", "Ada")).await?;
/// let page = rows.scan(b"user/42", &Scan::all()).await?;
/// assert_eq!(page.len(), 2);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
#[async_trait]
pub trait Dba: Send + Sync + 'static {
    /// Returns the value of a row, or `None` if it doesn't exist.
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>>;

    /// Sets a row to a value of at most 16 MiB.
    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()>;

    /// Deletes a row. Deleting a missing row is not an error.
    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()>;

    /// Atomically applies a batch to a partition.
    async fn write_with(&self, partition: &[u8], batch: Batch, options: &CallOptions)
    -> Result<()>;

    /// Attempts a [`write`](Self::write) without waiting. Returns `None`, having written nothing, if the write would
    /// wait or would be refused. Call `write` then, which reports the reason.
    ///
    /// ```
    /// use kvs_core::{Batch, Dba, RowKind, Store};
    ///
    /// let rows = Store::memory().rows(RowKind::Plain);
    /// assert!(matches!(rows.try_write(b"cup", &Batch::new().put("final", "2:1")), Some(Ok(()))));
    /// ```
    fn try_write(&self, _partition: &[u8], _batch: &Batch) -> Option<Result<()>> {
        None
    }

    // The next four methods save a command on rows in memory its futures and copies. `entity::Rows` calls them. The
    // first three don't default to the wrapped store's, so that a wrapper sees every read and write.

    /// Attempts a [`get`](Self::get) without waiting. Returns `None` if the read would wait.
    /// The caller then falls back to `get`, so a store need not implement this. See [`Dba`] for an example.
    fn try_get(&self, _partition: &[u8], _clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        None
    }

    /// Like [`try_get`](Self::try_get), for a row that isn't worth caching. It must not be a header.
    fn try_get_once(&self, partition: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        self.try_get(partition, clustering)
    }

    /// Like [`write`](Self::write), for a store that buffers its writes in memory. Takes the operations out of `batch`.
    /// Any other store returns `None`. Pass `batch` to `write` then.
    #[doc(hidden)]
    fn try_buffer(&self, _partition: &[u8], _batch: &mut Batch) -> Option<Result<()>> {
        None
    }

    /// Returns the name of the store's only partition, if it is limited to one.
    #[doc(hidden)]
    fn only_partition(&self) -> Option<&Arc<[u8]>> {
        self.wrapped()?.only_partition()
    }

    /// Atomically applies batches to several partitions. Only stores that hold all partitions locally support this.
    async fn write_all_with(&self, _: Vec<(Arc<[u8]>, Batch)>, _: &CallOptions) -> Result<()> {
        let operation = "writing to several partitions at once";
        Err(DbaError::Unsupported { operation, on: "in this store" })
    }

    /// Returns one page of a partition's rows. A page ends at the scan's limit or after 4 MiB. A page with a resume
    /// token has at least one row.
    async fn scan_with(&self, partition: &[u8], scan: &Scan, options: &CallOptions)
    -> Result<Page>;

    /// Returns the store that this one wraps, if it passes keys and values through unchanged.
    ///
    /// Implement this in a wrapper that adds logging, metrics or fault injection. Data types then use the locks, caches
    /// and notifications of the wrapped store.
    fn wrapped(&self) -> Option<&dyn Dba> {
        None
    }

    /// Returns whether other processes can write to the same rows concurrently, as on a ring.
    ///
    /// A read-modify-write on such a store can lose updates, so data types refuse to write to it directly.
    ///
    /// ```
    /// use kvs_core::{Dba, RowKind, Store};
    ///
    /// assert!(!Store::memory().rows(RowKind::Plain).is_shared());
    /// ```
    fn is_shared(&self) -> bool {
        self.wrapped().is_some_and(Dba::is_shared)
    }

    /// Returns whether other nodes are waiting for this process, so that a long command must yield.
    #[doc(hidden)]
    fn has_peers(&self) -> bool {
        self.wrapped().is_some_and(Dba::has_peers)
    }

    /// Returns which entities are cold, if the rows are in a local store. See [`Prefetch`] for an example.
    fn prefetch(&self) -> Option<&Prefetch> {
        self.wrapped()?.prefetch()
    }

    /// Returns the snapshots that readers have pinned, if the rows are in a local store. Data types use them through
    /// [`Rows::snapshot`](crate::entity::Rows::snapshot), which has an example.
    fn pins(&self) -> Option<&Arc<Pins>> {
        self.wrapped()?.pins()
    }

    /// Returns the current Unix time in milliseconds if this store returns entity rows without checking their TTL, as a
    /// bare [`Store`](crate::Store) does. Data types check the TTL against this time.
    #[doc(hidden)]
    fn unchecked_ttl_now_ms(&self) -> Option<u64> {
        self.wrapped()?.unchecked_ttl_now_ms()
    }

    // Data types call the next four methods through `entity::hooks`. A wrapper gets them by implementing `wrapped`.

    /// Returns the per-partition locks that serialize read-modify-write. Call `entity::lock` instead.
    #[doc(hidden)]
    fn locks(&self) -> Option<&Arc<Locks>> {
        self.wrapped()?.locks()
    }

    /// Returns the cached row counts for rank queries. Call `entity::ranks` instead.
    #[doc(hidden)]
    fn ranks(&self) -> Option<&dyn Ranks> {
        self.wrapped()?.ranks()
    }

    /// Returns the change notifications. Call `entity::changes` instead.
    #[doc(hidden)]
    fn changes(&self) -> Option<&Arc<Changes>> {
        self.wrapped()?.changes()
    }

    /// Returns up to `limit` head rows, in order, of the partitions that start with `prefix` and sort after `after`.
    /// Costs one seek per partition. Call `Catalog::names` instead.
    #[doc(hidden)]
    async fn heads(&self, prefix: &[u8], after: &[u8], limit: usize) -> Result<Heads> {
        match self.wrapped() {
            Some(wrapped) => wrapped.heads(prefix, after, limit).await,
            None => Err(DbaError::Unsupported { operation: "listing names", on: "on this store" }),
        }
    }

    /// Calls [`get_with`](Self::get_with) with default options.
    async fn get(&self, key: &Key) -> Result<Option<Vec<u8>>> {
        self.get_with(key, &CallOptions::default()).await
    }

    /// Calls [`put_with`](Self::put_with) with default options.
    async fn put(&self, key: &Key, value: Vec<u8>) -> Result<()> {
        self.put_with(key, value, &CallOptions::default()).await
    }

    /// Calls [`delete_with`](Self::delete_with) with default options.
    async fn delete(&self, key: &Key) -> Result<()> {
        self.delete_with(key, &CallOptions::default()).await
    }

    /// Calls [`write_with`](Self::write_with) with default options.
    async fn write(&self, partition: &[u8], batch: Batch) -> Result<()> {
        self.write_with(partition, batch, &CallOptions::default()).await
    }

    /// Calls [`scan_with`](Self::scan_with) with default options.
    async fn scan(&self, partition: &[u8], scan: &Scan) -> Result<Page> {
        self.scan_with(partition, scan, &CallOptions::default()).await
    }

    /// Returns all rows of a scan as a lazy stream that holds one page at a time. For a stream that owns its store, see
    /// [`stream::rows`](crate::stream::rows).
    fn stream(&self, partition: &[u8], scan: Scan) -> BoxStream<'_, Row> {
        let partition: Arc<[u8]> = partition.into();
        page_stream::lazy_pages(scan, move |scan| {
            let partition = partition.clone();
            Box::pin(async move {
                let page = self.scan(&partition, &scan).await?;
                Ok(page_stream::rows_of(page, scan))
            })
        })
    }
}

/// Reads a row. Only a read that has to wait builds a key and boxes a future.
pub(crate) async fn get_row(
    dba: &dyn Dba,
    partition: &[u8],
    clustering: &[u8],
    options: &CallOptions,
) -> Result<Option<Vec<u8>>> {
    if let Some(found) = dba.try_get(partition, clustering) {
        return found;
    }
    dba.get_with(&Key::new(partition, clustering), options).await
}

/// Writes a batch. A store that buffers it boxes no future.
pub(crate) async fn write_rows(
    dba: &dyn Dba,
    partition: &[u8],
    mut batch: Batch,
    options: &CallOptions,
) -> Result<()> {
    if let Some(buffered) = dba.try_buffer(partition, &mut batch) {
        return buffered;
    }
    dba.write_with(partition, batch, options).await
}

/// Backup and restore of all rows of a store.
#[async_trait]
pub trait Snapshot: Send + Sync + 'static {
    /// Streams a point-in-time snapshot of the rows of every kind, in pages in key order.
    ///
    /// Writes continue concurrently, and only a few pages are held in memory.
    fn save(&self) -> BoxStream<'static, Vec<StoredRow>>;

    /// Loads pages from [`save`](Self::save) over the existing data, and returns the number of rows loaded. A plain row
    /// replaces the row with the same key, and an entity replaces the whole entity with the same name. After a
    /// [`Halfway`](DbaError::Halfway) error only some pages are loaded, and loading again completes the restore.
    async fn load(&self, pages: BoxStream<'static, Vec<StoredRow>>) -> Result<u64>;
}

/// Reclaims disk space from deleted and overwritten data.
#[async_trait]
pub trait Compact: Send + Sync + 'static {
    /// Compacts the store. May take minutes, while reads and writes continue. Dropping the future stops it after the
    /// current step and keeps the progress.
    async fn compact(&self) -> Result<()>;
}

/// Iteration and deletion across partitions.
#[async_trait]
pub trait Iterate: Send + Sync + 'static {
    /// Streams all keys whose partition starts with `prefix`, in order. An empty prefix matches all keys.
    fn keys(&self, prefix: &[u8]) -> BoxStream<'static, Key>;

    /// Deletes all rows whose partition starts with `prefix`, one page at a time, and returns their number. Not atomic:
    /// after a [`Halfway`](DbaError::Halfway) error only some are deleted, and the same call deletes the rest.
    async fn delete_prefix(&self, prefix: &[u8]) -> Result<u64>;
}

/// Deletes the rows with these `keys`, batched by partition, and returns their number. Not atomic: after a
/// [`Halfway`](DbaError::Halfway) error only some are deleted.
///
/// ```
/// use kvs_core::{Dba, Iterate, Key, RowKind, Store, delete_all};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = Store::memory().rows(RowKind::Plain);
/// rows.put(&Key::from("match/7"), b"1:0".to_vec()).await?;
/// assert_eq!(delete_all(&rows, rows.keys(b"match/")).await?, 1);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub async fn delete_all(dba: &dyn Dba, mut keys: BoxStream<'_, Key>) -> Result<u64> {
    let mut deleted = 0;
    let mut next = page_stream::next(&mut keys).await.transpose()?;
    while let Some(first) = next.take() {
        let partition = first.partition().to_vec();
        let (mut batch, mut count) = (Batch::new().delete(first.clustering()), 1);
        let done = async {
            while let Some(key) = page_stream::next(&mut keys).await.transpose()? {
                if key.partition() != partition || count == BATCH_OPS_MAX {
                    next = Some(key);
                    break;
                }
                (batch, count) = (batch.delete(key.clustering()), count + 1);
            }
            dba.write(&partition, batch).await
        };
        let done: Result<()> = done.await;
        done.map_err(|error| if deleted == 0 { error } else { error.halfway("delete_prefix") })?;
        deleted += count as u64;
    }
    Ok(deleted)
}

/// A readiness check.
#[async_trait]
pub trait Ready: Send + Sync + 'static {
    /// Returns `Ok` if the store serves reads and writes, and otherwise the error that they would get.
    async fn ready(&self) -> Result<()>;
}
