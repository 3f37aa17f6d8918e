//! A store for the tests of collections, which measures the work that their commands do.

use std::ops::Bound::{Excluded, Included};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use kvs_core::entity::LocalEntities;
use kvs_core::entity::operation::{self, Operation, OperationError};
use kvs_core::env::Env;
use kvs_core::{Batch, CallOptions, Dba, Key, Page, Result, RowKind, Scan, Store, Value};

/// A store that counts its scans and the rows that it reads and writes.
pub(crate) struct Counting {
    dba: Arc<dyn Dba>,
    pub(crate) rows_read: AtomicUsize,
    pub(crate) rows_written: AtomicUsize,
    pub(crate) scans: AtomicUsize,
    /// The number of scans that were not limited to one generation.
    pub(crate) wide_scans: AtomicUsize,
    /// The lower bounds of the scans.
    pub(crate) scan_starts: Mutex<Vec<Vec<u8>>>,
}

#[async_trait]
impl Dba for Counting {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        self.rows_read.fetch_add(1, Relaxed);
        self.dba.get_with(key, options).await
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        self.dba.put_with(key, value, options).await
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        self.dba.delete_with(key, options).await
    }

    async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
        self.rows_written.fetch_add(batch.len(), Relaxed);
        self.dba.write_with(name, batch, options).await
    }

    async fn write_all_with(
        &self,
        batches: Vec<(Arc<[u8]>, Batch)>,
        options: &CallOptions,
    ) -> Result<()> {
        self.rows_written.fetch_add(batches.iter().map(|(_, batch)| batch.len()).sum(), Relaxed);
        self.dba.write_all_with(batches, options).await
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        let is_narrow = match scan.remaining()? {
            (Included(start) | Excluded(start), Included(end) | Excluded(end)) => {
                self.scan_starts.lock().unwrap().push(start.clone());
                start.len() > 9 && start.get(..9) == end.get(..9)
            }
            _ => false,
        };
        self.scans.fetch_add(1, Relaxed);
        self.wide_scans.fetch_add(usize::from(!is_narrow), Relaxed);
        let page = self.dba.scan_with(name, scan, options).await?;
        self.rows_read.fetch_add(page.len(), Relaxed);
        Ok(page)
    }
}

/// A store with one entity.
pub(crate) struct Fixture {
    pub(crate) rows: Arc<Counting>,
    store: LocalEntities,
    pub(crate) env: Env,
}

impl Fixture {
    pub(crate) fn new() -> Self {
        let dba = Arc::new(Store::memory().rows(RowKind::Entity));
        let rows = Arc::new(Counting {
            dba,
            rows_read: 0.into(),
            rows_written: 0.into(),
            scans: 0.into(),
            wide_scans: 0.into(),
            scan_starts: Mutex::default(),
        });
        Self { store: LocalEntities::new(rows.clone()), rows, env: Env::manual(0, 7).0 }
    }

    pub(crate) async fn try_run<T: Value>(
        &self,
        command: impl Operation<Error = OperationError>,
    ) -> Result<T, OperationError> {
        operation::run(&self.store, b"z", command, &CallOptions::default(), &self.env).await
    }

    pub(crate) async fn run<T: Value>(&self, command: impl Operation<Error = OperationError>) -> T {
        self.try_run(command).await.unwrap()
    }

    pub(crate) async fn stored(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let page = self.rows.dba.scan(b"z", &Scan::all().limit(10_000)).await.unwrap();
        page.rows().map(|row| (row.clustering.to_vec(), row.value.to_vec())).collect()
    }

    /// Returns the rows read, the rows written and the scans since the last call.
    pub(crate) fn take_cost(&self) -> [usize; 3] {
        [&self.rows.rows_read, &self.rows.rows_written, &self.rows.scans]
            .map(|it| it.swap(0, Relaxed))
    }

    /// Returns a seeded random number below `end`.
    pub(crate) fn below(&self, end: usize) -> usize {
        self.env.random.next_u64() as usize % end
    }
}
