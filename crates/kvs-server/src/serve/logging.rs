//! What a node tells about itself, on the standard error.

use std::io::{self, Write};

use clap::ValueEnum;
use serde::Serialize;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use crate::common::error::{Failure, Result};

/// The environment's say in what is logged, as in `debug` or `kvs_rng=debug,info`.
const FILTER: &str = "KVS_LOG";

/// How a line of the log looks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// For people.
    #[default]
    Text,
    /// An object for each line, for machines.
    Json,
}

/// What is logged if the environment says nothing. The consensus tells its inner life as `info`, and
/// each attempt to reach a node that is down as an error, which the transport tells better.
const FILTER_DEFAULT: &str = "info,openraft=off";

/// Begins to log, unless that was done before: `info` and worse, or what `KVS_LOG` says.
///
/// # Errors
/// A level in `KVS_LOG` that isn't known.
pub(super) fn start(format: LogFormat) -> Result {
    let said = std::env::var(FILTER).ok().filter(|said| !said.trim().is_empty());
    let filter = filter(said.as_deref().unwrap_or(FILTER_DEFAULT));
    let filter = filter.map_err(|problem| Failure::Refused(format!("{FILTER}: {problem}")))?;
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(Line::default);
    // An error means that somebody logs already, which is as good.
    let _ = match format {
        LogFormat::Text => log.try_init(),
        LogFormat::Json => log.json().flatten_event(true).try_init(),
    };
    Ok(())
}

/// Collects one event and writes it to the standard error as exactly one line, so that no text from a client or
/// another node can forge a line or control a terminal.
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
        // A node outlives its terminal, and keeps serving when its log can't be written.
        let _ = io::stderr().write_all(escaped(&String::from_utf8_lossy(&self.0)).as_bytes());
    }
}

/// Escapes control characters, line separators and bidirectional overrides in a way that is valid in JSON strings.
fn escaped(event: &str) -> String {
    let mut line = String::with_capacity(event.len());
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

/// A list of levels, each for all or, as in `kvs_rng=debug`, for a part of the program.
///
/// The library would take a level that it doesn't know for a part of the program, and log nothing else.
fn filter(said: &str) -> Result<EnvFilter, String> {
    let directive = |said: &str| {
        let (part, level) = said.rsplit_once('=').unwrap_or(("", said));
        let level = if level.eq_ignore_ascii_case("warning") { "warn" } else { level };
        match level.parse::<LevelFilter>() {
            Ok(level) if part.is_empty() => Ok(level.to_string()),
            Ok(level) => Ok(format!("{part}={level}")),
            // All that this part says.
            Err(_) if said.starts_with("kvs") && part.is_empty() => Ok(said.to_owned()),
            Err(_) => Err(format!(
                "{level:?} is no level; there are off, error, warn, info, debug and trace, also for a part of the \
                 program, as in kvs_rng=debug,info"
            )),
        }
    };
    let said = said.split(',').map(str::trim).filter(|said| !said.is_empty());
    let directives = said.map(directive).collect::<Result<Vec<_>, _>>()?;
    EnvFilter::builder().parse(directives.join(",")).map_err(|problem| problem.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_one_line() {
        let line = escaped("zone=a\nERROR \r\x1b[31m\u{85}\u{2028}ä\n");
        assert_eq!(line, "zone=a\\nERROR \\u000d\\u001b[31m\\u0085\\u2028ä\n");
    }

    #[test]
    fn levels_are_understood_or_refused() {
        for (said, expected) in [
            ("warning", "warn"),
            ("DEBUG", "debug"),
            ("kvs_rng=Warning, info", "kvs_rng=warn,info"),
            ("kvs_rng", "kvs_rng=trace"),
            (FILTER_DEFAULT, "openraft=off,info"),
        ] {
            assert_eq!(filter(said).unwrap().to_string(), expected, "{said}");
        }
        for said in ["DEBG", "verbose", "kvs_rng=DEBG", "info,DEBG"] {
            let refused = filter(said).unwrap_err();
            assert!(refused.contains("is no level; there are off, error, warn"), "{refused}");
        }
    }
}
