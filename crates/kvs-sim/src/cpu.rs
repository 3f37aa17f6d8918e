//! A simulated CPU, which other processes can keep busy.
//!
//! On an idle machine, work takes no time. On a busy one, a node pays for each row that it reads or writes, and is paused
//! until it has paid. A pause holds a task only when that task next yields, so a command that never yields keeps its
//! node silent for all of its cost, as it would on a real thread. The node is also paused at random, for the time slices
//! of the other processes.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::Pause;
use parking_lot::Mutex;

use crate::random::Draw;

/// What the work on a row takes on a busy machine, including the wait for the CPU.
pub(crate) const GET: Duration = Duration::from_micros(1_000);
pub(crate) const SCAN_OR_WRITE: Duration = Duration::from_micros(100);
/// A node is preempted once it has done this much work.
const SLICE: Duration = Duration::from_millis(50);
/// After each tick in which it ran, a node is preempted with this probability in percent.
const PREEMPTED_PERCENT: u64 = 20;
/// The longest usual wait for the CPU, and the longest of one wait in [`LONG_EVERY`].
const WAIT_MS_MAX: u64 = 150;
const LONG_WAIT_MS_MAX: u64 = 1_200;
const LONG_EVERY: u64 = 20;
/// The load builds up: none of a node's first waits is long.
const SHORT_WAITS: u64 = 20;

/// The CPU of one machine. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cpu {
    pause: Pause,
    /// `None` while the machine is idle.
    busy: Arc<Mutex<Option<Busy>>>,
}

#[derive(Debug, Default)]
struct Busy {
    /// The work that the node has done, but not waited for.
    debt: Duration,
    /// When a paused node runs again.
    resumes_ms: Option<u64>,
    /// The number of pauses so far.
    waits: u64,
    /// The most work that the node has done without yielding.
    debt_max: Duration,
}

impl Cpu {
    /// Creates the CPU of the process that `pause` holds.
    pub(crate) fn new(pause: Pause) -> Self {
        Self { pause, busy: Arc::default() }
    }

    /// Starts or stops the other processes.
    pub(crate) fn set_busy(&self, is_busy: bool) {
        if std::mem::replace(&mut *self.busy.lock(), is_busy.then(Busy::default)).is_some() {
            self.pause.end();
        }
    }

    /// Charges the running node for work.
    pub(crate) fn charge(&self, cost: Duration) {
        if let Some(busy) = &mut *self.busy.lock() {
            busy.debt += cost;
            busy.debt_max = busy.debt_max.max(busy.debt);
            if busy.debt >= SLICE {
                self.pause.begin();
            }
        }
    }

    /// Returns the longest time for which the node's own work has kept its other tasks waiting, since the machine became busy.
    pub(crate) fn longest_run(&self) -> Duration {
        self.busy.lock().as_ref().map_or(Duration::ZERO, |busy| busy.debt_max)
    }

    /// Pauses or resumes the node. Call it before each tick.
    pub(crate) fn schedule(&self, now_ms: u64, draw: &Draw) {
        let Some(busy) = &mut *self.busy.lock() else { return };
        match busy.resumes_ms {
            Some(at) if now_ms < at => {}
            Some(_) => {
                busy.resumes_ms = None;
                self.pause.end();
            }
            None if busy.debt >= SLICE || draw.chance(PREEMPTED_PERCENT) => {
                let debt_ms = std::mem::take(&mut busy.debt).as_millis() as u64;
                busy.waits += 1;
                let is_long = busy.waits > SHORT_WAITS && draw.below(LONG_EVERY) == 0;
                let wait_ms = draw.below(if is_long { LONG_WAIT_MS_MAX } else { WAIT_MS_MAX });
                busy.resumes_ms = Some(now_ms + debt_ms.max(wait_ms));
                self.pause.begin();
            }
            None => {}
        }
    }
}
