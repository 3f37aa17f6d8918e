//! The history of entity calls: the clients' commands and the responses.

use std::fmt;
use std::sync::Arc;

use kvs_check::history::Outcome;
use kvs_check::model::{counter, feed, register};
use kvs_check::record::{self, Exchange, Record};
use kvs_core::CommandId;
use parking_lot::Mutex;

use crate::history::{Event, History};

/// A command on an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// A feed command.
    Feed(feed::Command),
    /// A counter command.
    Counter(counter::Command),
    /// A register command.
    Register(register::Command),
}

/// An entity's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// A feed's response.
    Feed(feed::Answer),
    /// A counter's response.
    Counter(counter::Answer),
    /// A register's response.
    Register(register::Answer),
}

/// One command with all its attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The entity's name.
    pub entity: &'static str,
    /// The command.
    pub command: Command,
    /// The command's id, if it has one.
    pub id: Option<CommandId>,
    /// The final read round that it belongs to, if it ran after all faults.
    pub round: Option<u64>,
    /// The attempts in start order.
    pub tries: Vec<Try>,
}

/// One attempt to send a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Try {
    /// The node that served it.
    pub node: usize,
    /// The client.
    pub client: u64,
    /// The event at which it was sent.
    pub start: Event,
    /// The send time, in milliseconds since the simulation started.
    pub start_ms: u64,
    /// The event at which it returned, if it did.
    pub end: Option<Event>,
    /// The outcome, which is unknown until it returns.
    pub outcome: Outcome<Answer>,
    /// The error message.
    pub error: Option<String>,
}

impl Call {
    /// Returns whether no attempt has succeeded.
    pub fn is_open(&self) -> bool {
        !self.tries.iter().any(|it| matches!(it.outcome, Outcome::Ok(_)))
    }

    /// Returns the call's outcome and the event at which it became known. A later refusal doesn't resolve an attempt
    /// with an unknown outcome.
    pub fn outcome(&self) -> (Outcome<&Answer>, Option<Event>) {
        let answered = self.tries.iter().filter_map(|it| match &it.outcome {
            Outcome::Ok(answer) => Some((answer, it.end?)),
            _ => None,
        });
        match answered.min_by_key(|(_, end)| *end) {
            Some((answer, end)) => (Outcome::Ok(answer), Some(end)),
            None if self.tries.iter().all(|it| it.outcome == Outcome::NotApplied) => {
                (Outcome::NotApplied, None)
            }
            None => (Outcome::Unknown, None),
        }
    }

    /// Converts the call for the linearizability checker. Returns `None` if the response is of the wrong kind.
    pub fn record(&self) -> Option<Record> {
        let first = self.tries.first()?;
        let (outcome, returned) = self.outcome();
        let call = match &self.command {
            Command::Feed(command) => record::Call::Feed(Exchange {
                command: command.clone(),
                outcome: convert(outcome, |answer| match answer {
                    Answer::Feed(answer) => Some(answer.clone()),
                    _ => None,
                })?,
            }),
            Command::Counter(command) => record::Call::Counter(Exchange {
                command: *command,
                outcome: convert(outcome, |answer| match answer {
                    Answer::Counter(answer) => Some(*answer),
                    _ => None,
                })?,
            }),
            Command::Register(command) => record::Call::Register(Exchange {
                command: command.clone(),
                outcome: convert(outcome, |answer| match answer {
                    Answer::Register(answer) => Some(answer.clone()),
                    _ => None,
                })?,
            }),
        };
        let (entity, client, invoked) = (self.entity.to_owned(), first.client, first.start);
        Some(Record { entity, client, invoked, returned, call })
    }
}

fn convert<A>(
    outcome: Outcome<&Answer>,
    read: impl FnOnce(&Answer) -> Option<A>,
) -> Option<Outcome<A>> {
    Some(match outcome {
        Outcome::Ok(answer) => Outcome::Ok(read(answer)?),
        Outcome::NotApplied => Outcome::NotApplied,
        Outcome::Unknown => Outcome::Unknown,
    })
}

/// All calls in start order. Clones share them.
#[derive(Clone, Debug)]
pub struct Calls {
    history: History,
    calls: Arc<Mutex<Vec<Call>>>,
}

impl Calls {
    /// Creates an empty list that takes its event numbers from `history`.
    pub fn new(history: History) -> Self {
        Self { history, calls: Arc::default() }
    }

    /// Records a new call, and returns its index.
    pub(crate) fn begin(&self, call: Call) -> usize {
        let mut calls = self.calls.lock();
        calls.push(call);
        calls.len() - 1
    }

    /// Records an attempt of the call at `index`, and returns the attempt's number.
    pub(crate) fn sent(&self, index: usize, node: usize, client: u64, start_ms: u64) -> usize {
        let mut calls = self.calls.lock();
        let Some(call) = calls.get_mut(index) else { return 0 };
        let (start, end, error) = (self.history.event(), None, None);
        let outcome = Outcome::Unknown;
        call.tries.push(Try { node, client, start, start_ms, end, outcome, error });
        call.tries.len() - 1
    }

    /// Records the outcome of an attempt of the call at `index`.
    pub(crate) fn ended(
        &self,
        index: usize,
        number: usize,
        outcome: Outcome<Answer>,
        error: Option<String>,
    ) {
        let mut calls = self.calls.lock();
        let found = calls.get_mut(index).and_then(|call| call.tries.get_mut(number));
        let Some(found) = found else { return };
        (found.end, found.outcome, found.error) = (Some(self.history.event()), outcome, error);
    }

    /// Returns all calls.
    pub fn all(&self) -> Vec<Call> {
        self.calls.lock().clone()
    }

    /// Returns the call at `index`.
    pub(crate) fn get(&self, index: usize) -> Option<Call> {
        self.calls.lock().get(index).cloned()
    }

    /// Returns the indexes of the calls that satisfy `is_selected`.
    pub(crate) fn indexes(&self, is_selected: impl Fn(&Call) -> bool) -> Vec<usize> {
        let calls = self.calls.lock();
        let picked = calls.iter().enumerate().filter(|(_, call)| is_selected(call));
        picked.map(|(index, _)| index).collect()
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = self.id.map_or(String::new(), |id| format!(" (id {id})"));
        for (number, it) in self.tries.iter().enumerate() {
            let Try { node, client, start, start_ms, end, outcome, error } = it;
            let end = end.map_or("never".to_owned(), |end| end.to_string());
            let again = if number > 0 { ", again" } else { "" };
            let error = error.as_ref().map_or(String::new(), |error| format!("  ({error})"));
            if number > 0 {
                write!(f, "\n  ")?;
            }
            write!(
                f,
                "{start_ms:>7} ms  [{start}..{end}]  node {node} client {client}: {} {:?}{id}{again} \
                 -> {outcome:?}{error}",
                self.entity, self.command
            )?;
        }
        Ok(())
    }
}
