//! Polling for tests without an async runtime. Each function panics after [`TIMEOUT`].

use std::fmt::Debug;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Maximum time to wait for a condition.
pub const TIMEOUT: Duration = Duration::from_secs(120);
/// The polling interval doubles from two milliseconds up to this.
pub const PERIOD: Duration = Duration::from_millis(50);

/// Polls until `poll` returns a value. The panic has the message from `problem`.
#[track_caller]
pub fn until<T>(problem: impl Fn() -> String, mut poll: impl FnMut() -> Option<T>) -> T {
    let Ok(found) = attempts(|| poll().ok_or(())) else { panic!("{}", problem()) };
    found
}

/// Like [`until`], with a fixed message.
#[track_caller]
pub fn until_some<T>(problem: &str, poll: impl FnMut() -> Option<T>) -> T {
    until(|| problem.to_owned(), poll)
}

/// Polls until `holds` returns `true`.
#[track_caller]
pub fn until_true(problem: &str, mut holds: impl FnMut() -> bool) {
    until_some(problem, || holds().then_some(()));
}

/// Polls until `read` returns a string that contains `part`, and returns that string.
#[track_caller]
pub fn until_contains(part: &str, mut read: impl FnMut() -> String) -> String {
    let attempt = || {
        let text = read();
        if text.contains(part) { Ok(text) } else { Err(text) }
    };
    retry(&format!("{part:?} is missing"), attempt)
}

/// Repeats `attempt` until it succeeds. The panic shows `problem` and the last error.
#[track_caller]
pub fn retry<T, E: Debug>(problem: &str, attempt: impl FnMut() -> Result<T, E>) -> T {
    match attempts(attempt) {
        Ok(value) => value,
        Err(error) => panic!("{problem}: {error:?}"),
    }
}

#[expect(clippy::disallowed_methods, reason = "real processes live in real time")]
fn attempts<T, E>(mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let (deadline, mut period) = (Instant::now() + TIMEOUT, Duration::from_millis(2));
    loop {
        let result = attempt();
        if result.is_ok() || Instant::now() >= deadline {
            return result;
        }
        sleep(period);
        period = PERIOD.min(period * 2);
    }
}
