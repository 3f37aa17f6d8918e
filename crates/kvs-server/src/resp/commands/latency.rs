//! Times commands for the slow log and for the latency histograms, each registered when its command is first used.

use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use metrics::{Histogram, histogram};
use tokio::time::Instant;

use super::{Command, registry};
use crate::resp::blocking::Blocking;

/// One histogram per command, in the order of [`registry::all`].
static DURATIONS: LazyLock<Vec<OnceLock<Histogram>>> =
    LazyLock::new(|| registry::all().iter().map(|_| OnceLock::new()).collect());

/// Measures the duration of one command.
pub(crate) struct Timer {
    duration: Option<&'static Histogram>,
    started: Instant,
    /// The end of the command's wait for earlier commands.
    resumed: Instant,
    /// For a blocking command: its connection's state, and that connection's blocked time at `resumed`.
    blocking: Option<(Arc<Blocking>, Duration)>,
}

impl Timer {
    /// Starts the timer. Unknown commands are not recorded.
    pub(crate) fn start(command: Option<&'static Command>) -> Self {
        let index = command.and_then(|command| registry::all().element_offset(command));
        let duration = index.and_then(|index| DURATIONS.get(index)).zip(command);
        let duration = duration.map(|(duration, command)| {
            duration.get_or_init(|| {
                let name = command.name.to_ascii_lowercase();
                histogram!("kvs_redis_command_duration_seconds", "command" => name)
            })
        });
        let started = Instant::now();
        Self { duration, started, resumed: started, blocking: None }
    }

    /// Excludes the time that the connection is blocked from the command's own time.
    pub(crate) fn exclude_blocked_time(&mut self, blocking: &Arc<Blocking>) {
        self.blocking = Some((blocking.clone(), blocking.blocked_time()));
    }

    /// Excludes the time before `now` from the command's own time.
    pub(crate) fn resume(&mut self, now: Instant) {
        self.resumed = now;
        if let Some((blocking, before)) = &mut self.blocking {
            *before = blocking.blocked_time();
        }
    }

    /// Records the time since the start, and returns the command's own time.
    pub(crate) fn stop(&self, now: Instant) -> Duration {
        if let Some(duration) = self.duration {
            duration.record(now - self.started);
        }
        let blocked = self.blocking.as_ref().map(|(it, before)| it.blocked_time() - *before);
        (now - self.resumed).saturating_sub(blocked.unwrap_or_default())
    }
}
