//! The counters that `INFO` reports.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

/// Maximum number of error prefixes that are counted separately. Scripts can make up any number.
const ERROR_PREFIXES_MAX: usize = 128;
/// Maximum length of such a prefix.
const ERROR_PREFIX_BYTES_MAX: usize = 32;

/// A total that `CONFIG RESETSTAT` can reset.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, count: u64) {
        if count > 0 {
            self.0.fetch_add(count, Ordering::Relaxed);
        }
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn set(&self, count: u64) {
        self.0.store(count, Ordering::Relaxed);
    }
}

/// Totals since the server started, or since they were reset.
#[derive(Debug)]
pub(crate) struct Stats {
    /// Connections received, including rejected ones.
    pub(crate) connections: Counter,
    /// Connections rejected because of the connection limit.
    pub(crate) refused: Counter,
    /// Commands received, including rejected ones.
    pub(crate) commands: Counter,
    /// The increase of `commands` in the last second.
    pub(crate) commands_per_second: Counter,
    commands_a_second_ago: Counter,
    /// Error replies.
    pub(crate) errors: Counter,
    pub(crate) hits: Counter,
    pub(crate) misses: Counter,
    pub(crate) bytes_received: Counter,
    pub(crate) bytes_sent: Counter,
    errors_by_prefix: Mutex<BTreeMap<String, u64>>,
    /// In the order of the command table.
    by_command: Vec<CommandStats>,
}

/// The totals of one command.
#[derive(Debug, Default)]
pub(crate) struct CommandStats {
    name: &'static str,
    /// All requests, including rejected ones.
    pub(crate) requests: Counter,
    pub(crate) nanoseconds: Counter,
    /// Error replies, including rejections.
    pub(crate) errors: Counter,
    /// Requests that were not allowed to start.
    pub(crate) rejected: Counter,
}

impl Stats {
    /// Creates the counters for the commands with these `names`.
    pub(crate) fn new(names: impl Iterator<Item = &'static str>) -> Self {
        let of = |name| CommandStats { name, ..CommandStats::default() };
        Self {
            connections: Counter::default(),
            refused: Counter::default(),
            commands: Counter::default(),
            commands_per_second: Counter::default(),
            commands_a_second_ago: Counter::default(),
            errors: Counter::default(),
            hits: Counter::default(),
            misses: Counter::default(),
            bytes_received: Counter::default(),
            bytes_sent: Counter::default(),
            errors_by_prefix: Mutex::default(),
            by_command: names.map(of).collect(),
        }
    }

    /// Counts an error reply with this text.
    pub(crate) fn count_error(&self, text: &str) {
        self.errors.add(1);
        metrics::counter!("kvs_redis_errors_total").increment(1);
        let is_prefix = |word: &&str| {
            (1..=ERROR_PREFIX_BYTES_MAX).contains(&word.len())
                && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        };
        let prefix = text.split(' ').next().filter(is_prefix).unwrap_or("ERR");
        let mut counts = self.errors_by_prefix.lock();
        if counts.len() < ERROR_PREFIXES_MAX || counts.contains_key(prefix) {
            *counts.entry(prefix.to_owned()).or_default() += 1;
        }
    }

    /// Updates the command rate. Call it once a second.
    pub(crate) fn tick(&self) {
        let commands = self.commands.get();
        self.commands_per_second.set(commands.saturating_sub(self.commands_a_second_ago.get()));
        self.commands_a_second_ago.set(commands);
    }

    pub(crate) fn reset(&self) {
        let totals = [
            &self.connections,
            &self.refused,
            &self.commands,
            &self.commands_per_second,
            &self.commands_a_second_ago,
            &self.errors,
            &self.hits,
            &self.misses,
            &self.bytes_received,
            &self.bytes_sent,
        ];
        let by_command = self.by_command.iter();
        let by_command =
            by_command.flat_map(|it| [&it.requests, &it.nanoseconds, &it.errors, &it.rejected]);
        totals.into_iter().chain(by_command).for_each(|counter| counter.set(0));
        self.errors_by_prefix.lock().clear();
    }

    /// Returns the fields of `INFO commandstats`.
    pub(crate) fn command_lines(&self) -> Vec<(String, String)> {
        let lines = self.by_command.iter().filter(|stats| stats.requests.get() > 0).map(|stats| {
            let (rejected, usec) = (stats.rejected.get(), stats.nanoseconds.get() / 1_000);
            let calls = stats.requests.get().saturating_sub(rejected);
            let failed = stats.errors.get().saturating_sub(rejected);
            let mean = usec as f64 / calls.max(1) as f64;
            (
                format!("cmdstat_{}", stats.name.to_ascii_lowercase()),
                format!(
                    "calls={calls},usec={usec},usec_per_call={mean:.2},rejected_calls={rejected},failed_calls={failed}"
                ),
            )
        });
        lines.collect()
    }

    /// Returns the fields of `INFO errorstats`.
    pub(crate) fn error_lines(&self) -> Vec<(String, String)> {
        let line = |(prefix, count)| (format!("errorstat_{prefix}"), format!("count={count}"));
        self.errors_by_prefix.lock().iter().map(line).collect()
    }

    /// Returns the totals of the command with this index in the table.
    pub(crate) fn command(&self, index: usize) -> Option<&CommandStats> {
        self.by_command.get(index)
    }
}
