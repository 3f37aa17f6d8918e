//! Coordinator metrics, using the `metrics` crate. They cost nothing unless a recorder is installed.

use metrics::{Counter, Histogram, counter, histogram};
use tokio::time::Instant;

use crate::version::Versions;

/// Cached metric handles, because a lookup costs more than an update.
pub(super) struct Meters {
    pub(super) read: Calls,
    pub(super) scan: Calls,
    pub(super) write: Calls,
    write_size: Histogram,
    reads_with_siblings: Counter,
    /// Rows sent by read repair.
    pub(super) repaired: Counter,
    /// Rows fetched by anti-entropy.
    pub(super) fetched: Counter,
    /// Rows sent by hint replay.
    pub(super) replayed: Counter,
    received: [(Reason, Counter); 3],
    equal: Counter,
    differing: Counter,
}

/// Why rows are fetched from another replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// A rebalance.
    Move,
    /// Recovery after possible data loss.
    Recovery,
    /// Anti-entropy.
    Comparison,
}

/// The metrics of one operation.
pub(super) struct Calls {
    duration: Histogram,
    errors: Counter,
}

impl Default for Meters {
    fn default() -> Self {
        let rows = |way: &'static str| counter!("kvs_ring_repaired_rows_total", "way" => way);
        let received = |reason, name: &'static str| {
            (reason, counter!("kvs_ring_received_bytes_total", "reason" => name))
        };
        let compared = |outcome: &'static str| counter!("kvs_ring_compared_buckets_total", "outcome" => outcome);
        Self {
            read: Calls::new("read"),
            scan: Calls::new("scan"),
            write: Calls::new("write"),
            write_size: histogram!("kvs_ring_write_size_bytes"),
            reads_with_siblings: counter!("kvs_ring_reads_with_siblings_total"),
            repaired: rows("read"),
            fetched: rows("comparison"),
            replayed: rows("hint"),
            received: [
                received(Reason::Move, "move"),
                received(Reason::Recovery, "recovery"),
                received(Reason::Comparison, "comparison"),
            ],
            equal: compared("equal"),
            differing: compared("differing"),
        }
    }
}

impl Meters {
    /// Records the result of a read.
    pub(super) fn found(&self, versions: &Versions) {
        if versions.siblings().len() > 1 {
            self.reads_with_siblings.increment(1);
        }
    }

    /// Records bytes received from another replica.
    pub(super) fn receives(&self, reason: Reason, bytes: usize) {
        if let Some((_, counter)) = self.received.iter().find(|(other, _)| *other == reason) {
            counter.increment(bytes as u64);
        }
    }

    /// Records how many buckets anti-entropy compared, and how many differed.
    pub(super) fn compared(&self, buckets: usize, differing: usize) {
        self.equal.increment(buckets.saturating_sub(differing) as u64);
        self.differing.increment(differing as u64);
    }

    /// Records the size of a write.
    pub(super) fn writes(&self, bytes: usize) {
        self.write_size.record(bytes as f64);
    }
}

impl Calls {
    fn new(operation: &'static str) -> Self {
        Self {
            duration: histogram!("kvs_ring_operation_duration_seconds", "operation" => operation),
            errors: counter!("kvs_ring_operation_errors_total", "operation" => operation),
        }
    }

    /// Awaits a call, and records its duration and whether it failed.
    pub(super) async fn measure<T, E>(
        &self,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let began = Instant::now();
        let done = call.await;
        self.duration.record(began.elapsed());
        if done.is_err() {
            self.errors.increment(1);
        }
        done
    }
}
