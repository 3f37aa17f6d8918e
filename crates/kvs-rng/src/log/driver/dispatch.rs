//! Starts the disk writes and the requests that the buckets have queued.
//!
//! One task starts everything that a lane has ready: a request to each peer, and then a write. A task for each of them
//! would make the runtime wake a second thread, which costs more than their work. The task ends with those replies and
//! that write. Work that is queued in the meantime gets a new task, so a busy node still sends and writes in parallel.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures_util::future::{join, join_all};
use kvs_core::env::spawn;
use tokio::task::yield_now;

use super::Driver;

/// One command queues fewer writes and messages than this.
const BUSY_ITEMS: usize = 8;

pub(super) struct Dispatch {
    /// The number of [batches](Driver::batch) in progress.
    batches: AtomicUsize,
    lanes: Box<[Lane]>,
}

#[derive(Default)]
struct Lane {
    /// Whether a task has yet to take the lane's work.
    is_scheduled: AtomicBool,
    /// The number of tasks that have a request or a write in flight.
    running: AtomicUsize,
    /// The number of writes and messages that were queued for the next task, and for the previous one.
    queued: AtomicUsize,
    taken: AtomicUsize,
}

impl Dispatch {
    pub(super) fn new(lanes: usize) -> Self {
        let lanes = (0..lanes.max(1)).map(|_| Lane::default()).collect();
        Self { batches: AtomicUsize::new(0), lanes }
    }
}

impl Lane {
    /// Returns whether other commands are likely to queue work soon.
    fn is_busy(&self) -> bool {
        self.running.load(Ordering::Relaxed) > 0 || self.taken.load(Ordering::Relaxed) >= BUSY_ITEMS
    }
}

impl Driver {
    /// Runs `steps`, and then starts what they queued. They therefore share one disk write and one request per node.
    pub(crate) fn batch(self: &Arc<Self>, steps: impl FnOnce()) {
        self.dispatch.batches.fetch_add(1, Ordering::SeqCst);
        let _guard = BatchGuard(self);
        steps();
    }

    /// Starts the work that was just queued in `lane`, unless the end of a batch will.
    pub(super) fn dispatch(self: &Arc<Self>, lane: usize) {
        if let Some(state) = self.dispatch.lanes.get(lane) {
            state.queued.fetch_add(1, Ordering::Relaxed);
        }
        if self.dispatch.batches.load(Ordering::SeqCst) == 0 {
            self.schedule_lane(lane);
        }
    }

    fn schedule_lane(self: &Arc<Self>, lane: usize) {
        let Some(state) = self.dispatch.lanes.get(lane) else { return };
        let is_ready = self.writer.queue.is_ready(lane) || self.outbox.is_ready(lane);
        if is_ready && !state.is_scheduled.swap(true, Ordering::SeqCst) {
            spawn(self.clone().run_lane(lane));
        }
    }

    async fn run_lane(self: Arc<Self>, lane: usize) {
        let Some(state) = self.dispatch.lanes.get(lane) else { return };
        // Let other ready tasks queue their work first, which is cheaper than another sync, write or request. A lone command
        // skips that, because tokio wakes a second thread after a yield.
        if self.syncs || state.is_busy() {
            yield_now().await;
        }
        state.is_scheduled.store(false, Ordering::SeqCst);
        state.taken.store(state.queued.swap(0, Ordering::Relaxed), Ordering::Relaxed);
        let ready = async {
            state.running.fetch_add(1, Ordering::Relaxed);
            let requests = self.outbox.take(lane).into_iter().map(|it| self.send_request(it));
            join(join_all(requests), self.write_next(lane)).await;
            state.running.fetch_sub(1, Ordering::Relaxed);
        };
        let deferred = async {
            if self.outbox.wait_for_deferred(lane).await {
                self.dispatch(lane);
            }
        };
        // The timer starts first, or the end of the write would start another task for it.
        join(deferred, ready).await;
    }
}

/// Ends a batch on drop, even if a step panics.
struct BatchGuard<'a>(&'a Arc<Driver>);

impl Drop for BatchGuard<'_> {
    fn drop(&mut self) {
        let Self(driver) = self;
        driver.dispatch.batches.fetch_sub(1, Ordering::SeqCst);
        (0..driver.dispatch.lanes.len()).for_each(|lane| driver.schedule_lane(lane));
    }
}
