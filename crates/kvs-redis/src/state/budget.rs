//! The budgets for in-flight bytes, which adapt to the ring's latency.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use kvs::memory::Pool;
use parking_lot::Mutex;
use tokio::sync::Notify;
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
    pub(crate) reads: Arc<Budget>,
    pub(crate) writes: Arc<Budget>,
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
    /// The free permits. Tokio's semaphore would lock a mutex for each release.
    permits: AtomicUsize,
    /// Whether a command is waiting for permits, and what wakes it.
    has_waiter: AtomicBool,
    released: Notify,
    /// Only the first waiter requests permits, so that its request reflects the current size of the budget.
    queue: tokio::sync::Mutex<()>,
    /// How many times the budget is currently halved. Each halving doubles the permits that a byte takes.
    halvings: AtomicU32,
    halvings_max: u32,
    resized: Mutex<Instant>,
}

/// A part of a [`Budget`], returned when this is dropped.
pub(crate) struct Reservation {
    budget: Arc<Budget>,
    permits: usize,
    granted: Instant,
    has_waited: bool,
}

/// Keeps new commands from overtaking the first waiter.
struct Waiter<'a>(&'a AtomicBool);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::SeqCst);
    }
}

impl Budget {
    /// A budget between `bytes_max` and that size halved `halvings_max` times. It starts at its smallest.
    pub(super) fn new(bytes_max: usize, halvings_max: u32) -> Arc<Self> {
        Arc::new(Self {
            bytes_max,
            permits: AtomicUsize::new(bytes_max),
            has_waiter: AtomicBool::new(false),
            released: Notify::new(),
            queue: tokio::sync::Mutex::default(),
            halvings: AtomicU32::new(halvings_max),
            halvings_max,
            resized: Mutex::new(Instant::now()),
        })
    }

    /// Reserves `bytes`, or the whole budget if that is smaller. Returns `None` after waiting for [`WAIT_MAX`], which a busy
    /// machine may `stretch`.
    pub(crate) async fn reserve(
        self: &Arc<Self>,
        bytes: usize,
        stretch: impl FnOnce(Duration) -> Duration,
    ) -> Option<Reservation> {
        let at_once = if self.has_waiter.load(Ordering::SeqCst) { None } else { self.take(bytes) };
        let permits = match at_once {
            Some(permits) => permits,
            None => Box::pin(timeout(stretch(WAIT_MAX), self.wait_for(bytes))).await.ok()?,
        };
        let has_waited = at_once.is_none();
        Some(Reservation { budget: self.clone(), permits, granted: Instant::now(), has_waited })
    }

    /// Takes the permits for `bytes` if they are free, and returns their number.
    fn take(&self, bytes: usize) -> Option<usize> {
        let permits = self.permits_for(bytes);
        let rest = |free: usize| free.checked_sub(permits);
        self.permits.try_update(Ordering::SeqCst, Ordering::SeqCst, rest).ok().map(|_| permits)
    }

    /// Like [`take`](Self::take), but waits in line.
    async fn wait_for(&self, bytes: usize) -> usize {
        let _first = self.queue.lock().await;
        self.has_waiter.store(true, Ordering::SeqCst);
        let _waiter = Waiter(&self.has_waiter);
        loop {
            match self.take(bytes) {
                Some(permits) => return permits,
                None => self.released.notified().await,
            }
        }
    }

    fn permits_for(&self, bytes: usize) -> usize {
        bytes.saturating_mul(1 << self.halvings.load(Ordering::Relaxed)).min(self.bytes_max)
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

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.permits.fetch_add(self.permits, Ordering::SeqCst);
        if self.budget.has_waiter.load(Ordering::SeqCst) {
            self.budget.released.notify_one();
        }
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
    use futures_util::future::{FutureExt, join_all};
    use tokio::time::sleep;

    use super::*;

    /// Runs rounds of 32 commands of one byte, which take `time` each.
    async fn run(budget: &Arc<Budget>, time: Duration) {
        for _ in 0..20 {
            let command = |_| async move {
                let _reservation = budget.reserve(1, |wait| wait).await;
                sleep(time).await;
            };
            join_all((0..32).map(command)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_machine_waits_longer() {
        let budget = Budgets::default().reads;
        let _running = budget.reserve(usize::MAX, |wait| wait).await;
        let began = Instant::now();
        assert!(budget.reserve(usize::MAX, |wait| wait * 8).await.is_none());
        assert_eq!(began.elapsed(), WAIT_MAX * 8);
    }

    #[tokio::test(start_paused = true)]
    async fn the_budget_grows_while_commands_are_fast_and_shrinks_when_they_are_slow() {
        let budget = Budget::new(16, 3);
        assert_eq!(budget.permits_for(1), 8);
        run(&budget, FAST / 2).await;
        assert_eq!(budget.permits_for(1), 1);
        run(&budget, SLOW * 2).await;
        assert_eq!(budget.permits_for(1), 8);
        assert!(budget.reserve(1_000, |wait| wait).await.is_some(), "a large command runs alone");
    }

    #[tokio::test(start_paused = true)]
    async fn small_commands_queue_behind_a_large_one_until_it_gives_up() {
        let budget = Budget::new(16, 0);
        let _running = budget.reserve(8, |wait| wait).await.unwrap();
        let mut large = Box::pin(budget.reserve(16, |wait| wait));
        assert!((&mut large).now_or_never().is_none());
        assert!(budget.reserve(1, |wait| wait).now_or_never().is_none());
        assert!(large.await.is_none());
        assert!(budget.reserve(8, |wait| wait).now_or_never().flatten().is_some());
    }
}
