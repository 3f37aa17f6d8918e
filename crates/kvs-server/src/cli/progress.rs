//! Progress of long work: a bar on the standard error, if that is a terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

/// How often a spinner turns.
const SPINNER_INTERVAL: Duration = Duration::from_millis(100);

/// What is counted.
#[derive(Clone, Copy)]
pub(crate) enum Unit {
    Bytes,
    Rows,
    Entries,
    Records,
}

/// A sign of life of work that doesn't say how far it is, drawn like a [`bar`].
pub(crate) fn spinner(hidden: bool, what: &'static str) -> ProgressBar {
    if hidden {
        return ProgressBar::hidden();
    }
    let spinner = drawn(None, "{msg} {spinner} {elapsed}", what);
    spinner.enable_steady_tick(SPINNER_INTERVAL);
    spinner
}

/// It is seen at once, in its own style, however soon the work is done.
fn drawn(total: Option<u64>, template: &str, what: &'static str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr());
    let bar = bar.with_style(style(template));
    bar.set_message(what);
    bar
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_spinner())
}

/// A bar that is drawn in a terminal and not in a pipe, unless it is `hidden`. It vanishes with its
/// last handle.
pub(crate) fn bar(hidden: bool, what: &'static str, unit: Unit, total: Option<u64>) -> ProgressBar {
    if hidden {
        return ProgressBar::hidden();
    }
    let template = match (unit, total) {
        (Unit::Bytes, Some(_)) => "{msg} {wide_bar} {bytes}/{total_bytes} {bytes_per_sec} {eta}",
        (Unit::Bytes, None) => "{msg} {spinner} {bytes} {bytes_per_sec}",
        (Unit::Rows, Some(_)) => "{msg} {wide_bar} {human_pos}/{human_len} rows {eta}",
        (Unit::Rows, None) => "{msg} {spinner} {human_pos} rows",
        (Unit::Entries, _) => "{msg} {wide_bar} {human_pos}/{human_len} entries {eta}",
        (Unit::Records, _) => "{msg} {wide_bar} {human_pos}/{human_len} records {eta}",
    };
    drawn(total, template, what)
}
