//! Limits the CPU time that a script's thread spends in Lua. Neither its commands nor a busy machine count against that.

use std::cell::Cell;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

/// An allowance for the part of a command that runs in Lua: creating, converting and collecting its arguments and its reply.
const COMMAND_OVERHEAD: Duration = Duration::from_micros(20);

thread_local! {
    /// The limit of the running script, and the thread's CPU time at which it is reached.
    static LIMIT: Cell<Option<(Duration, Duration)>> = const { Cell::new(None) };
    /// The limit can't be reached before this time. Reading the CPU clock takes a system call.
    static NEXT_CHECK: Cell<Option<Instant>> = const { Cell::new(None) };
}

fn used() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// Runs `script` with a limit, which [`exceeded`] checks.
pub(super) fn limited<T>(limit: Duration, script: impl FnOnce() -> T) -> T {
    LIMIT.set(Some((limit, used().saturating_add(limit))));
    NEXT_CHECK.set(None);
    let output = script();
    LIMIT.set(None);
    output
}

/// Runs `command` without counting its time.
pub(super) fn excluded<T>(command: impl FnOnce() -> T) -> T {
    let (started, output) = (used(), command());
    let time = used().saturating_sub(started) + COMMAND_OVERHEAD;
    LIMIT.set(LIMIT.get().map(|(limit, end)| (limit, end.saturating_add(time))));
    output
}

/// Returns the limit if the running script has exceeded it.
pub(super) fn exceeded() -> Option<Duration> {
    let (limit, end) = LIMIT.get().filter(|_| NEXT_CHECK.get() <= Some(Instant::now()))?;
    let Some(left) = end.checked_sub(used()) else { return Some(limit) };
    NEXT_CHECK.set(Instant::now().checked_add(left));
    None
}
