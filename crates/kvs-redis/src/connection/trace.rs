//! Reports a connection's commands to the slow log, the monitors and the hot key sampler.
//!
//! A handler consumes its request, and only afterwards is it known whether the command was slow. So the start of each
//! request is copied into a buffer that the connection reuses, which needs neither an allocation nor a lock.

use std::collections::VecDeque;
use std::iter;
use std::time::Duration;

use kvs::Database;
use kvs_frontend::status::diagnostics::slow_log::Entry;

use crate::call::{Client, Command, Queue, database, redacted, show_to_monitors};
use crate::commands::entity_access;
use crate::wire::Request;

/// Redis' limits on a slow log entry.
const ARGUMENTS_MAX: usize = 32;
const ARGUMENT_BYTES_MAX: usize = 128;
/// A buffer that has grown beyond this size is freed, because there may be many clients.
const REUSED_BYTES_MAX: usize = 16 << 10;
/// Precedes each command of a transaction in the slow log entry of its `EXEC`.
const SEPARATOR: &[u8] = b";";

/// The truncated requests of a connection's commands in flight, in order.
#[derive(Default)]
pub(super) struct Trace {
    /// Each argument, preceded by its length in one byte.
    bytes: VecDeque<u8>,
    /// The number of bytes of each request. It is 0 for a request that isn't logged.
    lengths: VecDeque<usize>,
}

impl Trace {
    /// Starts the next request, which isn't logged unless it is [traced](Self::report).
    pub(super) fn begin(&mut self) {
        self.lengths.push_back(0);
    }

    /// Copies the `count` arguments of the newest request, and truncates them as Redis does.
    fn capture<'a>(&mut self, count: usize, arguments: impl Iterator<Item = &'a [u8]>) {
        let before = self.bytes.len();
        let kept = if count > ARGUMENTS_MAX { ARGUMENTS_MAX - 1 } else { count };
        for argument in arguments.take(kept) {
            let (start, rest) = argument.split_at(argument.len().min(ARGUMENT_BYTES_MAX));
            self.push(start, rest.len(), b" more bytes)");
        }
        if kept < count {
            self.push(b"", count - kept, b" more arguments)");
        }
        if let Some(length) = self.lengths.back_mut() {
            *length = self.bytes.len() - before;
        }
    }

    fn push(&mut self, start: &[u8], omitted: usize, unit: &[u8]) {
        let mut number = itoa::Buffer::new();
        let parts: &[&[u8]] = match omitted {
            0 => &[start],
            _ => &[start, b"... (", number.format(omitted).as_bytes(), unit],
        };
        // The longest argument has 128 + 5 + 20 + 16 bytes.
        self.bytes.push_back(parts.iter().map(|part| part.len()).sum::<usize>() as u8);
        parts.iter().for_each(|part| self.bytes.extend(*part));
    }

    /// Removes the oldest request. Returns its arguments if it was traced and `is_wanted`.
    fn pop(&mut self, is_wanted: bool) -> Option<Vec<Vec<u8>>> {
        let length = self.lengths.pop_front().filter(|length| *length > 0)?;
        let arguments = {
            let mut bytes = self.bytes.drain(..length);
            let next = || {
                let length = bytes.next()?;
                Some(bytes.by_ref().take(length.into()).collect::<Vec<u8>>())
            };
            is_wanted.then(|| iter::from_fn(next).collect())
        };
        if self.bytes.is_empty() && self.bytes.capacity() > REUSED_BYTES_MAX {
            self.bytes = VecDeque::new();
        }
        arguments
    }

    /// Reports a command that has passed all checks and is about to run. For `EXEC`, that includes the queued commands.
    pub(super) fn report(&mut self, client: &Client, command: &Command, request: &Request) {
        let queue = client.transaction.as_ref().filter(|_| command.name == "EXEC");
        let queued = || queue.into_iter().flat_map(Queue::commands);
        for (database, command, request) in queued() {
            Self::announce(client, database, command, request);
        }
        Self::announce(client, database::of(client, Some(command)), command, request);
        if client.server.telemetry.diagnostics.slow_log.threshold().is_none() {
            return;
        }
        let count = request.len() + queued().map(|(.., it)| 1 + it.len()).sum::<usize>();
        let queued = queued()
            .flat_map(|(_, command, it)| iter::once(SEPARATOR).chain(redacted(command, it)));
        self.capture(count, redacted(command, request).chain(queued));
    }

    fn announce(client: &Client, database: Database, command: &Command, request: &Request) {
        client.server.telemetry.diagnostics.key_sampler.count(database, || {
            let is_placeholder =
                command.name == "ENTITY.EXEC" && entity_access::has_placeholder_name(request);
            command.keys(request).filter(move |_| !is_placeholder)
        });
        show_to_monitors(&client.server, database, &client.info.from, command, request);
    }

    /// Logs the oldest command in flight if it was slow.
    pub(super) fn finish(&mut self, client: &Client, duration: Duration) {
        let log = &client.server.telemetry.diagnostics.slow_log;
        let is_slow = log.threshold().is_some_and(|threshold| duration >= threshold);
        if let Some(arguments) = self.pop(is_slow) {
            let client_name = client.info.activity().name.clone();
            log.add(Entry {
                time_ms: client.server.env.clock.now_ms(),
                duration_us: u64::try_from(duration.as_micros()).unwrap_or(u64::MAX),
                arguments,
                client: client.info.from,
                client_name,
            });
        }
    }
}
