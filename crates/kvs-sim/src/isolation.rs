//! Makes runs independent of earlier runs in the same process.
//!
//! `tokio` numbers tasks per process, and a runtime that shuts down drops its tasks in an order that depends on those
//! numbers (modulo its number of task lists). What crashing nodes send would therefore depend on earlier runs. So
//! simulations run one at a time, and each starts at a task number with the same remainder.

use parking_lot::{Mutex, MutexGuard};

/// A multiple of the number of task lists in a single-threaded runtime.
const LISTS: u64 = 1 << 10;

static RUNNING: Mutex<()> = Mutex::new(());

/// Waits until no other simulation runs in this process, and returns a guard that excludes others.
pub(crate) fn isolate() -> MutexGuard<'static, ()> {
    let guard = RUNNING.lock();
    if let Ok(runtime) = tokio::runtime::Builder::new_current_thread().build() {
        let number = || runtime.spawn(async {}).id().to_string().parse::<u64>();
        while number().is_ok_and(|number| number % LISTS != 0) {}
    }
    guard
}
