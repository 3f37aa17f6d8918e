//! Access to the rows of one entity.
//!
//! A read first tries `Dba::try_get`, which answers from the write buffer, the row cache or the engine's memory. Only a
//! read that has to wait boxes a future. The handlers and routers above stay asynchronous, because a synchronous copy
//! of each would save only about a tenth. `kvs-redis/tests/allocations.rs` pins the allocations of the main commands.

use std::ops::Bound;
use std::sync::Arc;

use futures_util::future::{BoxFuture, FutureExt, OptionFuture};
use futures_util::stream::{self, StreamExt};
use tokio::task::coop::consume_budget;

use super::pinned_rows::{self, PinnedRows};
use super::{Scope, header};
use crate::batch::{Batch, Op};
use crate::codec::Value;
use crate::dba::{Dba, get_row, write_rows};
use crate::env::{Random, SystemRandom};
use crate::error::Result;
use crate::key::Key;
use crate::lock::Held;
use crate::options::CallOptions;
use crate::page::Page;
use crate::prefetch::ANY_ENTITY;
use crate::scan::{Range, Scan, prefix_end};

/// A read-ahead stops after this many rows or bytes, so that the rows are still cached when the command reads them.
const READ_AHEAD_ROWS_MAX: usize = 1_024;
const READ_AHEAD_BYTES_MAX: usize = 4 << 20;
/// The number of reads that a read-ahead has in flight.
const READ_AHEAD_CONCURRENCY: usize = 32;

/// The future of [`Rows::read_ahead`].
pub type ReadAhead<'a> = OptionFuture<BoxFuture<'a, ()>>;

/// The rows of one entity: a store, a name, and the options of every call. Data types read and write through it.
///
/// A read of a row that is in memory, and a write inside a command, complete on their first poll without boxing a future.
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::entity::{Rows, header};
/// use kvs_core::{Batch, RowKind, Store};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"visits");
/// let _guard = rows.lock().await?;
/// let (count, expires_at_ms) = rows.state::<u64>("counter").await?.unwrap_or_default();
/// let header = header::with_expiry(header::encode("counter", &(count + 1))?, expires_at_ms);
/// rows.write(Batch::new().put(header::CLUSTERING, header)).await?;
/// assert_eq!(rows.row_once(&[0x10]).await?, None);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct Rows {
    dba: Arc<dyn Dba>,
    name: Arc<[u8]>,
    options: CallOptions,
    /// `None` stands for the operating system's source.
    random: Option<Arc<dyn Random>>,
    may_pin: bool,
}

impl Rows {
    /// Returns the rows of the entity `name` in `dba`.
    pub fn new(dba: Arc<dyn Dba>, name: &[u8]) -> Self {
        let shared = dba.only_partition().filter(|only| ***only == *name);
        let name = shared.map_or_else(|| name.into(), Arc::clone);
        Self { dba, name, options: CallOptions::default(), random: None, may_pin: true }
    }

    /// Sets the options of all calls.
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { options, ..self }
    }

    /// Sets the source of [`random`](Self::random) numbers, so that a simulation is repeatable.
    #[must_use]
    pub fn with_random(self, random: Arc<dyn Random>) -> Self {
        Self { random: Some(random), ..self }
    }

    /// Returns the entity's name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Returns the underlying store.
    pub fn dba(&self) -> &dyn Dba {
        &*self.dba
    }

    /// Returns the options of all calls.
    pub fn options(&self) -> &CallOptions {
        &self.options
    }

    /// Returns a random number, for a generation or a seed.
    pub fn random(&self) -> u64 {
        self.random.as_ref().map_or_else(|| SystemRandom.next_u64(), |random| random.next_u64())
    }

    /// Returns a write buffer, and the same rows as seen through it. Writes stay in the buffer until they are
    /// [taken](Scope::take).
    pub fn buffered(&self) -> (Arc<Scope>, Self) {
        let scope = Arc::new(Scope::new(self.name.clone(), self.dba.clone()));
        (scope.clone(), Self { dba: scope, ..self.clone() })
    }

    /// Locks the entity for a read-modify-write. Returns no guard inside a command, which holds the lock already.
    pub async fn lock(&self) -> Result<Option<Held>> {
        super::lock(&*self.dba, &self.name, &self.options).await
    }

    /// Returns a read-only snapshot of the rows, for a reader that makes many calls while writes continue. Don't hold the
    /// [lock](Self::lock). Inside a command or another snapshot, it returns the same rows.
    ///
    /// Later writes keep the rows that they replace in memory, until the snapshot is dropped. If those exceed their memory limit,
    /// or a restore runs, the snapshot's reads fail.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{Batch, RowKind, Store, entity::Rows};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"cup");
    /// let snapshot = rows.snapshot().await?;
    /// rows.write(Batch::new().put("final", "2:1")).await?;
    /// assert_eq!(snapshot.row(b"final").await?, None);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn snapshot(&self) -> Result<Self> {
        let Some(pins) = self.dba.pins().filter(|_| self.may_pin) else { return Ok(self.clone()) };
        let _guard = self.lock().await?;
        let id = pins.pin(self.name.clone(), self.header().await?);
        let (rows, retained) = (self.dba.clone(), pins.retain(id));
        let pinned = PinnedRows { rows, pins: pins.clone(), id, _retained: Some(retained) };
        Ok(Self { dba: Arc::new(pinned), ..self.clone() })
    }

    /// Makes [`snapshot`](Self::snapshot) return the current rows, for a query that reads one page and must not wait for the lock.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{RowKind, Store, entity::Rows};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"cup").unpinned();
    /// let _guard = rows.lock().await?;
    /// assert_eq!(rows.snapshot().await?.header().await?, None);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn unpinned(self) -> Self {
        Self { may_pin: false, ..self }
    }

    /// Reads the [`header`]; `None` if the entity doesn't exist or has expired.
    pub async fn header(&self) -> Result<Option<Vec<u8>>> {
        header::get(&*self.dba, &self.name, &self.options).await
    }

    /// Reads the state and the expiry time from the header. A write of the header must
    /// [keep that time](header::with_expiry).
    ///
    /// # Errors
    /// [`WrongType`](crate::DbaError::WrongType) unless the entity's type is `kind`.
    pub async fn state<S: Value>(&self, kind: &'static str) -> Result<Option<(S, Option<u64>)>> {
        header::load_with_end(&*self.dba, &self.name, kind, &self.options).await
    }

    /// Reads one row.
    pub async fn get(&self, clustering: Vec<u8>) -> Result<Option<Vec<u8>>> {
        get_row(&*self.dba, &self.name, &clustering, &self.options).await
    }

    /// Like [`get`](Self::get), with a borrowed key.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{Batch, RowKind, Store, entity::Rows};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"cup");
    /// rows.write(Batch::new().put("final", "2:1")).await?;
    /// assert_eq!(rows.row(b"final").await?, Some(b"2:1".to_vec()));
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn row(&self, clustering: &[u8]) -> Result<Option<Vec<u8>>> {
        get_row(&*self.dba, &self.name, clustering, &self.options).await
    }

    /// Like [`row`](Self::row), without caching the row, because the command will delete it. It must not be the header.
    /// See [`Rows`] for an example.
    pub async fn row_once(&self, clustering: &[u8]) -> Result<Option<Vec<u8>>> {
        if let Some(found) = self.dba.try_get_once(&self.name, clustering) {
            return found;
        }
        self.dba.get_with(&Key::new(&*self.name, clustering), &self.options).await
    }

    /// Loads rows into the caches concurrently, for a command that will read them one after another. It does nothing, and doesn't
    /// consume `keys`, unless there are several and the entity has been read from disk recently.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::{RowKind, Store, entity::Rows};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"cup");
    /// let teams = [b"Ajax", b"Lyon"];
    /// rows.read_ahead(teams.iter().map(|team| team.to_vec())).await;
    /// for team in teams {
    ///     assert_eq!(rows.row(team).await?, None);
    /// }
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub fn read_ahead(&self, keys: impl Iterator<Item = Vec<u8>>) -> ReadAhead<'_> {
        let is_worthwhile = keys.size_hint().1.is_none_or(|count| count > 1)
            && self.dba.prefetch().is_some_and(|it| it.try_spend(&self.name));
        is_worthwhile.then(|| self.load(keys.take(READ_AHEAD_ROWS_MAX).collect()).boxed()).into()
    }

    async fn load(&self, keys: Vec<Vec<u8>>) {
        read_and_discard(keys, |key| self.get(key)).await;
    }

    /// Reads one page of a scan.
    pub async fn scan(&self, scan: &Scan) -> Result<Page> {
        self.dba.scan_with(&self.name, scan, &self.options).await
    }

    /// Applies a batch atomically.
    pub async fn write(&self, batch: Batch) -> Result<()> {
        if let Some(pins) = self.dba.pins().filter(|pins| pins.is_pinned(&self.name)) {
            Box::pin(pinned_rows::save(pins, &*self.dba, &self.name, &batch)).await;
        }
        write_rows(&*self.dba, &self.name, batch, &self.options).await
    }

    /// Returns a batch that deletes the first page of `scan`, and the last key in it if more rows may follow. Writes
    /// nothing.
    pub async fn deletes(&self, scan: &Scan) -> Result<(Batch, Option<Vec<u8>>)> {
        let page = self.scan(scan).await?;
        let mut batch = Batch::new();
        batch.extend(page.rows().map(|row| Op::Delete { clustering: row.clustering.to_vec() }));
        let last = page.last().filter(|_| page.resume.is_some());
        Ok((batch, last.map(|row| row.clustering.to_vec())))
    }
}

/// Like [`Rows::read_ahead`], for the headers of several entities. It does nothing unless reads of the store have had to wait
/// for the disk.
///
/// ```
/// # use kvs_core::{CallOptions, RowKind, Store, entity::read_headers_ahead};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let (rows, names) = (Store::memory().rows(RowKind::Entity), [&b"ann"[..], b"bob"]);
/// assert!(read_headers_ahead(&rows, names.into_iter(), &CallOptions::default()).await.is_none());
/// # });
/// ```
pub fn read_headers_ahead<'a, 'n>(
    dba: &'a dyn Dba,
    names: impl ExactSizeIterator<Item = &'n [u8]>,
    options: &'a CallOptions,
) -> ReadAhead<'a> {
    let is_worthwhile =
        names.len() > 1 && dba.prefetch().is_some_and(|it| it.try_spend(ANY_ENTITY));
    let load = || {
        let keys = names.take(READ_AHEAD_ROWS_MAX).map(|name| Key::new(name, header::CLUSTERING));
        read_and_discard(
            keys.collect(),
            move |key| async move { dba.get_with(&key, options).await },
        )
        .boxed()
    };
    is_worthwhile.then(load).into()
}

/// Reads rows concurrently and discards them. It stops at an error, which the command's own read will report.
async fn read_and_discard<K, F: Future<Output = Result<Option<Vec<u8>>>>>(
    keys: Vec<K>,
    read: impl Fn(K) -> F,
) {
    let size = |key| read(key).map(|row| row.map(|row| row.map_or(0, |row| row.len())));
    let mut sizes = stream::iter(keys).map(size).buffer_unordered(READ_AHEAD_CONCURRENCY);
    let mut bytes = 0;
    while bytes < READ_AHEAD_BYTES_MAX
        && let Some(Ok(size)) = sizes.next().await
    {
        bytes += size;
        // A read that yields only gives way to the other reads, so this loop has to yield for it.
        consume_budget().await;
    }
}

/// Returns the range of keys that consist of `prefix` and a suffix within the given bounds.
///
/// ```
/// use std::ops::Bound::{Excluded, Unbounded};
///
/// let range = kvs_core::entity::within(&[7], (Excluded(vec![1]), Unbounded));
/// assert_eq!(range, (Excluded(vec![7, 1]), Excluded(vec![8])));
/// ```
pub fn within(prefix: &[u8], (start, end): Range) -> Range {
    let prefixed = |suffix: Vec<u8>| [prefix, &suffix].concat();
    let start = match start {
        Bound::Unbounded => Bound::Included(prefix.to_vec()),
        bound => bound.map(prefixed),
    };
    let end = match end {
        Bound::Unbounded => prefix_end(prefix).map_or(Bound::Unbounded, Bound::Excluded),
        bound => bound.map(prefixed),
    };
    (start, end)
}
