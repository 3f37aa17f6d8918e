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

pub(super) struct Dispatch {
    /// The number of [batches](Driver::batch) in progress.
    batches: AtomicUsize,
    /// Whether each lane has a task that has yet to take its work.
    is_scheduled: Box<[AtomicBool]>,
}

impl Dispatch {
    pub(super) fn new(lanes: usize) -> Self {
        let is_scheduled = (0..lanes.max(1)).map(|_| AtomicBool::new(false)).collect();
        Self { batches: AtomicUsize::new(0), is_scheduled }
    }

    /// Records whether a lane has a task, and returns whether it had one.
    fn set_scheduled(&self, lane: usize, is_scheduled: bool) -> bool {
        self.is_scheduled.get(lane).is_some_and(|it| it.swap(is_scheduled, Ordering::SeqCst))
    }
}

impl Driver {
    /// Runs `steps`, and then starts what they queued. They therefore share one disk write and one request per node.
    pub(super) fn batch(self: &Arc<Self>, steps: impl FnOnce()) {
        self.dispatch.batches.fetch_add(1, Ordering::SeqCst);
        let _guard = BatchGuard(self);
        steps();
    }

    /// Starts the work that was just queued in `lane`, unless the end of a batch will.
    pub(super) fn dispatch(self: &Arc<Self>, lane: usize) {
        if self.dispatch.batches.load(Ordering::SeqCst) == 0 {
            self.schedule_lane(lane);
        }
    }

    fn schedule_lane(self: &Arc<Self>, lane: usize) {
        let is_ready = self.writer.queue.is_ready(lane) || self.outbox.is_ready(lane);
        if !is_ready || self.dispatch.set_scheduled(lane, true) {
            return;
        }
        let driver = self.clone();
        spawn(async move {
            // Let other ready tasks queue their work first, which is cheaper than another write or request.
            yield_now().await;
            driver.dispatch.set_scheduled(lane, false);
            let requests = driver.outbox.take(lane).into_iter().map(|it| driver.send_request(it));
            join(join_all(requests), driver.write_next(lane)).await;
        });
    }
}

/// Ends a batch on drop, even if a step panics.
struct BatchGuard<'a>(&'a Arc<Driver>);

impl Drop for BatchGuard<'_> {
    fn drop(&mut self) {
        let Self(driver) = self;
        driver.dispatch.batches.fetch_sub(1, Ordering::SeqCst);
        (0..driver.dispatch.is_scheduled.len()).for_each(|lane| driver.schedule_lane(lane));
    }
}
