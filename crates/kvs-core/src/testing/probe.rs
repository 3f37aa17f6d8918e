//! A store that counts its calls and injects faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use async_trait::async_trait;
use parking_lot::Mutex;

use crate::batch::Batch;
use crate::dba::Dba;
use crate::error::{DbaError, Outcome, Result};
use crate::key::Key;
use crate::lock::Locks;
use crate::options::CallOptions;
use crate::page::Page;
use crate::pins::Pins;
use crate::scan::{Range, Scan};

/// A power supply shared by several stores, which fails at one write.
#[derive(Clone)]
pub struct Power {
    writes_left: Arc<AtomicU64>,
    failure: Failure,
}

/// How the power fails.
#[derive(Clone, Copy, Debug)]
pub struct Failure {
    /// Whether the failing write is applied although it reports an error.
    pub write_happens: bool,
    /// Whether later writes succeed again.
    pub is_transient: bool,
}

impl Power {
    /// Never fails.
    pub fn unlimited() -> Self {
        Self::failing_at(u64::MAX, Failure { write_happens: true, is_transient: true })
    }

    /// Fails at the given write, counting from 1.
    pub fn failing_at(write: u64, failure: Failure) -> Self {
        Self { writes_left: Arc::new(AtomicU64::new(write)), failure }
    }

    /// Returns whether the next write is applied, and whether it is acknowledged.
    fn draw(&self) -> (bool, bool) {
        let draw = |left: u64| left.checked_sub(1);
        match self.writes_left.try_update(SeqCst, SeqCst, draw) {
            Ok(1) => (self.failure.write_happens, false),
            Ok(_) => (true, true),
            Err(_) => (self.failure.is_transient, self.failure.is_transient),
        }
    }
}

/// Forwards calls to another store, and counts them.
pub struct Probe {
    dba: Arc<dyn Dba>,
    power: Power,
    yields: bool,
    /// The number of single-row reads.
    pub gets: AtomicU64,
    /// The number of scans.
    pub scans: AtomicU64,
    /// The number of rows that scans returned.
    pub rows_scanned: AtomicU64,
    /// The number of writes. A put or a delete is a batch of one row.
    pub batches: AtomicU64,
    /// The number of rows in all batches.
    pub rows_written: AtomicU64,
    ranges: Mutex<Vec<Range>>,
    after_scan: Mutex<Option<Batch>>,
}

impl Probe {
    /// Wraps `dba`.
    pub fn new(dba: Arc<dyn Dba>) -> Arc<Self> {
        Self::build(dba, Power::unlimited(), false)
    }

    /// Yields to other tasks in each call, so that concurrent callers interleave.
    pub fn yielding(dba: Arc<dyn Dba>) -> Arc<Self> {
        Self::build(dba, Power::unlimited(), true)
    }

    /// Fails writes when `power` fails.
    pub fn powered(dba: Arc<dyn Dba>, power: Power) -> Arc<Self> {
        Self::build(dba, power, false)
    }

    fn build(dba: Arc<dyn Dba>, power: Power, yields: bool) -> Arc<Self> {
        let [gets, scans, rows_scanned, batches, rows_written] = [0; 5].map(AtomicU64::new);
        let (ranges, after_scan) = (Mutex::default(), Mutex::default());
        Arc::new(Self {
            dba,
            power,
            yields,
            gets,
            scans,
            rows_scanned,
            batches,
            rows_written,
            ranges,
            after_scan,
        })
    }

    /// Returns and resets the counters: gets, scans, rows scanned, batches, rows written.
    pub fn take(&self) -> [u64; 5] {
        [&self.gets, &self.scans, &self.rows_scanned, &self.batches, &self.rows_written]
            .map(|count| count.swap(0, SeqCst))
    }

    /// Returns the range of each scan since the last call.
    pub fn take_ranges(&self) -> Vec<Range> {
        std::mem::take(&mut *self.ranges.lock())
    }

    /// Writes `batch` to the partition of the next scan, right after that scan.
    pub fn write_after_next_scan(&self, batch: Batch) {
        *self.after_scan.lock() = Some(batch);
    }

    async fn count(&self, counter: &AtomicU64) {
        if self.yields {
            tokio::task::yield_now().await;
        }
        counter.fetch_add(1, SeqCst);
    }

    async fn apply(&self, rows: usize, write: impl Future<Output = Result<()>>) -> Result<()> {
        self.count(&self.batches).await;
        self.rows_written.fetch_add(rows as u64, SeqCst);
        let (happens, is_acknowledged) = self.power.draw();
        if happens {
            write.await?;
        }
        if is_acknowledged {
            return Ok(());
        }
        Err(DbaError::Engine {
            operation: "write",
            engine: "probe",
            outcome: Outcome::Unknown,
            source: "the power failed".into(),
        })
    }
}

#[async_trait]
impl Dba for Probe {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        self.count(&self.gets).await;
        self.dba.get_with(key, options).await
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        self.apply(1, self.dba.put_with(key, value, options)).await
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        self.apply(1, self.dba.delete_with(key, options)).await
    }

    async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
        self.apply(batch.len(), self.dba.write_with(name, batch, options)).await
    }

    async fn write_all_with(
        &self,
        batches: Vec<(Arc<[u8]>, Batch)>,
        options: &CallOptions,
    ) -> Result<()> {
        let rows = batches.iter().map(|(_, batch)| batch.len()).sum();
        self.apply(rows, self.dba.write_all_with(batches, options)).await
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        self.count(&self.scans).await;
        let page = self.dba.scan_with(name, scan, options).await?;
        self.rows_scanned.fetch_add(page.len() as u64, SeqCst);
        self.ranges.lock().push(scan.remaining()?);
        let batch = self.after_scan.lock().take();
        if let Some(batch) = batch {
            self.dba.write_with(name, batch, options).await?;
        }
        Ok(page)
    }

    fn locks(&self) -> Option<&Arc<Locks>> {
        self.dba.locks()
    }

    fn pins(&self) -> Option<&Arc<Pins>> {
        self.dba.pins()
    }
}
