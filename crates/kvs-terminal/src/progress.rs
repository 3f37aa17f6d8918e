//! Progress bars, drawn on stderr if it is a terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

/// The animation interval of a spinner.
const SPINNER_INTERVAL: Duration = Duration::from_millis(100);

/// The unit that a progress bar counts.
#[derive(Clone, Copy)]
pub enum Unit {
    /// Bytes of a file or an archive.
    Bytes,
    /// Rows of a store or a table.
    Rows,
    /// Entries of feeds.
    Entries,
    /// Records.
    Records,
    /// Anything else, of which only the finished share is shown.
    Percent,
}

/// Returns a spinner for work of unknown length. It is drawn under the same conditions as a [`bar`].
pub fn spinner(hidden: bool, label: &'static str) -> ProgressBar {
    if hidden {
        return ProgressBar::hidden();
    }
    let spinner = create(None, "{msg} {spinner} {elapsed}", label);
    spinner.enable_steady_tick(SPINNER_INTERVAL);
    spinner
}

/// Creates a bar. Setting the message last draws it immediately in the right style, even for short work.
fn create(total: Option<u64>, template: &str, label: &'static str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr());
    let bar = bar.with_style(style(template));
    bar.set_message(label);
    bar
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_spinner())
}

/// Returns a progress bar, which is drawn only on a terminal and only if not `hidden`. Dropping its last handle clears
/// it.
pub fn bar(hidden: bool, label: &'static str, unit: Unit, total: Option<u64>) -> ProgressBar {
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
        (Unit::Percent, _) => "{msg} {wide_bar} {percent}% {eta}",
    };
    create(total, template, label)
}
