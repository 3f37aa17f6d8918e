//! `MONITOR`: streams the commands of this node's clients, and of the scripts that run on it.
//!
//! Without a monitor, a command pays one atomic load. No command ever waits for a monitor: one that falls too far behind is
//! disconnected.

use std::fmt::Display;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs::Database;
use kvs::memory::Pool;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::client_info::ClientInfo;
use crate::wire::ErrorReply;

/// The log target, which operators' filters may name.
const TARGET: &str = "kvs::resp::monitor";
/// Maximum number of monitors on a node.
const MONITORS_MAX: usize = 16;
/// Maximum size of the lines that wait for one monitor. It is lower if the monitors together would exceed
/// [`Pool::Messages`].
const BACKLOG_BYTES_MAX: usize = 8 << 20;
/// The number of a request's bytes after which its line is cut off, so that one large value disconnects no monitor.
const REQUEST_BYTES_MAX: usize = 256 << 10;

/// The monitors of a node.
#[derive(Default)]
pub(crate) struct Monitors {
    is_active: AtomicBool,
    backlogs: Mutex<Vec<Arc<Backlog>>>,
}

/// The encoded lines that wait to be sent to one monitor.
pub(crate) struct Backlog {
    client: Arc<ClientInfo>,
    /// `None` after an overflow.
    lines: Mutex<Option<Vec<u8>>>,
    filled: Notify,
}

impl Backlog {
    fn push(&self, line: &[u8], bytes_max: usize) {
        let mut slot = self.lines.lock();
        let Some(lines) = slot.as_mut() else { return };
        if lines.len() + line.len() > bytes_max {
            *slot = None;
            tracing::info!(target: TARGET, from = %self.client.from, "disconnected a monitor that was too slow");
            return self.client.kill();
        }
        if lines.is_empty() {
            self.filled.notify_one();
        }
        lines.extend_from_slice(line);
    }

    /// Waits until there may be new lines. Cancel-safe.
    pub(crate) async fn filled(&self) {
        self.filled.notified().await;
    }
}

/// A connection's registration as a monitor, which ends when this is dropped.
pub(crate) struct Monitor {
    monitors: Arc<Monitors>,
    pub(crate) backlog: Arc<Backlog>,
}

impl Monitor {
    pub(crate) fn start(
        monitors: &Arc<Monitors>,
        client: &Arc<ClientInfo>,
    ) -> Result<Self, ErrorReply> {
        let mut backlogs = monitors.backlogs.lock();
        if backlogs.len() >= MONITORS_MAX {
            return Err(ErrorReply::new(format!(
                "ERR a node is limited to {MONITORS_MAX} monitors; close one, or use CLIENT KILL"
            )));
        }
        let (lines, filled) = (Mutex::new(Some(Vec::new())), Notify::new());
        let backlog = Arc::new(Backlog { client: client.clone(), lines, filled });
        backlogs.push(backlog.clone());
        monitors.is_active.store(true, Ordering::Relaxed);
        client.activity().is_monitor = true;
        Ok(Self { monitors: monitors.clone(), backlog })
    }

    /// Removes the lines that wait for this monitor.
    pub(crate) fn take_lines(&self) -> Vec<u8> {
        self.backlog.lines.lock().as_mut().map(mem::take).unwrap_or_default()
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.backlog.client.activity().is_monitor = false;
        let monitors = &self.monitors;
        let mut backlogs = monitors.backlogs.lock();
        backlogs.retain(|other| !Arc::ptr_eq(other, &self.backlog));
        monitors.is_active.store(!backlogs.is_empty(), Ordering::Relaxed);
    }
}

impl Monitors {
    pub(crate) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    /// Queues a command from `source` for all monitors.
    pub(crate) fn show<'a>(
        &self,
        now_ms: u64,
        database: Database,
        source: &dyn Display,
        arguments: impl Iterator<Item = &'a [u8]>,
    ) {
        let (seconds, micros) = (now_ms / 1_000, now_ms % 1_000 * 1_000);
        let mut line = format!("+{seconds}.{micros:06} [{database} {source}]").into_bytes();
        write_arguments(&mut line, arguments);
        line.extend_from_slice(b"\r\n");
        let backlogs = self.backlogs.lock();
        // As much again may be on its way to the socket.
        let bytes_max = BACKLOG_BYTES_MAX.min(Pool::Messages.bytes() / 2 / backlogs.len().max(1));
        backlogs.iter().for_each(|backlog| backlog.push(&line, bytes_max));
    }
}

/// Appends the arguments, quoted and escaped as Redis does.
fn write_arguments<'a>(line: &mut Vec<u8>, mut arguments: impl Iterator<Item = &'a [u8]>) {
    let mut bytes_left = REQUEST_BYTES_MAX;
    for argument in arguments.by_ref() {
        let (shown, rest) = argument.split_at(argument.len().min(bytes_left));
        line.extend_from_slice(b" \"");
        for &byte in shown {
            match byte {
                b'\'' => line.push(byte),
                0x07 => line.extend_from_slice(b"\\a"),
                0x08 => line.extend_from_slice(b"\\b"),
                _ => line.extend(byte.escape_ascii()),
            }
        }
        if !rest.is_empty() {
            line.extend(format!("... ({} more bytes)", rest.len()).bytes());
        }
        line.push(b'"');
        bytes_left = bytes_left.saturating_sub(shown.len() + 1);
        if bytes_left == 0 {
            break;
        }
    }
    if let omitted @ 1.. = arguments.count() {
        line.extend(format!(" \"... ({omitted} more arguments)\"").bytes());
    }
}
