//! The budgets for in-flight bytes, which adapt to the ring's latency.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use kvs::memory::Pool;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

/// How long a command waits for its reservation.
const WAIT_MAX: Duration = Duration::from_secs(4);
/// A command that runs longer halves the budget. This is well below the time after which an owner gives up on a commit.
const SLOW: Duration = Duration::from_millis(500);
/// A command that had to wait and then runs faster than this doubles the budget.
const FAST: Duration = Duration::from_millis(100);
/// The copies of a write that a node holds while it runs.
const WRITE_COPIES: usize = 4;
/// On a slow or busy ring, the write budget is halved up to this many times, so that writes commit before their owners give up.
const WRITE_HALVINGS_MAX: u32 = 4;

/// Returns the bytes of replies that may be assembled at once. The other half of the pool is for those that are being sent.
pub(crate) fn read_bytes() -> usize {
    Pool::Replies.bytes() / 2
}

/// The budgets of a node.
#[derive(Debug)]
pub(crate) struct Budgets {
    pub(crate) reads: Budget,
    pub(crate) writes: Budget,
}

impl Default for Budgets {
    fn default() -> Self {
        Self {
            reads: Budget::new(read_bytes(), 0),
            // At most half of what may wait for one peer, so that replication keeps up.
            writes: Budget::new(Pool::Writes.bytes() / WRITE_COPIES, WRITE_HALVINGS_MAX),
        }
    }
}

/// Bytes that may be in flight, granted in order of arrival.
#[derive(Debug)]
pub(crate) struct Budget {
    bytes_max: usize,
    permits: Semaphore,
    /// Only the first waiter requests permits, so that its request reflects the current size of the budget.
    queue: tokio::sync::Mutex<()>,
    /// How many times the budget is currently halved. Each halving doubles the permits that a byte takes.
    halvings: AtomicU32,
    halvings_max: u32,
    resized: Mutex<Instant>,
}

/// A part of a [`Budget`], returned when this is dropped.
pub(crate) struct Reservation<'a> {
    budget: &'a Budget,
    _permit: SemaphorePermit<'a>,
    granted: Instant,
    has_waited: bool,
}

impl Budget {
    /// A budget between `bytes_max` and that size halved `halvings_max` times. It starts at its smallest.
    pub(super) fn new(bytes_max: usize, halvings_max: u32) -> Self {
        Self {
            bytes_max,
            permits: Semaphore::new(bytes_max),
            queue: tokio::sync::Mutex::default(),
            halvings: AtomicU32::new(halvings_max),
            halvings_max,
            resized: Mutex::new(Instant::now()),
        }
    }

    /// Reserves `bytes`, or the whole budget if that is smaller. Returns `None` after waiting for [`WAIT_MAX`].
    pub(crate) async fn reserve(&self, bytes: usize) -> Option<Reservation<'_>> {
        let (permit, has_waited) = match self.permits.try_acquire_many(self.permits_for(bytes)) {
            Ok(permit) => (permit, false),
            Err(_none_left) => {
                let waiting = async {
                    let _first = self.queue.lock().await;
                    self.permits.acquire_many(self.permits_for(bytes)).await
                };
                (Box::pin(timeout(WAIT_MAX, waiting)).await.ok()?.ok()?, true)
            }
        };
        Some(Reservation { budget: self, _permit: permit, granted: Instant::now(), has_waited })
    }

    fn permits_for(&self, bytes: usize) -> u32 {
        let permits = bytes.saturating_mul(1 << self.halvings.load(Ordering::Relaxed));
        u32::try_from(permits.min(self.bytes_max)).unwrap_or(u32::MAX)
    }

    /// Changes the number of halvings, unless the last change is too recent to have shown its effect.
    fn resize(&self, by: i32, pause: Duration) {
        let halvings = self.halvings.load(Ordering::Relaxed);
        let wanted = halvings.saturating_add_signed(by).min(self.halvings_max);
        if wanted == halvings {
            return;
        }
        let mut resized = self.resized.lock();
        if resized.elapsed() >= pause {
            *resized = Instant::now();
            self.halvings.store(wanted, Ordering::Relaxed);
        }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        let took = self.granted.elapsed();
        if took > SLOW {
            self.budget.resize(1, FAST);
        } else if took < FAST && self.has_waited {
            self.budget.resize(-1, SLOW);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    /// Runs rounds of 32 commands of one byte, which take `time` each.
    async fn run(budget: &Budget, time: Duration) {
        for _ in 0..20 {
            let command = |_| async move {
                let _reservation = budget.reserve(1).await;
                sleep(time).await;
            };
            join_all((0..32).map(command)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_budget_grows_while_commands_are_fast_and_shrinks_when_they_are_slow() {
        let budget = Budget::new(16, 3);
        assert_eq!(budget.permits_for(1), 8);
        run(&budget, FAST / 2).await;
        assert_eq!(budget.permits_for(1), 1);
        run(&budget, SLOW * 2).await;
        assert_eq!(budget.permits_for(1), 8);
        assert!(budget.reserve(1_000).await.is_some(), "a large command runs alone");
    }
}
