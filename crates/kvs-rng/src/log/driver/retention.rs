//! Bounds and deletes the trimmed entries that stay on disk for lagging replicas.
//!
//! Trimming always frees an entry's memory, but deletes it from disk only if all replicas have it. The owner tells the
//! other replicas how far that is, in the `floor` of its appends, so that any of them can [replay](super::replay) the
//! rest as the next owner. Nothing is retained while all replicas keep up.
//!
//! A log gives up its retained entries when they outgrow the bucket's rows, since a snapshot is then cheaper, or when
//! the node exceeds its budget. Giving up only the oldest wouldn't help, because the lagging replica needs them first.
//!
//! A [continuous backup](crate::log::shipping) holds entries in the same way. A snapshot is of no use to it, so only the budget
//! applies.

use std::cmp::Reverse;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use kvs_core::env::spawn;
use kvs_core::{Order, Result, Store};
use tokio::time::{Instant, sleep, timeout};

use super::Driver;
use crate::log::Logs;
use crate::log::bucket::{BucketLog, Retained, Segments, State};
use crate::log::disk::{Changes, Work, format, rows};

/// The default budget of a node for the log entries that it keeps on disk for lagging replicas, in bytes.
///
/// ```
/// assert_eq!(kvs_rng::log::RETAINED_BYTES_MAX, 8 << 30);
/// ```
pub const RETAINED_BYTES_MAX: u64 = 8 << 30;

/// The interval between passes over the logs.
const PERIOD: Duration = Duration::from_secs(1);
/// The size of one read.
const PAGE_ROWS: usize = 10_000;
const PAGE_BYTES: usize = 4 << 20;
/// The approximate size of a row in a snapshot, beyond its key and value.
const ROW_OVERHEAD: usize = 64;

/// The node's budget, and the state of its background task.
pub(crate) struct Retention {
    store: Store,
    limit: AtomicU64,
    is_running: AtomicBool,
}

impl Retention {
    pub(super) fn new(store: &Store) -> Self {
        let (limit, is_running) = (AtomicU64::new(RETAINED_BYTES_MAX), AtomicBool::new(false));
        Self { store: store.clone(), limit, is_running }
    }

    pub(super) fn limit(&self) -> u64 {
        self.limit.load(Ordering::Relaxed)
    }

    /// Returns the limit, or half of the disk space that would be free without the `used` bytes if that is less.
    fn budget(&self, used: u64) -> u64 {
        let free = self.store.disk_room().map(|disk| disk.free.saturating_sub(disk.reserve));
        free.map_or(u64::MAX, |free| free.saturating_add(used) / 2).min(self.limit())
    }
}

impl Driver {
    /// Starts the background task if this log retains entries. The task runs until no log does.
    pub(super) fn watch_retention(self: &Arc<Self>, state: &State) {
        if !state.retained.is_empty() && !self.retention.is_running.swap(true, Ordering::SeqCst) {
            spawn(run(Arc::downgrade(self)));
        }
    }

    /// Starts or stops holding a log's entries for the backup, as the ring requires.
    pub(crate) fn update_hold(self: &Arc<Self>, log: &Arc<BucketLog>, state: &mut State) {
        if !self.stamps.is_on() {
            state.retained.shipped = None;
        } else if state.retained.shipped.is_none() {
            if state.may_skip_log() {
                // The stored head is behind the writes that bypassed the log, and the next entry has to follow it.
                self.write_changes(state, Changes::new(log, state.head));
            }
            state.retained.shipped = Some(0);
        }
    }

    /// Returns the stamp for an entry that is appended now, if the ring ships its logs.
    pub(crate) fn stamp(&self) -> Option<u64> {
        self.stamps.is_on().then(|| self.stamps.next())
    }

    fn retaining_logs(&self) -> Vec<Arc<BucketLog>> {
        let mut logs = self.buckets.all();
        logs.retain(|log| !log.lock().retained.is_empty());
        logs
    }

    /// Releases the largest logs until the rest fit in the budget.
    fn enforce_budget(&self, logs: &[Arc<BucketLog>]) {
        let budget = self.retention.budget(logs.iter().map(|it| it.lock().retained.bytes()).sum());
        let mut logs: Vec<_> =
            logs.iter().map(|log| (log.lock().retained.kept_bytes(), log)).collect();
        logs.sort_by_key(|(bytes, _)| Reverse(*bytes));
        let mut total: u64 = logs.iter().map(|(bytes, _)| bytes).sum();
        for (bytes, log) in logs {
            if total <= budget {
                return;
            }
            total -= bytes;
            self.release_all(log, Retained::give_up, "they exceed the node's budget");
        }
    }

    fn release_all(&self, log: &BucketLog, release: fn(&mut Retained, u64), reason: &str) {
        let mut state = log.lock();
        let floor = state.head.floor.seq;
        release(&mut state.retained, floor);
        tracing::debug!(node = %self.id, bucket = %log.id, reason, "dropped the retained log entries");
    }

    /// Counts the entries that were retained before the log was opened.
    async fn count_retained(&self, log: &BucketLog) -> Result<()> {
        let Some((mut after, upto)) = log.lock().retained.uncounted else { return Ok(()) };
        let mut found = Segments::default();
        while !self.participation.is_closed() {
            let entries = format::entries(&self.rows, log.id, (after, upto), PAGE_BYTES).await?;
            entries.iter().for_each(|entry| found.push(entry.position.seq, entry.size()));
            let Some(last) = entries.last() else { break };
            after = last.position.seq;
        }
        log.lock().retained.counted(found);
        Ok(())
    }

    /// Releases the entries if they have outgrown the bucket. It reads the rows only up to twice the entries' size, so
    /// the cost stays proportional to what was retained.
    async fn compare_with_bucket(&self, log: &BucketLog) -> Result<()> {
        let needed = {
            let state = log.lock();
            state.retained.exceeds_allowance().then(|| state.retained.needed_bytes())
        };
        let Some(needed) = needed else { return Ok(()) };
        let (generation, mut size, mut after) = (log.now().generation, 0, None::<Vec<u8>>);
        while size < needed * 2 && !self.participation.is_closed() {
            let began = Instant::now();
            let range = rows::bucket_range(log.id, generation, after.as_deref());
            let found = self.rows.scan_once(range, Order::Ascending, PAGE_ROWS, PAGE_BYTES).await?;
            let Some(last) = found.last() else { break };
            after = Some(rows::inner(&last.key).to_vec());
            let sizes = found.iter().map(|row| row.key.len() + row.value.len() + ROW_OVERHEAD);
            size += sizes.sum::<usize>() as u64;
            // Leaves half of the time to clients.
            sleep(began.elapsed()).await;
        }
        if size < needed {
            self.release_all(log, Retained::release, "a snapshot is smaller");
        } else {
            // The margin keeps a growing bucket from being measured on every pass.
            log.lock().retained.allowance = size.max(needed + needed / 8);
        }
        Ok(())
    }

    /// Deletes the released entries, one small write at a time. The writer orders these writes after the trims, and
    /// skips them if a trim has failed.
    async fn delete_released(self: &Arc<Self>, log: &Arc<BucketLog>) {
        while !log.is_dead() && !self.participation.is_closed() {
            let began = Instant::now();
            {
                let mut state = log.lock();
                let Some(range) = state.retained.pop_released() else { return };
                self.write(Work::Changes(vec![Changes {
                    cut: Some(range),
                    is_head_new: false,
                    is_head_stored: false,
                    ..Changes::new(log, state.head)
                }]));
            }
            // A closed writer never finishes.
            let _ = timeout(PERIOD, self.written(log.id)).await;
            sleep(began.elapsed()).await;
        }
    }
}

async fn run(driver: Weak<Driver>) {
    loop {
        sleep(PERIOD).await;
        let Some(driver) = driver.upgrade().filter(|it| !it.participation.is_closed()) else {
            return;
        };
        let logs = driver.retaining_logs();
        driver.enforce_budget(&logs);
        for log in &logs {
            let measure = async {
                driver.count_retained(log).await?;
                driver.compare_with_bucket(log).await
            };
            if let Err(error) = measure.await {
                tracing::warn!(node = %driver.id, bucket = %log.id, %error, "could not measure the retained log");
            }
            driver.delete_released(log).await;
        }
        let is_running = &driver.retention.is_running;
        is_running.store(false, Ordering::SeqCst);
        if driver.retaining_logs().is_empty() || is_running.swap(true, Ordering::SeqCst) {
            return;
        }
    }
}

impl Logs {
    /// Sets the budget for the entries that this node keeps on disk for lagging replicas. With 0, a replica that has
    /// missed more than the logs hold in memory gets a snapshot. The default is [`RETAINED_BYTES_MAX`].
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// node.logs().limit_retention(1 << 30);
    /// assert_eq!(node.logs().retention_limit(), 1 << 30);
    /// assert_eq!(node.logs().retained_bytes(), 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn limit_retention(&self, bytes: u64) {
        self.driver.retention.limit.store(bytes, Ordering::Relaxed);
    }

    /// Returns the budget that [`limit_retention`](Self::limit_retention) sets, in bytes.
    pub fn retention_limit(&self) -> u64 {
        self.driver.retention.limit()
    }

    /// Returns the size of those entries, in bytes. See [`limit_retention`](Self::limit_retention).
    pub fn retained_bytes(&self) -> u64 {
        self.driver.buckets.all().iter().map(|log| log.lock().retained.bytes()).sum()
    }
}
