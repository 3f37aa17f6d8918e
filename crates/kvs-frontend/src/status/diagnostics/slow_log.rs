//! The latest Redis commands of this node that exceeded a time threshold.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::status::printable::printable;

/// Redis' default for `slowlog-log-slower-than`.
pub const THRESHOLD_US_DEFAULT: i64 = 10_000;
/// Redis' default for `slowlog-max-len`.
pub const LENGTH_DEFAULT: u64 = 128;
/// The size at which the oldest entries are dropped, whatever the configured length.
const BYTES_MAX: usize = 16 << 20;

pub struct SlowLog {
    /// Negative if the log is off.
    threshold_us: AtomicI64,
    length_max: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Newest first, each with its id.
    entries: VecDeque<(u64, Entry)>,
    bytes: usize,
    next_id: u64,
}

#[derive(Clone)]
pub struct Entry {
    pub time_ms: u64,
    pub duration_us: u64,
    /// The request, truncated and without passwords.
    pub arguments: Vec<Vec<u8>>,
    pub client: SocketAddr,
    pub client_name: String,
}

impl Entry {
    fn bytes(&self) -> usize {
        let arguments = self.arguments.iter().map(|it| size_of::<Vec<u8>>() + it.len());
        size_of::<Self>() + self.client_name.len() + arguments.sum::<usize>()
    }
}

/// The slow commands of all nodes.
#[derive(Debug, Serialize, ToSchema)]
pub struct SlowCommands {
    /// Newest first.
    pub entries: Vec<SlowCommand>,
    /// The nodes whose entries are not included.
    pub missing_nodes: Vec<String>,
}

/// A Redis command that exceeded `slowlog-log-slower-than`.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct SlowCommand {
    /// The node that the client was connected to.
    pub node: String,
    /// The id in that node's `SLOWLOG GET`.
    pub id: u64,
    /// When the command finished, in milliseconds since 1970 UTC.
    pub time_ms: u64,
    pub duration_us: u64,
    /// The request, truncated and without passwords. A backslash is doubled, and a byte that is not printable is `\xNN`.
    pub command: Vec<String>,
    /// The client's address.
    pub client: String,
    /// The name from `CLIENT SETNAME`, or empty.
    pub client_name: String,
}

impl Default for SlowLog {
    fn default() -> Self {
        let (threshold_us, length_max) = (THRESHOLD_US_DEFAULT.into(), LENGTH_DEFAULT.into());
        Self { threshold_us, length_max, state: Mutex::default() }
    }
}

impl SlowLog {
    pub fn threshold_us(&self) -> i64 {
        self.threshold_us.load(Ordering::Relaxed)
    }

    pub fn set_threshold_us(&self, threshold_us: i64) {
        self.threshold_us.store(threshold_us, Ordering::Relaxed);
    }

    /// Returns the duration from which a command is logged, or `None` if the log is off.
    pub fn threshold(&self) -> Option<Duration> {
        self.threshold_us().try_into().ok().map(Duration::from_micros)
    }

    pub fn length_max(&self) -> u64 {
        self.length_max.load(Ordering::Relaxed)
    }

    pub fn set_length_max(&self, length_max: u64) {
        self.length_max.store(length_max, Ordering::Relaxed);
        self.state.lock().trim(length_max);
    }

    pub fn add(&self, entry: Entry) {
        let mut state = self.state.lock();
        let id = state.next_id;
        state.next_id += 1;
        state.bytes += entry.bytes();
        state.entries.push_front((id, entry));
        state.trim(self.length_max());
    }

    pub fn len(&self) -> usize {
        self.state.lock().entries.len()
    }

    pub fn clear(&self) {
        self.state.lock().trim(0);
    }

    /// Returns the `count` newest entries with their ids, newest first.
    pub fn newest(&self, count: usize) -> Vec<(u64, Entry)> {
        self.state.lock().entries.iter().take(count).cloned().collect()
    }

    /// Like [`newest`](Self::newest), as a report of `node`.
    pub(super) fn report(&self, node: &str, count: usize) -> Vec<SlowCommand> {
        let commands = self.newest(count).into_iter().map(|(id, entry)| SlowCommand {
            node: node.to_owned(),
            id,
            time_ms: entry.time_ms,
            duration_us: entry.duration_us,
            command: entry.arguments.iter().map(|argument| printable(argument)).collect(),
            client: entry.client.to_string(),
            client_name: entry.client_name,
        });
        commands.collect()
    }
}

impl State {
    fn trim(&mut self, length_max: u64) {
        while (self.entries.len() as u64 > length_max || self.bytes > BYTES_MAX)
            && let Some((_, oldest)) = self.entries.pop_back()
        {
            self.bytes -= oldest.bytes();
        }
    }
}
