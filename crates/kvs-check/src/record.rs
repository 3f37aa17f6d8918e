//! Histories of many entities in JSON Lines format.
//!
//! A recorder writes one line per operation, when the operation finishes or the recorder stops. The order doesn't
//! matter:
//!
//! ```text
//! {"entity":"cup","client":1,"invoked":12,"returned":40,"call":{"feed":{"command":{"add":{"value":"a"}},"outcome":{"ok":{"number":1}}}}}
//! {"entity":"cup","client":2,"invoked":15,"call":{"feed":{"command":{"add":{"value":"b"}},"outcome":"unknown"}}}
//! {"entity":"n","client":2,"invoked":50,"returned":61,"call":{"counter":{"command":{"add":{"by":1}},"outcome":{"ok":1}}}}
//! {"entity":"r","client":1,"invoked":70,"returned":72,"call":{"register":{"command":{"set":{"value":"x","when":"absent"}},"outcome":{"ok":{"done":true}}}}}
//! ```
//!
//! All operations on an entity must use the same model. Unknown fields and names are errors.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io::{self, BufRead, Read, Write};

use serde::{Deserialize, Serialize};

use crate::history::{Operation, Outcome};
use crate::model::{Model, counter, feed, register};
use crate::search::{Limits, linearizable};
use crate::verdict::{Report, Stuck, Verdict};

/// The maximum length of a line, in bytes.
pub const LINE_BYTES_MAX: u64 = 64 << 20;

/// The number of linearized operations that a report shows, counted from the end.
const SHOWN_MAX: usize = 10;

/// One call by one client to one entity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    /// The entity's name.
    pub entity: String,
    /// See [`Operation::client`].
    pub client: u64,
    /// See [`Operation::invoked`].
    pub invoked: u64,
    /// See [`Operation::returned`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub returned: Option<u64>,
    /// The request and its outcome.
    pub call: Call,
}

/// A command and its outcome, tagged with the model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    /// A call to a register.
    Register(Exchange<register::Command, register::Answer>),
    /// A call to a counter.
    Counter(Exchange<counter::Command, counter::Answer>),
    /// A call to a feed.
    Feed(Exchange<feed::Command, feed::Answer>),
}

/// A command and its outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exchange<C, A> {
    /// The request.
    pub command: C,
    /// The outcome.
    pub outcome: Outcome<A>,
}

/// An error from reading or checking a history.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecordError {
    /// Reading the source failed.
    #[error("the history can't be read at line {line}")]
    Io {
        /// The line number, starting at 1.
        line: usize,
        /// The I/O error.
        source: io::Error,
    },
    /// A line is longer than [`LINE_BYTES_MAX`].
    #[error("line {line} of the history is longer than {LINE_BYTES_MAX} bytes")]
    TooLong {
        /// The line number, starting at 1.
        line: usize,
    },
    /// A line is not a valid record.
    #[error("line {line} of the history is not a valid operation")]
    Malformed {
        /// The line number, starting at 1.
        line: usize,
        /// The parse error.
        source: serde_json::Error,
    },
    /// A successful operation has no response time, or one before its invocation.
    #[error("line {line} of the history: a successful operation must return after it was invoked")]
    Times {
        /// The line number, starting at 1.
        line: usize,
    },
    /// The operations on one entity use different models.
    #[error("the operations of {entity:?} use more than one model")]
    Mixed {
        /// The entity's name.
        entity: String,
    },
}

/// Reads a history. Empty lines are skipped.
pub fn read(mut source: impl BufRead) -> Result<Vec<Record>, RecordError> {
    let mut records = Vec::new();
    let mut bytes = Vec::new();
    for line in 1.. {
        bytes.clear();
        let mut limited = source.by_ref().take(LINE_BYTES_MAX + 1);
        let read = limited.read_until(b'\n', &mut bytes);
        if read.map_err(|source| RecordError::Io { line, source })? == 0 {
            break;
        }
        if bytes.len() as u64 > LINE_BYTES_MAX {
            return Err(RecordError::TooLong { line });
        }
        if bytes.trim_ascii().is_empty() {
            continue;
        }
        let record: Record = serde_json::from_slice(&bytes)
            .map_err(|source| RecordError::Malformed { line, source })?;
        if record.call.is_answered() && record.returned.is_none_or(|at| at < record.invoked) {
            return Err(RecordError::Times { line });
        }
        records.push(record);
    }
    Ok(records)
}

/// Writes one operation as one line.
pub fn write(record: &Record, mut to: impl Write) -> io::Result<()> {
    let mut line = serde_json::to_vec(record)?;
    line.push(b'\n');
    to.write_all(&line)
}

/// Checks each entity of a history for linearizability, in name order.
pub fn check(records: &[Record], limits: Limits) -> Result<Vec<Report>, RecordError> {
    let mut entities: BTreeMap<&str, Vec<&Record>> = BTreeMap::new();
    for record in records {
        entities.entry(&record.entity).or_default().push(record);
    }
    let reports = entities.into_iter().map(|(entity, records)| {
        let mixed = || RecordError::Mixed { entity: entity.into() };
        match records.first().map(|record| &record.call) {
            Some(Call::Counter(_)) => {
                let history = operations(&records, Record::counter).ok_or_else(mixed)?;
                Ok(report(entity, counter::Counter::default(), &history, limits))
            }
            Some(Call::Feed(_)) => {
                let history = operations(&records, Record::feed).ok_or_else(mixed)?;
                Ok(report(entity, feed::Feed::default(), &history, limits))
            }
            Some(Call::Register(_)) | None => {
                let history = operations(&records, Record::register).ok_or_else(mixed)?;
                Ok(report(entity, register::Register::default(), &history, limits))
            }
        }
    });
    reports.collect()
}

fn operations<T>(records: &[&Record], to: impl Fn(&Record) -> Option<T>) -> Option<Vec<T>> {
    records.iter().map(|record| to(record)).collect()
}

impl Call {
    fn is_answered(&self) -> bool {
        match self {
            Self::Register(exchange) => matches!(exchange.outcome, Outcome::Ok(_)),
            Self::Counter(exchange) => matches!(exchange.outcome, Outcome::Ok(_)),
            Self::Feed(exchange) => matches!(exchange.outcome, Outcome::Ok(_)),
        }
    }
}

impl Record {
    /// Returns the operation if it is on a register.
    #[must_use]
    pub fn register(&self) -> Option<Operation<register::Command, register::Answer>> {
        match &self.call {
            Call::Register(exchange) => Some(self.operation(exchange)),
            _ => None,
        }
    }

    /// Returns the operation if it is on a counter.
    #[must_use]
    pub fn counter(&self) -> Option<Operation<counter::Command, counter::Answer>> {
        match &self.call {
            Call::Counter(exchange) => Some(self.operation(exchange)),
            _ => None,
        }
    }

    /// Returns the operation if it is on a feed.
    #[must_use]
    pub fn feed(&self) -> Option<Operation<feed::Command, feed::Answer>> {
        match &self.call {
            Call::Feed(exchange) => Some(self.operation(exchange)),
            _ => None,
        }
    }

    fn operation<C: Clone, A: Clone>(&self, exchange: &Exchange<C, A>) -> Operation<C, A> {
        Operation {
            client: self.client,
            invoked: self.invoked,
            returned: self.returned,
            command: exchange.command.clone(),
            outcome: exchange.outcome.clone(),
        }
    }
}

fn report<M: Model>(
    entity: &str,
    model: M,
    history: &[Operation<M::Command, M::Answer>],
    limits: Limits,
) -> Report {
    let verdict = linearizable(model, history, limits);
    let lines = match &verdict {
        Verdict::Holds { .. } => Vec::new(),
        Verdict::Violated(stuck) | Verdict::Undecided { best: stuck, .. } => {
            describe(stuck, history)
        }
    };
    Report { entity: entity.into(), operations: history.len(), verdict, lines }
}

/// Describes the end of the longest valid order, the state after it, and the operations that can't follow.
fn describe<C: Debug, A: Debug>(stuck: &Stuck, history: &[Operation<C, A>]) -> Vec<String> {
    let skipped = stuck.placed.len().saturating_sub(SHOWN_MAX);
    let placed = stuck.placed.iter().skip(skipped).filter_map(|at| history.get(*at));
    let next = stuck.next.iter().filter_map(|at| history.get(*at));
    let mut lines = Vec::new();
    if skipped > 0 {
        lines.push(format!("… {skipped} before"));
    }
    lines.extend(placed.map(|operation| format!("placed     {}", line(operation))));
    lines.push(format!("state      {}", stuck.state));
    lines.extend(next.map(|operation| format!("can't fit  {}", line(operation))));
    lines
}

fn line<C: Debug, A: Debug>(operation: &Operation<C, A>) -> String {
    let Operation { client, invoked, returned, command, outcome } = operation;
    let returned = returned.map_or_else(|| "?".into(), |at| at.to_string());
    format!("client {client} at {invoked}..{returned}: {command:?} -> {outcome:?}")
}
