//! Command latency histograms, each registered when its command is first used.

use std::sync::{LazyLock, OnceLock};

use metrics::{Histogram, histogram};
use tokio::time::Instant;

use super::{Command, registry};

/// One histogram per command, in the order of [`registry::all`].
static DURATIONS: LazyLock<Vec<OnceLock<Histogram>>> =
    LazyLock::new(|| registry::all().iter().map(|_| OnceLock::new()).collect());

/// Measures the duration of one command.
pub(crate) struct Timer {
    duration: Option<&'static Histogram>,
    started: Instant,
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
        Self { duration, started: Instant::now() }
    }

    /// Records the time since the start.
    pub(crate) fn stop(&self) {
        if let Some(duration) = self.duration {
            duration.record(self.started.elapsed());
        }
    }
}
