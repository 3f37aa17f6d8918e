//! Admission control: bounds the work that a node has in flight for its clients.
//!
//! A command holds several copies of its data while it runs, on this node and on the owners of its keys. If all commands
//! started at once, an overloaded ring would run out of memory and finish none of them before its deadline. So a command first
//! reserves bytes from a node-wide budget. It waits in line for a few seconds at most, and is then refused without having run.
//!
//! - A write reserves the size of its request. It gives that up if it has to wait for a large command on its key.
//! - A read reserves the expected size of its reply. That size is unknown until the read has run, so it is predicted
//!   from the connection's recent replies. The first read with each command reserves the largest possible reply. Reads that
//!   are expected to be small reserve nothing and never wait. A reply that is larger than predicted waits briefly for memory.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use kvs::internal::FenceWait;
use kvs_frontend::port::reply_buffer::Charge;
use tokio::time::timeout;

use crate::call::{Client, Command, Flag, ReplyFuture, Server};
use crate::state::{Reservation, read_bytes};
use crate::wire::{ErrorReply, RESERVED_BYTES, Request, Response, is_error};

/// A smaller write counts as this size, which limits the writes in flight to 8,192.
const WRITE_BYTES_MIN: usize = 4 << 10;
/// The largest reply to a read of several keys.
const REPLY_BYTES_MAX: usize = 2 * kvs::limits::VALUE_BYTES_MAX;
/// How long the first read of one key keeps its reservation. Most likely a slower read is waiting for a failed node, and it
/// must not block the reads of other keys.
const GUESS_LEASE: Duration = Duration::from_millis(500);

const OVERLOADED: &str = "UNAVAILABLE not applied: this node is overloaded; retry later, with fewer or smaller requests \
    at a time";

/// Returns what the first read of one key reserves: the largest value, or less under a small memory budget, so that such
/// reads still run concurrently.
fn guess_bytes() -> usize {
    read_bytes() / 16
}

/// The budget that a command reserves before it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cost {
    Free,
    Write(usize),
    Read(usize),
    /// A read of at most one key whose reply may have any size.
    Guess,
}

impl Cost {
    /// Returns the cost of running two commands in one call. A call expects at most one large reply, so it is charged for
    /// that reply or else for its writes.
    pub(super) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Read(one), Self::Read(other)) => Self::Read(one.max(other)),
            (Self::Write(one), Self::Write(other)) => Self::Write(one + other),
            (read @ Self::Read(_), _) | (_, read @ Self::Read(_)) => read,
            (Self::Guess, _) | (_, Self::Guess) => Self::Guess,
            (Self::Free, cost) | (cost, Self::Free) => cost,
        }
    }

    /// Waits for the reservation, if one is needed.
    pub(super) async fn reserve(self, server: &Server) -> Result<Option<Reservation>, ErrorReply> {
        let (bytes, budget) = match self {
            Self::Free => return Ok(None),
            Self::Write(bytes) => (bytes, &server.capacity.budgets.writes),
            Self::Read(bytes) => (bytes, &server.capacity.budgets.reads),
            Self::Guess => (guess_bytes(), &server.capacity.budgets.reads),
        };
        let stretch = |wait| server.peers.owners.get().map_or(wait, |it| it.region.stretch(wait));
        budget.reserve(bytes, stretch).await.map(Some).ok_or_else(|| {
            metrics::counter!("kvs_redis_commands_shed_total").increment(1);
            ErrorReply::new(OVERLOADED)
        })
    }

    /// Runs `command` once its reservation is granted, or replies that the node is overloaded.
    pub(super) fn admit(self, server: &Arc<Server>, command: ReplyFuture) -> ReplyFuture {
        if self == Self::Free {
            return command;
        }
        let server = server.clone();
        Box::pin(async move {
            let size = |reply: &Response| reply.len();
            self.run(&server, command, size).await.unwrap_or_else(Response::from)
        })
    }

    /// Like [`admit`](Self::admit), for work with any output. `size` returns the bytes of an output.
    pub(super) async fn run<T>(
        self,
        server: &Server,
        mut command: impl Future<Output = T> + Unpin,
        size: impl FnOnce(&T) -> usize,
    ) -> Result<T, ErrorReply> {
        let mut reservation = self.reserve(server).await?;
        let (reply, expected_bytes) = match self {
            Self::Free | Self::Write(_) => {
                return Ok(FenceWait::releasing(&mut reservation, command).await);
            }
            Self::Read(bytes) => {
                server.capacity.memory.wait_for_replies(bytes).await;
                (command.await, bytes)
            }
            Self::Guess => match timeout(GUESS_LEASE, &mut command).await {
                Ok(reply) => (reply, RESERVED_BYTES),
                Err(_elapsed) => {
                    drop(reservation);
                    (command.await, RESERVED_BYTES)
                }
            },
        };
        // A reply that waits outside its pool counts like one that is being built.
        let reply_bytes = size(&reply);
        if reply_bytes > expected_bytes
            && let Some(_charge) = Charge::of(reply_bytes)
        {
            server.capacity.memory.wait_for_replies(reply_bytes).await;
        }
        Ok(reply)
    }
}

/// Estimates the costs of one connection's commands.
#[derive(Default)]
pub(super) struct Admission {
    /// The recent reply size per key, for each read command that has been answered.
    per_key: Vec<(&'static str, usize)>,
    /// For each request in flight, in order: the command and its number of keys, if it is a read.
    pending: VecDeque<Option<(&'static str, usize)>>,
    /// Whether the ring had other members at the start of the current batch of requests.
    pub(super) has_peers: bool,
}

impl Admission {
    /// Records the start of a request of `bytes`, and returns its cost.
    pub(super) fn begin(
        &mut self,
        client: &Client,
        command: Option<&'static Command>,
        request: &Request,
        bytes: usize,
    ) -> Cost {
        if self.pending.is_empty() {
            self.has_peers = client.server.has_peers();
        }
        let written = match (command.filter(|_| client.authenticated), &client.transaction) {
            (Some(command), Some(queue)) if command.name == "EXEC" => Some(queue.bytes),
            // It would keep its reservation while it waits.
            (Some(command), None) if command.is_blocking() => None,
            (Some(command), None) if command.has(Flag::Write) => Some(bytes),
            (Some(command), None) if command.has(Flag::ReadOnly) => {
                return self.begin_read(command, request);
            }
            (Some(command), None) if command.has(Flag::RunsScript) => Some(bytes),
            _ => None,
        };
        self.pending.push_back(None);
        // Small writes can only overload a node that has to replicate or forward them.
        let written = written.filter(|bytes| self.has_peers || *bytes >= WRITE_BYTES_MIN);
        written.map_or(Cost::Free, |bytes| Cost::Write(bytes.max(WRITE_BYTES_MIN)))
    }

    /// Returns the size of recent replies to a read.
    pub(super) fn bytes_per_key(&self, command: &Command) -> Option<usize> {
        self.per_key.iter().find(|(name, _)| *name == command.name).map(|(_, bytes)| *bytes)
    }

    fn begin_read(&mut self, command: &'static Command, request: &Request) -> Cost {
        let keys = command.keys(request).count().max(1);
        self.pending.push_back(Some((command.name, keys)));
        match self.bytes_per_key(command) {
            None if keys == 1 => Cost::Guess,
            None => Cost::Read(2 * guess_bytes()),
            Some(bytes) if bytes.saturating_mul(keys) <= RESERVED_BYTES => Cost::Free,
            Some(bytes) => Cost::Read(bytes.saturating_mul(keys).min(REPLY_BYTES_MAX)),
        }
    }

    /// Records the reply to the oldest request in flight. An error says nothing about the size of the data.
    pub(super) fn finish(&mut self, reply: &[u8]) {
        let Some((command, keys)) = self.pending.pop_front().flatten() else { return };
        if is_error(reply) {
            return;
        }
        let bytes = reply.len().div_ceil(keys);
        match self.per_key.iter_mut().find(|(name, _)| *name == command) {
            Some((_, recent)) => *recent = bytes.max(*recent / 2),
            None => self.per_key.push((command, bytes)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::registry::find;

    fn cost(sizes: &mut Admission, request: &str, reply: &[u8]) -> Cost {
        let request: Request = request.split(' ').map(Vec::from).collect();
        let cost = sizes.begin_read(find(&request[0]).unwrap(), &request);
        sizes.finish(reply);
        cost
    }

    #[test]
    fn a_read_costs_what_the_last_replies_to_its_command_predict() {
        let (sizes, large) = (&mut Admission::default(), vec![b'*'; 2 << 20]);
        assert_eq!(cost(sizes, "GET a", b"$-1\r\n"), Cost::Guess);
        assert_eq!(cost(sizes, "GET a", b"$-1\r\n"), Cost::Free);
        assert_eq!(cost(sizes, "MGET a b", b"-ERR no\r\n"), Cost::Read(REPLY_BYTES_MAX));
        assert_eq!(cost(sizes, "MGET a b", &large), Cost::Read(REPLY_BYTES_MAX));
        assert_eq!(cost(sizes, "MGET a b c", b"*0\r\n"), Cost::Read(3 << 20));
        assert_eq!(cost(sizes, "MGET a b", b"*0\r\n"), Cost::Read(1 << 20));
        assert_eq!(cost(sizes, "GET a", &large), Cost::Free);
    }
}
