//! The history of a workload's requests and replies.

use std::fmt;
use std::sync::Arc;

use kvs_check::history::Outcome;
use parking_lot::Mutex;

use super::resp::{Reply, Request};
use crate::history::Event;

/// The codes of the errors that a valid request can get.
const EXPECTED_ERRORS: [&str; 7] =
    ["BUSYGROUP", "ERR", "EXECABORT", "NOGROUP", "PARTIAL", "UNAVAILABLE", "UNKNOWN"];
/// Parts of the `ERR` replies that no fault can explain.
const UNEXPECTED_MESSAGES: [&str; 7] = [
    "syntax error",
    "unknown command",
    "wrong number of arguments",
    "is not an integer",
    "is not a valid float",
    "without MULTI",
    "already used for a different command",
];
/// The number of characters of a word that are printed, which shortens scripts.
const SHOWN_CHARS: usize = 32;

/// Requests that were sent together, and their replies.
#[derive(Clone, Debug, Default)]
pub(super) struct Exchange {
    pub(super) node: usize,
    pub(super) connection: u64,
    pub(super) database: u64,
    /// Whether this is one of the last reads of the run.
    pub(super) is_final: bool,
    /// The true time of `invoked`, for reports.
    pub(super) ms: u64,
    /// The ring's time at `invoked`, on the slowest node.
    pub(super) ring_ms: u64,
    /// How far the ring's time had advanced from there when the server finished the connection, on the fastest node.
    pub(super) closed_after_ms: u64,
    pub(super) invoked: Event,
    pub(super) requests: Vec<Request>,
    /// The replies that the server has sent, even after a hang-up.
    pub(super) replies: Vec<(Event, Reply)>,
    /// Whether the client hung up before the last reply.
    pub(super) has_hung_up: bool,
    /// Whether the server has finished the connection. If not, its process has exited.
    pub(super) is_closed: bool,
}

/// A command, or a transaction from `MULTI` to `EXEC`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call<'a> {
    pub(super) exchange: &'a Exchange,
    pub(super) requests: &'a [Request],
    /// The reply to the last request.
    pub(super) reply: Option<&'a Reply>,
    pub(super) returned: Option<Event>,
}

impl Exchange {
    pub(super) fn calls(&self) -> Vec<Call<'_>> {
        let (mut calls, mut multi) = (Vec::new(), None);
        for (index, request) in self.requests.iter().enumerate() {
            let start = match (request.first().map(String::as_str), multi) {
                (Some("MULTI"), _) => {
                    multi = Some(index);
                    continue;
                }
                (Some("EXEC"), _) => multi.take().unwrap_or(index),
                (_, Some(_)) => continue,
                (_, None) => index,
            };
            let reply = self.replies.get(index);
            calls.push(Call {
                exchange: self,
                requests: self.requests.get(start..=index).unwrap_or_default(),
                reply: reply.map(|(_, reply)| reply),
                returned: reply.map(|(returned, _)| *returned),
            });
        }
        calls
    }
}

impl<'a> Call<'a> {
    /// Returns the words of all requests.
    pub(super) fn words(&self) -> Vec<&'a str> {
        self.requests.iter().flatten().map(String::as_str).collect()
    }

    /// Interprets the reply as `docs/redis/compatibility.md` does. After `PARTIAL`, the outcome for each key is unknown.
    pub(super) fn outcome(&self) -> Outcome<&'a Reply> {
        let Some(reply) = self.reply else { return Outcome::Unknown };
        match reply.error_code() {
            None => Outcome::Ok(reply),
            Some("UNKNOWN" | "PARTIAL") => Outcome::Unknown,
            Some(_) => Outcome::NotApplied,
        }
    }

    /// Returns the reply, unless it is an error.
    pub(super) fn answer(&self) -> Option<&'a Reply> {
        self.reply.filter(|reply| reply.error_code().is_none())
    }
}

impl fmt::Display for Call<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Exchange { node, connection, database, ms, invoked, .. } = self.exchange;
        write!(f, "{ms} ms, node {node}, connection {connection}, database {database}:")?;
        self.words().iter().try_for_each(|word| write!(f, " {word:.SHOWN_CHARS$}"))?;
        match self.returned.zip(self.reply) {
            Some((returned, reply)) => write!(f, " -> {reply:?} ({invoked}..{returned})")?,
            None => write!(f, " -> no reply ({invoked}..)")?,
        }
        f.write_str(if self.exchange.has_hung_up { ", hung up" } else { "" })?;
        f.write_str(if self.exchange.is_closed { "" } else { ", never closed" })
    }
}

/// Returns whether `reply` is or contains an error that no valid request should get.
fn is_unexpected(reply: &Reply) -> bool {
    let Reply::Error(text) = reply else { return reply.elements().iter().any(is_unexpected) };
    reply.error_code().is_none_or(|code| !EXPECTED_ERRORS.contains(&code))
        || UNEXPECTED_MESSAGES.iter().any(|message| text.contains(message))
}

/// All exchanges of one workload. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Log(Arc<Mutex<Vec<Exchange>>>);

impl Log {
    /// Adds an exchange, and returns its index.
    pub(super) fn add(&self, exchange: Exchange) -> usize {
        let mut exchanges = self.0.lock();
        exchanges.push(exchange);
        exchanges.len() - 1
    }

    pub(super) fn update(&self, index: usize, change: impl FnOnce(&mut Exchange)) {
        if let Some(exchange) = self.0.lock().get_mut(index) {
            change(exchange);
        }
    }

    pub(super) fn close(&self, connection: u64, ring_ms: u64) {
        for exchange in self.0.lock().iter_mut().filter(|it| it.connection == connection) {
            exchange.is_closed = true;
            exchange.closed_after_ms = ring_ms.saturating_sub(exchange.ring_ms);
        }
    }

    /// Returns the violations that `check` finds, and the errors that no valid request should get.
    pub(super) fn check(&self, check: impl FnOnce(&[Call]) -> Vec<String>) -> Vec<String> {
        self.with_calls(|calls| {
            let unexpected = calls.iter().filter(|call| call.reply.is_some_and(is_unexpected));
            unexpected.map(|call| format!("unexpected error: {call}")).chain(check(calls)).collect()
        })
    }

    /// Returns the number of successful calls with a word that `is_write` accepts.
    pub(super) fn acknowledged(&self, is_write: impl Fn(&str) -> bool) -> usize {
        self.with_calls(|calls| {
            let done = calls.iter().filter(|it| it.answer().is_some_and(|it| *it != Reply::Null));
            done.filter(|call| call.words().into_iter().any(&is_write)).count()
        })
    }

    pub(super) fn lines(&self) -> Vec<String> {
        self.with_calls(|calls| calls.iter().map(ToString::to_string).collect())
    }

    fn with_calls<T>(&self, read: impl FnOnce(&[Call]) -> T) -> T {
        let exchanges = self.0.lock();
        let calls: Vec<_> = exchanges.iter().flat_map(Exchange::calls).collect();
        read(&calls)
    }

    /// Creates the log of exchanges that ran one after another. Semicolons separate their requests, and spaces the lines
    /// of their replies. The last one is a final read.
    #[cfg(test)]
    pub(super) fn of(exchanges: &[(&str, &str)]) -> Self {
        let log = Self::default();
        for (number, (requests, replies)) in (1..).zip(exchanges) {
            let replies = replies.replace(' ', "\r\n") + "\r\n";
            let mut input = replies.as_bytes();
            let replies = std::iter::from_fn(|| Reply::parse(&mut input));
            log.add(Exchange {
                is_final: number == exchanges.len() as u64,
                invoked: number * 2,
                requests: requests.split("; ").map(super::resp::request).collect(),
                replies: replies.map(|reply| (number * 2 + 1, reply)).collect(),
                is_closed: true,
                ..Exchange::default()
            });
        }
        log
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_that_no_fault_explains_are_rejected() {
        let error = |text: &str| Reply::Error(text.to_owned());
        assert!(!is_unexpected(&error("ERR the deadline has passed")));
        assert!(is_unexpected(&error("ERR syntax error")));
        assert!(is_unexpected(&Reply::Array(vec![Reply::Integer(1), error("WRONGTYPE")])));
    }
}
