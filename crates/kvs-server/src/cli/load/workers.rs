//! Writes or verifies records over several connections, with retries and failover.
//!
//! Each worker takes a batch of records and pipelines it. Records that fail with a retryable error are sent to the next
//! server, with exponential backoff. The first record that fails permanently or runs out of time stops all workers.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::future::join_all;
use indicatif::ProgressBar;
use kvs::Key;
use kvs::client::{Address, ClientError, Connection, Link};
use kvs::env::Backoff;
use kvs_terminal::progress::{self, Unit};
use tokio::time::Instant;

use super::ack_log::AckLog;
use super::records::Record;

/// The number of records that a connection pipelines.
const BATCH: usize = 8;
/// The delays between retries.
const BACKOFF: Backoff = Backoff::from_millis(20, 1_000);

/// The records to process and the servers to use.
pub(super) struct Workload<'a> {
    pub(super) records: &'a [Record],
    pub(super) addresses: &'a [Address],
    pub(super) password: Option<&'a str>,
    /// The number of connections.
    pub(super) clients: usize,
    /// How long to retry each record.
    pub(super) patience: Duration,
    /// Whether the progress bar is hidden.
    pub(super) hidden: bool,
}

/// The operation to run on each record.
pub(super) enum Work<'a> {
    /// Writes the record, and logs its key once it is acknowledged.
    Put(&'a AckLog),
    /// Reads the record and compares it with the expected value.
    Compare,
}

/// The result of a run.
#[derive(Debug, Default)]
pub(super) struct Stats {
    /// Records that were written, or read back with the right value.
    pub(super) done: usize,
    /// Retries.
    pub(super) retried: usize,
    /// The first key that was missing or had a different value.
    pub(super) different: Option<String>,
    /// The error that stopped the run early.
    pub(super) stopped_by: Option<ClientError>,
    /// The duration of the run.
    pub(super) seconds: f64,
    /// The latency of the slowest record, including retries and backoff.
    pub(super) slowest: Duration,
}

impl Workload<'_> {
    /// Runs `work` on every record.
    pub(super) async fn run(&self, what: &'static str, work: &Work<'_>) -> Stats {
        let total = self.records.len() as u64;
        let workers = Workers {
            workload: self,
            work,
            batches: RefCell::new(self.records.chunks(BATCH)),
            stopping: Cell::new(false),
            bar: progress::bar(self.hidden, what, Unit::Records, Some(total)),
            stats: RefCell::default(),
        };
        join_all((0..self.clients).map(|number| workers.run_worker(number))).await;
        Stats { seconds: workers.bar.elapsed().as_secs_f64(), ..workers.stats.into_inner() }
    }
}

/// The state that the workers share. They all run in one task, so it needs no locks.
struct Workers<'a> {
    workload: &'a Workload<'a>,
    work: &'a Work<'a>,
    batches: RefCell<std::slice::Chunks<'a, Record>>,
    stopping: Cell<bool>,
    bar: ProgressBar,
    stats: RefCell<Stats>,
}

impl Workers<'_> {
    /// Processes batches until none are left or one fails. `number` selects the first server.
    async fn run_worker(&self, number: usize) {
        let mut link = Link::new(self.workload.addresses, self.workload.password, number);
        while !self.stopping.get() {
            let batch = self.batches.borrow_mut().next();
            let Some(batch) = batch else { return };
            if let Err(error) = self.run_batch(&mut link, batch.iter().collect()).await {
                self.stopping.set(true);
                self.stats.borrow_mut().stopped_by.get_or_insert(error);
            }
        }
    }

    /// Retries a batch until it succeeds, fails permanently or runs out of time.
    async fn run_batch(
        &self,
        link: &mut Link,
        mut waiting: Vec<&Record>,
    ) -> Result<(), ClientError> {
        let (start, mut backoff) = (Instant::now(), BACKOFF);
        while let Err(error) = self.attempt(link, &mut waiting).await {
            let may_retry = error.is_retryable() && !self.stopping.get();
            if !may_retry || !backoff.wait_within(start, self.workload.patience).await {
                return Err(error);
            }
            link.move_on();
            self.stats.borrow_mut().retried += waiting.len();
        }
        let mut stats = self.stats.borrow_mut();
        stats.slowest = stats.slowest.max(start.elapsed());
        Ok(())
    }

    /// Attempts each record once, and keeps the failed ones in `waiting`.
    async fn attempt(
        &self,
        link: &mut Link,
        waiting: &mut Vec<&Record>,
    ) -> Result<(), ClientError> {
        let connection = link.connection().await?;
        let outcomes =
            join_all(waiting.iter().map(|record| self.process(&connection, record))).await;
        let mut failed: Option<ClientError> = None;
        let mut outcomes = outcomes.into_iter();
        waiting.retain(|_| match outcomes.next() {
            Some(Err(error)) => {
                // A permanent error takes precedence over retryable ones.
                if failed.as_ref().is_none_or(ClientError::is_retryable) {
                    failed = Some(error);
                }
                true
            }
            _ => false,
        });
        failed.map_or(Ok(()), Err)
    }

    async fn process(&self, connection: &Connection, record: &Record) -> Result<(), ClientError> {
        let Record { key, value } = record;
        let row = Key::from(key.as_str());
        let is_right = match self.work {
            Work::Put(ack_log) => {
                connection.put(&row, value).await?;
                ack_log.append(key);
                true
            }
            Work::Compare => connection.get(&row).await?.as_ref() == Some(value),
        };
        self.bar.inc(1);
        let mut stats = self.stats.borrow_mut();
        if is_right {
            stats.done += 1;
        } else {
            stats.different.get_or_insert_with(|| key.clone());
        }
        Ok(())
    }
}
