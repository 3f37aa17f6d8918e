//! Counts a connection's requests for `INFO`.
//!
//! A request is counted on the node that its client is connected to, once its reply is ready. That includes cache hits
//! and misses, which are read off the reply, so that no handler has to count anything.

use std::collections::VecDeque;
use std::time::Duration;

use crate::call::{Command, Flag};
use crate::commands::registry;
use crate::state::Stats;
use crate::wire::{Decoder, Item, Request, elements, is_absent, is_error};

/// Pairs the requests of one connection with their replies, and counts them.
#[derive(Default)]
pub(super) struct Meter {
    /// The requests in flight, in order. `None` stands for an unknown command.
    started: VecDeque<Option<Started>>,
    /// `MULTI` and the requests after it, whose outcomes are in the reply to `EXEC`.
    queued: Vec<Started>,
}

struct Started {
    command: &'static Command,
    /// The command's index in the table.
    index: usize,
    /// Not counting the command's name.
    arguments: u64,
}

impl Meter {
    /// Records the start of a request.
    pub(super) fn begin(&mut self, command: Option<&'static Command>, request: &Request) {
        let arguments = request.len().saturating_sub(1) as u64;
        let started = command.and_then(|command| {
            Some(Started { command, index: registry::table().index_of(command)?, arguments })
        });
        self.started.push_back(started);
    }

    /// Records the reply to the oldest request in flight, and the command's own time.
    pub(super) fn finish(&mut self, stats: &Stats, duration: Duration, reply: &[u8]) {
        let Some(request) = self.started.pop_front().flatten() else { return };
        let command = request.command;
        let Some(totals) = stats.command(request.index) else { return };
        totals.requests.add(1);
        totals.nanoseconds.add(u64::try_from(duration.as_nanos()).unwrap_or(0));
        if reply == b"+QUEUED\r\n" && self.is_queueing() {
            return self.queued.push(request);
        }
        request.count_outcome(stats, reply);
        if command.has(Flag::EndsMulti) {
            let queued = std::mem::take(&mut self.queued);
            let outcomes = queued.iter().skip(1).zip(elements(reply));
            outcomes.for_each(|(request, reply)| request.count_outcome(stats, reply));
        } else if command.name == "MULTI" && reply == b"+OK\r\n" {
            self.queued = vec![request];
        }
    }

    /// Returns whether a transaction is open. A script can reply `QUEUED` outside of one.
    fn is_queueing(&self) -> bool {
        !self.queued.is_empty()
    }
}

impl Started {
    /// Counts the error, hits or misses in the reply to this request.
    fn count_outcome(&self, stats: &Stats, reply: &[u8]) {
        let Some(totals) = stats.command(self.index) else { return };
        if is_error(reply) {
            return totals.errors.add(1);
        }
        let (hits, lookups) = self.hits(reply);
        stats.hits.add(hits);
        stats.misses.add(lookups.saturating_sub(hits));
    }

    /// Returns the number of hits and of lookups in `reply`.
    fn hits(&self, reply: &[u8]) -> (u64, u64) {
        let Self { command, arguments, .. } = *self;
        if !command.has(Flag::ReadOnly) || command.key_specs.is_empty() {
            (0, 0)
        } else if command.has(Flag::ReturnsLength) {
            ((reply != b":0\r\n").into(), 1)
        } else if command.has(Flag::ReturnsEachValue) {
            (elements(reply).filter(|it| !is_absent(it)).count() as u64, arguments)
        } else if command.has(Flag::ReturnsKeyCount) {
            match Decoder(reply).next() {
                Some(Item::Integer(count)) => (count.unsigned_abs(), arguments),
                _ => (0, arguments),
            }
        } else {
            ((!is_absent(reply)).into(), 1)
        }
    }
}
