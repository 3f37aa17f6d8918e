//! Keeps a runtime polling its sockets and timers while one task occupies a worker thread.
//!
//! Only one of tokio's idle workers waits for I/O. If an event wakes a single task, that worker runs it, and the others
//! keep sleeping. This saves a context switch, but until the task yields, no connection is read and no ping is sent.
//! So a thread looks for a worker that has stayed busy, and then wakes another one by spawning an empty task.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use tokio::runtime::Handle;

/// The interval between two checks. Other workers take over within two of them.
const PERIOD: Duration = Duration::from_millis(25);

/// Watches a runtime until it is dropped.
pub(super) struct Watchdog {
    _stop: mpsc::Sender<()>,
}

impl Watchdog {
    /// Starts watching the current runtime. A runtime with one worker needs no thread for that.
    pub(super) fn start() -> Self {
        let (runtime, (stop, stopped)) = (Handle::current(), mpsc::channel());
        if runtime.metrics().num_workers() > 1 {
            let thread = thread::Builder::new().name("kvs-watchdog".to_owned());
            if let Err(error) = thread.spawn(move || watch(&runtime, &stopped)) {
                tracing::warn!(%error, "could not start a thread, so a long command may delay this node's other work");
            }
        }
        Self { _stop: stop }
    }
}

fn watch(runtime: &Handle, stopped: &mpsc::Receiver<()>) {
    let metrics = runtime.metrics();
    let mut counts = vec![0; metrics.num_workers()];
    while stopped.recv_timeout(PERIOD) == Err(RecvTimeoutError::Timeout) {
        let mut is_any_busy = false;
        for (worker, count) in counts.iter_mut().enumerate() {
            // The count is odd while the worker is parked.
            let before = std::mem::replace(count, metrics.worker_park_unpark_count(worker));
            is_any_busy |= *count == before && count.is_multiple_of(2);
        }
        if is_any_busy {
            runtime.spawn(async {});
        }
    }
}
