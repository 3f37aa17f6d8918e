//! How long commands take: a histogram for each, made when it comes first.

use std::sync::OnceLock;

use metrics::{Histogram, histogram};
use tokio::time::Instant;

use super::registry::{COMMANDS, Command};

static DURATIONS: [OnceLock<Histogram>; COMMANDS.len()] =
    [const { OnceLock::new() }; COMMANDS.len()];

/// A command that has begun.
pub(crate) struct Timer {
    duration: Option<&'static Histogram>,
    began: Instant,
}

impl Timer {
    /// Begins now. What is no command is not timed.
    pub(crate) fn start(command: Option<&'static Command>) -> Self {
        let place = command.and_then(|command| COMMANDS.element_offset(command));
        let duration = place.and_then(|place| DURATIONS.get(place)).zip(command);
        let duration = duration.map(|(duration, command)| {
            duration.get_or_init(|| {
                let name = command.name.to_ascii_lowercase();
                histogram!("kvs_redis_command_duration_seconds", "command" => name)
            })
        });
        Self { duration, began: Instant::now() }
    }

    /// The reply is there.
    pub(crate) fn stop(&self) {
        if let Some(duration) = self.duration {
            duration.record(self.began.elapsed());
        }
    }
}
