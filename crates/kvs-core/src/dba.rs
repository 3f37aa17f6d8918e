//! The contract of a store.
//!
//! Every backend implements [`Dba`], and so do the ring and the view that a command has of its entity.
//! Feeds, sorted sets and files need nothing else. The conformance suite (feature `conformance`) tests
//! this contract:
//!
//! - **Order.** Rows of a partition are ordered by the bytes of their clustering keys.
//! - **Atomicity.** [`write`](Dba::write) applies all of a batch or nothing; within a batch a later
//!   operation on a row wins. A reader sees all of the batch, or nothing of it.
//! - **Visibility.** What was acknowledged is seen by every call that begins afterwards. A page of a
//!   scan shows one state of its partition; the next page may show a later one.
//! - **Cancellation.** A write whose future is dropped has the outcome *unknown*: it happens whole,
//!   or not at all.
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
use crate::rank::Ranks;
use crate::scan::Scan;

pub use crate::page::StoredRow;
pub use crate::page_stream::BoxStream;

/// A store of rows, addressed by [`Key`].
///
/// Methods without options are for the defaults; implementors write those with options.
///
/// ```
/// use kvs_core::{Batch, Dba, Key, RowKind, Scan, Store};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = Store::memory().rows(RowKind::Plain);
/// rows.put(&Key::from("greeting"), b"hello".to_vec()).await?;
/// assert_eq!(rows.get(&Key::from("greeting")).await?, Some(b"hello".to_vec()));
///
/// rows.write(b"user/42", Batch::new().put("email", "a@b.c").put("name", "Ada")).await?;
/// let page = rows.scan(b"user/42", &Scan::all()).await?;
/// assert_eq!(page.len(), 2);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
#[async_trait]
pub trait Dba: Send + Sync + 'static {
    /// The value of a row; `None` if there is none.
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>>;

    /// Sets a row to a value of at most 16 MiB.
    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()>;

    /// Removes a row. Removing what isn't there is no error.
    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()>;

    /// Applies a batch to a partition, atomically.
    async fn write_with(&self, partition: &[u8], batch: Batch, options: &CallOptions)
    -> Result<()>;

    /// [`write`](Self::write) without waiting. `None`, and nothing was written, if it takes more than that; or if the batch
    /// is refused, for which `write` tells the reason.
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

    /// Applies batches to several partitions, all of them or none. Only stores that have all partitions in one
    /// place can do this.
    async fn write_all_with(&self, _: Vec<(Arc<[u8]>, Batch)>, _: &CallOptions) -> Result<()> {
        let operation = "writing to several partitions at once";
        Err(DbaError::Unsupported { operation, on: "in this store" })
    }

    /// One page of a partition's rows. A page ends at the scan's limit or after 4 MiB; one that says
    /// where to go on has at least one row.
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

    // The next four methods were public API in earlier releases, so calling and overriding them must keep working.
    // New code calls the functions in `entity::hooks`, and a new wrapper implements `wrapped`.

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
    /// Costs one seek per partition. Call `EntityStore::names` instead.
    #[doc(hidden)]
    async fn heads(&self, prefix: &[u8], after: &[u8], limit: usize) -> Result<Heads> {
        match self.wrapped() {
            Some(wrapped) => wrapped.heads(prefix, after, limit).await,
            None => Err(DbaError::Unsupported { operation: "listing names", on: "on this store" }),
        }
    }

    /// [`get_with`](Self::get_with) the default options.
    async fn get(&self, key: &Key) -> Result<Option<Vec<u8>>> {
        self.get_with(key, &CallOptions::default()).await
    }

    /// [`put_with`](Self::put_with) the default options.
    async fn put(&self, key: &Key, value: Vec<u8>) -> Result<()> {
        self.put_with(key, value, &CallOptions::default()).await
    }

    /// [`delete_with`](Self::delete_with) the default options.
    async fn delete(&self, key: &Key) -> Result<()> {
        self.delete_with(key, &CallOptions::default()).await
    }

    /// [`write_with`](Self::write_with) the default options.
    async fn write(&self, partition: &[u8], batch: Batch) -> Result<()> {
        self.write_with(partition, batch, &CallOptions::default()).await
    }

    /// [`scan_with`](Self::scan_with) the default options.
    async fn scan(&self, partition: &[u8], scan: &Scan) -> Result<Page> {
        self.scan_with(partition, scan, &CallOptions::default()).await
    }

    /// All rows of a scan as a lazy stream that holds one page at a time. For a stream that owns its
    /// store see [`stream::rows`](crate::stream::rows).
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

/// Saves and loads all rows of a store.
#[async_trait]
pub trait Snapshot: Send + Sync + 'static {
    /// All rows, of every kind, as of one moment, in pages in key order.
    ///
    /// Writers are not stopped; at most a few pages are held in memory.
    fn save(&self) -> BoxStream<'static, Vec<StoredRow>>;

    /// Takes in pages that [`save`](Self::save) gave, over what is stored: a plain row replaces the
    /// row of the same key, an entity replaces the whole entity of the same name. Gives the number
    /// of rows taken in. After a [`Halfway`](DbaError::Halfway) some pages are in and some are not;
    /// loading again mends that.
    async fn load(&self, pages: BoxStream<'static, Vec<StoredRow>>) -> Result<u64>;
}

/// Gives back the room of what was deleted or overwritten.
#[async_trait]
pub trait Compact: Send + Sync + 'static {
    /// Rewrites the store without what is gone. May take minutes; reads and writes go on. If the future is dropped it
    /// ends after the part that is under way; what is done stays.
    async fn compact(&self) -> Result<()>;
}

/// Walks and clears whole stores.
#[async_trait]
pub trait Iterate: Send + Sync + 'static {
    /// All keys whose partition begins with `prefix`, in order; an empty prefix means all keys.
    fn keys(&self, prefix: &[u8]) -> BoxStream<'static, Key>;

    /// Deletes all rows whose partition begins with `prefix`, a page at a time, and gives their
    /// number. Not atomic: after a [`Halfway`](DbaError::Halfway) some are gone and some are not; the
    /// same call goes on.
    async fn delete_prefix(&self, prefix: &[u8]) -> Result<u64>;
}

/// Deletes rows by their `keys`, those of one partition together, and gives their number. Not atomic: after a
/// [`Halfway`](DbaError::Halfway) some are gone and some are not.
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

/// Tells whether a store can serve.
#[async_trait]
pub trait Ready: Send + Sync + 'static {
    /// `Ok` when reads and writes are served, otherwise the error that they would get.
    async fn ready(&self) -> Result<()>;
}
