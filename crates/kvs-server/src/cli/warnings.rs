//! Prints the warnings that shared code logs, because the command line has no log.

use std::fmt::Debug;

use kvs_frontend::message;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, SubscriberExt as _};

/// From now on, prints each warning of the module `target` and its submodules on stderr.
pub(crate) fn print_from(target: &'static str, is_json: bool) {
    let filter = Targets::new().with_target(target, Level::WARN);
    let subscriber = tracing_subscriber::registry().with(Notes { is_json }).with(filter);
    // This fails only if the process already has a log, which then gets the warnings.
    let _ = tracing::subscriber::set_global_default(subscriber);
}

/// Prints the fields `message` and `error` of each event as a note.
struct Notes {
    is_json: bool,
}

impl<S: Subscriber> Layer<S> for Notes {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut parts = Vec::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            if matches!(field.name(), "message" | "error") {
                parts.push(format!("{value:?}"));
            }
        });
        message::note(&parts.join(": "), self.is_json);
    }
}
