//! Sets up logging to stderr. From then on, everything that the process writes there passes through the [`LogQueue`].

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};
use std::panic::{self, PanicHookInfo};
use std::sync::{Arc, OnceLock};
use std::thread;

use clap::ValueEnum;
use kvs_frontend::access::AUDIT_WRITES_TARGET;
use kvs_frontend::error::{Failure, Result};
use serde::Serialize;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, reload};

use super::log_queue::LogQueue;

const TARGET: &str = "kvs::serve::logging";

static QUEUE: OnceLock<Arc<LogQueue>> = OnceLock::new();

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The default filter. `openraft` is silenced because it logs its internals at `info`, and every attempt to reach a
/// failed node as an error. The transport reports those failures more usefully.
pub(super) const FILTER_DEFAULT: &str = "info,openraft=off";
/// A filter that shows only warnings and errors.
pub(crate) const FILTER_QUIET: &str = "warn,openraft=off";

/// A handle that changes the level of the global logger.
pub(super) struct Logger {
    default_filter: String,
    audits_writes: bool,
    /// The filter in use.
    current: String,
    install: Box<dyn Fn(EnvFilter) -> Result<(), reload::Error> + Send + Sync>,
}

impl Logger {
    /// Installs the global logger, unless one is already installed. `level` overrides `default_filter`.
    ///
    /// # Errors
    /// Fails if `level` contains an unknown level, or if the log's thread can't start.
    pub(super) fn start(
        format: LogFormat,
        level: Option<&str>,
        default_filter: &str,
        audits_writes: bool,
    ) -> Result<Self> {
        let filter = filter_for(level, default_filter, audits_writes)
            .map_err(|problem| Failure::Refused(format!("--log-level, KVS_LOG: {problem}")))?;
        start_queue().map_err(|source| Failure::input("cannot start the log's thread", source))?;
        let current = filter.to_string();
        let (filter, handle) = reload::Layer::new(filter);
        let log = tracing_subscriber::registry().with(filter);
        let lines = tracing_subscriber::fmt::layer().with_writer(Line::default);
        // An error means that a logger is already installed, which is fine.
        let _ = match format {
            LogFormat::Text => log.with(lines).try_init(),
            LogFormat::Json => log.with(lines.json().flatten_event(true)).try_init(),
        };
        let install = Box::new(move |filter: EnvFilter| handle.reload(filter));
        Ok(Self { default_filter: default_filter.to_owned(), audits_writes, current, install })
    }

    /// Changes the level, or restores the default.
    pub(super) fn set_level(&mut self, level: Option<&str>) -> Result {
        let refused = |problem: String| Failure::Refused(format!("log-level: {problem}"));
        let filter =
            filter_for(level, &self.default_filter, self.audits_writes).map_err(refused)?;
        let level = filter.to_string();
        if level != self.current {
            (self.install)(filter).map_err(|error| refused(error.to_string()))?;
            // A warning, so that a quieter level is confirmed too.
            tracing::warn!(target: TARGET, filter = level, "changed the log level");
            self.current = level;
        }
        Ok(())
    }
}

fn start_queue() -> io::Result<()> {
    let mut total = 0;
    let report = move |lines| {
        total += lines;
        // An error, so that every level but `off` shows it.
        tracing::error!(target: TARGET, lines, total, "dropped log lines, because stderr was blocked or failing");
    };
    if QUEUE.set(LogQueue::start(io::stderr(), report)?).is_ok() {
        panic::set_hook(Box::new(log_panic));
    }
    Ok(())
}

/// Replaces the default hook, which writes to stderr itself. It waits for the log, because the process may abort next.
fn log_panic(panic: &PanicHookInfo<'_>) {
    let (thread, backtrace) = (thread::current(), Backtrace::capture());
    let mut text = escaped(&format!("thread '{}' {panic}", thread.name().unwrap_or("<unnamed>")));
    if backtrace.status() == BacktraceStatus::Captured {
        text += &backtrace.to_string();
    }
    write(text);
    flush();
}

/// Writes `text` to stderr, after the lines that were logged before it. Without a log, it writes at once.
pub(crate) fn write(text: String) {
    match QUEUE.get() {
        Some(queue) => queue.push(text),
        // A failure to write to stderr cannot be reported anywhere.
        None => drop(io::stderr().write_all(text.as_bytes())),
    }
}

/// Waits until the log is written, but not for long if it has stalled.
pub(super) fn flush() {
    if let Some(queue) = QUEUE.get() {
        queue.flush();
    }
}

/// Calls [`flush`] when the main thread returns or unwinds.
pub(crate) struct FlushOnDrop;

impl Drop for FlushOnDrop {
    fn drop(&mut self) {
        flush();
    }
}

/// Returns the filter for a `--log-level`. `openraft` stays silent unless it is named.
fn filter_for(
    level: Option<&str>,
    default_filter: &str,
    audits_writes: bool,
) -> Result<EnvFilter, String> {
    let mut spec = match level.filter(|level| !level.trim().is_empty()) {
        Some(level) if level.contains("openraft") => level.to_owned(),
        Some(level) => format!("{level},openraft=off"),
        None => default_filter.to_owned(),
    };
    if audits_writes {
        spec += &format!(",{AUDIT_WRITES_TARGET}=debug");
    }
    filter(&spec)
}

/// Buffers one event and queues it as exactly one line, so that text from a client or another node cannot
/// forge a log line or control a terminal.
#[derive(Default)]
struct Line(Vec<u8>);

impl Write for Line {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        write(escaped(&String::from_utf8_lossy(&self.0)));
    }
}

/// Escapes control characters, line separators and bidirectional overrides in a way that is valid in JSON strings.
fn escaped(event: &str) -> String {
    let mut line = String::with_capacity(event.len() + 1);
    for c in event.strip_suffix('\n').unwrap_or(event).chars() {
        match c {
            '\n' => line.push_str("\\n"),
            c if c.is_control()
                || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}') =>
            {
                line.push_str(&format!("\\u{:04x}", u32::from(c)));
            }
            c => line.push(c),
        }
    }
    line + "\n"
}

/// Parses a comma-separated list of levels, each either global or for one module, as in `kvs_rng=debug`.
///
/// `EnvFilter` alone would take a misspelled level for a module name, and then log nothing else.
fn filter(spec: &str) -> Result<EnvFilter, String> {
    let directive = |spec: &str| {
        let (module, level) = spec.rsplit_once('=').unwrap_or(("", spec));
        let level = if level.eq_ignore_ascii_case("warning") { "warn" } else { level };
        match level.parse::<LevelFilter>() {
            Ok(level) if module.is_empty() => Ok(level.to_string()),
            Ok(level) => Ok(format!("{module}={level}")),
            // A bare module name enables all levels for that module.
            Err(_) if spec.starts_with("kvs") && module.is_empty() => Ok(spec.to_owned()),
            Err(_) => Err(format!(
                "{level:?} is not a log level; use off, error, warn, info, debug or trace, optionally per module, \
                 as in kvs_rng=debug,info"
            )),
        }
    };
    let spec = spec.split(',').map(str::trim).filter(|spec| !spec.is_empty());
    let directives = spec.map(directive).collect::<Result<Vec<_>, _>>()?;
    EnvFilter::builder().parse(directives.join(",")).map_err(|problem| problem.to_string())
}

#[cfg(test)]
mod tests {
    use std::env;
    use std::process::{self, Command};

    use super::*;

    #[test]
    fn an_event_is_one_line() {
        let line = escaped("zone=a\nERROR \r\x1b[31m\u{85}\u{2028}ä\n");
        assert_eq!(line, "zone=a\\nERROR \\u000d\\u001b[31m\\u0085\\u2028ä\n");
    }

    #[test]
    fn a_panic_is_logged_after_the_earlier_lines() {
        const IS_CHILD: &str = "KVS_TEST_PANICS";
        if env::var_os(IS_CHILD).is_some() {
            let _logger = Logger::start(LogFormat::Text, None, FILTER_DEFAULT, false).unwrap();
            (0..500).for_each(|n| tracing::info!(n, "before"));
            let _ = panic::catch_unwind(|| panic!("forged\nline"));
            // Like an abort, this doesn't wait for the log.
            process::exit(7);
        }
        let mut child = Command::new(env::current_exe().unwrap());
        child.args(["a_panic_is_logged_after", "--nocapture"]).env(IS_CHILD, "1");
        let output = child.env("RUST_BACKTRACE", "0").output().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert_eq!((output.status.code(), log.lines().count()), (Some(7), 501), "{log}");
        assert!(log.contains("panicked at") && log.ends_with("forged\\nline\n"), "{log}");
    }

    #[test]
    fn log_levels_are_validated() {
        for (spec, expected) in [
            ("warning", "warn"),
            ("DEBUG", "debug"),
            ("kvs_rng=Warning, info", "kvs_rng=warn,info"),
            ("kvs_rng", "kvs_rng=trace"),
            (FILTER_DEFAULT, "openraft=off,info"),
        ] {
            assert_eq!(filter(spec).unwrap().to_string(), expected, "{spec}");
        }
        for spec in ["DEBG", "verbose", "kvs_rng=DEBG", "info,DEBG"] {
            let refused = filter(spec).unwrap_err();
            assert!(refused.contains("is not a log level; use off, error, warn"), "{refused}");
        }
    }
}
