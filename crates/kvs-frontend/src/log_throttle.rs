//! A rate limit for log lines that clients can cause.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

const WINDOW: Duration = Duration::from_secs(60);

/// Admits a fixed number of lines per minute.
pub struct Throttle {
    lines_max: u32,
    state: Mutex<State>,
}

struct State {
    window_start: Option<Instant>,
    lines: u32,
    suppressed: u64,
}

impl Throttle {
    pub const fn per_minute(lines_max: u32) -> Self {
        Self { lines_max, state: Mutex::new(State { window_start: None, lines: 0, suppressed: 0 }) }
    }

    /// If a line may be logged now, returns how many were suppressed since the last one.
    pub fn admit(&self) -> Option<u64> {
        let mut state = self.state.lock();
        if state.window_start.is_none_or(|start| start.elapsed() >= WINDOW) {
            (state.window_start, state.lines) = (Some(Instant::now()), 0);
        }
        if state.lines == self.lines_max {
            state.suppressed += 1;
            return None;
        }
        state.lines += 1;
        Some(std::mem::take(&mut state.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn excess_lines_are_counted() {
        let throttle = Throttle::per_minute(2);
        assert_eq!([(); 4].map(|()| throttle.admit()), [Some(0), Some(0), None, None]);
        tokio::time::advance(WINDOW).await;
        assert_eq!([(); 3].map(|()| throttle.admit()), [Some(2), Some(0), None]);
    }
}
