//! The history of record operations: the clients' requests and the responses.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_core::{DbaError, Key};
use parking_lot::Mutex;

/// Identifies a written value. No two writes to a key share an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id(pub u64);

/// A logical timestamp. A simulation's events are numbered, so they are totally ordered.
pub type Event = u64;

/// Encodes an id as a value.
pub fn value_of(id: Id) -> Vec<u8> {
    id.0.to_be_bytes().to_vec()
}

/// Decodes the id of a value.
pub fn id_of(value: &[u8]) -> Option<Id> {
    Some(Id(u64::from_be_bytes(value.try_into().ok()?)))
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Atomically puts or deletes rows of one partition. A plain put or delete has a single row.
    Write(BTreeMap<Key, Option<Id>>),
    /// Reads one row, or a whole partition.
    Read,
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The operation never returned, or returned *unknown*.
    Unknown,
    /// A write was acknowledged.
    Done,
    /// The operation failed and changed nothing.
    NotApplied,
    /// A read returned these rows. Absent rows have no id.
    Found(BTreeMap<Key, Option<Id>>),
}

/// One operation of one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The node that served it.
    pub node: usize,
    /// The client.
    pub client: u64,
    /// The request.
    pub action: Action,
    /// The event at which it started.
    pub start: Event,
    /// The start time, in milliseconds since the simulation started.
    pub start_ms: u64,
    /// The event at which it returned, if it did.
    pub end: Option<Event>,
    /// The outcome.
    pub outcome: Outcome,
    /// The final read round that it belongs to, if it ran after all faults.
    pub round: Option<u64>,
    /// The expiry window, in milliseconds since 1970 UTC. For the serving node, records whose expiry time is before the
    /// window count as expired, and those whose expiry time is after it count as live.
    pub ended: RangeInclusive<u64>,
    /// The error message.
    pub error: Option<String>,
}

/// All operations in start order. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct History {
    events: Arc<AtomicU64>,
    operations: Arc<Mutex<Vec<Operation>>>,
}

impl History {
    /// Returns a new event, later than all earlier ones.
    pub fn event(&self) -> Event {
        self.events.fetch_add(1, Ordering::SeqCst)
    }

    /// Records the start of an operation, and returns its index.
    pub fn begin(
        &self,
        node: usize,
        client: u64,
        action: Action,
        ms: u64,
        round: Option<u64>,
    ) -> usize {
        let mut operations = self.operations.lock();
        operations.push(Operation {
            node,
            client,
            action,
            start: self.event(),
            start_ms: ms,
            end: None,
            outcome: Outcome::Unknown,
            round,
            ended: 0..=u64::MAX,
            error: None,
        });
        operations.len() - 1
    }

    /// Records the result and the expiry window of the operation at `index`.
    pub fn end(&self, index: usize, result: Result<Outcome, DbaError>, ended: RangeInclusive<u64>) {
        let mut operations = self.operations.lock();
        let Some(operation) = operations.get_mut(index) else { return };
        (operation.end, operation.ended) = (Some(self.event()), ended);
        match result {
            Ok(outcome) => operation.outcome = outcome,
            Err(error) => {
                operation.error = Some(error.to_string());
                if error.outcome() == kvs_core::Outcome::NotApplied {
                    operation.outcome = Outcome::NotApplied;
                }
            }
        }
    }

    /// Returns all operations.
    pub fn operations(&self) -> Vec<Operation> {
        self.operations.lock().clone()
    }

    /// Returns the unacknowledged writes that no acknowledged one has replaced, and that no final read has found.
    pub(crate) fn vanished_writes(&self) -> Vec<(Key, Option<Id>)> {
        let mut vanished = Vec::new();
        for operation in self.operations.lock().iter() {
            match (&operation.action, &operation.outcome) {
                (Action::Write(rows), Outcome::Unknown) => vanished.extend(rows.clone()),
                (Action::Write(rows), Outcome::Done) => {
                    vanished.retain(|(key, _)| !rows.contains_key(key));
                }
                (Action::Read, Outcome::Found(rows)) if operation.round.is_some() => {
                    vanished.retain(|(key, id)| rows.get(key) != Some(id));
                }
                _ => {}
            }
        }
        vanished
    }
}

impl Operation {
    /// Returns whether the operation wrote or read `key`.
    pub fn is_about(&self, key: &Key) -> bool {
        match (&self.action, &self.outcome) {
            (Action::Write(rows), _) | (Action::Read, Outcome::Found(rows)) => {
                rows.contains_key(key)
            }
            _ => false,
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = self.end.map_or("never".to_owned(), |end| end.to_string());
        write!(
            f,
            "{:>7} ms  [{}..{end}]  node {} client {}: ",
            self.start_ms, self.start, self.node, self.client
        )?;
        let rows = |f: &mut fmt::Formatter<'_>, rows: &BTreeMap<Key, Option<Id>>| {
            rows.iter().try_for_each(|(key, id)| match id {
                Some(id) => write!(f, " {key}={}", id.0),
                None => write!(f, " {key}=-"),
            })
        };
        match &self.action {
            Action::Write(writes) => {
                write!(f, "write")?;
                rows(f, writes)?;
            }
            Action::Read => write!(f, "read")?,
        }
        match &self.outcome {
            Outcome::Unknown => write!(f, " -> unknown")?,
            Outcome::Done => write!(f, " -> done")?,
            Outcome::NotApplied => write!(f, " -> not applied")?,
            Outcome::Found(found) => {
                write!(f, " ->")?;
                rows(f, found)?;
            }
        }
        self.error.as_ref().map_or(Ok(()), |error| write!(f, "  ({error})"))
    }
}
