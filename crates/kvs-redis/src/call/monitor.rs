//! Shows commands to the clients of `MONITOR`, without their passwords.

use std::fmt::Display;

use kvs::Database;

use super::client::Client;
use super::flag::Flag;
use super::server::Server;
use super::spec::Command;

const REDACTED: &[u8] = b"(redacted)";

/// Queues a command from `source` for all monitors. As in Redis, they don't see administrative commands.
pub(crate) fn show_to_monitors(
    server: &Server,
    database: Database,
    source: &dyn Display,
    command: &Command,
    request: &[Vec<u8>],
) {
    if server.telemetry.monitors.is_active() && !command.has(Flag::Admin) {
        server.telemetry.monitors.show(
            server.env.clock.now_ms(),
            database,
            source,
            redacted(command, request),
        );
    }
}

/// Iterates over the arguments of a request, replacing all from the first that might be a password, even in a malformed
/// request.
pub(crate) fn redacted<'a>(
    command: &Command,
    request: &'a [Vec<u8>],
) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    let shown = command.first_secret.and_then(|find| find(request)).unwrap_or(usize::MAX);
    let arguments = request.iter().enumerate();
    arguments.map(move |(index, it)| if index < shown { it.as_slice() } else { REDACTED })
}

impl Client {
    /// Removes the lines that wait for this monitor. Closes the connection instead if its user is no longer an admin.
    pub(crate) fn take_monitor_lines(&mut self) -> Vec<u8> {
        let Some(monitor) = &self.monitor else { return Vec::new() };
        if !self.server.users.current(&self.user).is_some_and(|user| user.is_admin()) {
            self.closing = true;
            return Vec::new();
        }
        monitor.take_lines()
    }
}
