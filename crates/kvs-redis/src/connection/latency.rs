//! Times commands for the slow log and for the latency histograms, each registered when its command is first used.
//!
//! Time that a client chooses to wait is no latency. It counts neither for the blocking command, nor for the commands
//! that wait behind it in a pipeline.

use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use metrics::{Histogram, histogram};
use tokio::time::Instant;

use crate::call::Command;
use crate::commands::registry;
use crate::state::Blocking;

/// One histogram per command, in the order of [`registry::all`].
static DURATIONS: LazyLock<Vec<OnceLock<Histogram>>> =
    LazyLock::new(|| registry::all().iter().map(|_| OnceLock::new()).collect());

/// Measures the duration of one command.
pub(crate) struct Timer {
    duration: Option<&'static Histogram>,
    /// The command's start, plus the time before `resumed` in which its connection was blocked.
    started: Instant,
    /// The end of the command's wait for earlier commands.
    resumed: Instant,
    /// The state of a connection that may block, and its blocked time at `resumed`.
    blocking: Option<(Arc<Blocking>, Duration)>,
    /// Whether the command itself may block.
    is_blocking: bool,
}

impl Timer {
    /// Starts the timer. Unknown commands are not recorded.
    pub(crate) fn start(command: Option<&'static Command>) -> Self {
        let index = command.and_then(|command| registry::table().index_of(command));
        let duration = index.and_then(|index| DURATIONS.get(index)).zip(command);
        let duration = duration.map(|(duration, command)| {
            duration.get_or_init(|| {
                let name = command.name.to_ascii_lowercase();
                histogram!("kvs_redis_command_duration_seconds", "command" => name)
            })
        });
        let started = Instant::now();
        let is_blocking = command.is_some_and(Command::is_blocking);
        Self { duration, started, resumed: started, blocking: None, is_blocking }
    }

    /// Excludes the time in which the command is blocked, or waits for one that is.
    pub(crate) fn exclude_blocked_time(&mut self, blocking: &Arc<Blocking>) {
        self.blocking = Some((blocking.clone(), blocking.blocked_time()));
    }

    /// Excludes the time before `now` from the command's own time.
    pub(crate) fn resume(&mut self, now: Instant) {
        self.resumed = now;
        if let Some((blocking, before)) = &mut self.blocking {
            let blocked = blocking.blocked_time().saturating_sub(*before);
            self.started += blocked;
            *before += blocked;
        }
    }

    /// Records the time since the start, and returns the command's own time.
    pub(crate) fn stop(&self, now: Instant) -> Duration {
        // Any other command has been running, even if its connection was blocked on another key.
        let blocked = match &self.blocking {
            Some((it, before)) if self.is_blocking => it.blocked_time().saturating_sub(*before),
            _ => Duration::ZERO,
        };
        if let Some(duration) = self.duration {
            duration.record((now - self.started).saturating_sub(blocked));
        }
        (now - self.resumed).saturating_sub(blocked)
    }
}
