//! Checks of session guarantees.
//!
//! A read at an arbitrary replica may be stale. It is still *sequentially consistent* (Lamport, *How to Make a
//! Multiprocessor Computer That Correctly Executes Multiprocess Programs*, 1979): all clients see the changes in one
//! order, no client goes back in that order, and each sees its own writes. Here a client is a session.
//!
//! The general check requires a search. Feeds don't, because each entry carries its position. These checks verify
//! necessary conditions for feeds and counters in one pass. A history that fails is not sequentially consistent, but
//! one that passes may still violate it in other ways.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Operation, Outcome};
use crate::model::{counter, feed};
use crate::text::Text;

/// A violation of the session guarantees.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Broken {
    /// Clients saw different entries under the same number.
    #[error("operation {operation}: entry {eid} is {found:?}, and elsewhere it is {other:?}")]
    TwoOrders {
        /// The operation's index in the history.
        operation: usize,
        /// The entry's number.
        eid: u64,
        /// The value that this operation saw.
        found: Text,
        /// The value that an earlier operation in the history saw.
        other: Text,
    },
    /// Two adds returned the same number.
    #[error("operations {first} and {second} both added entry {eid}")]
    TwoAdds {
        /// The first operation's index in the history.
        first: usize,
        /// The second operation's index.
        second: usize,
        /// The entry's number.
        eid: u64,
    },
    /// A value appears more often than it was added.
    #[error("{value:?} appears {found} times but was added {added} times")]
    Doubled {
        /// The value.
        value: Text,
        /// The number of entries seen with this value.
        found: usize,
        /// The number of commands that may have added it.
        added: usize,
    },
    /// A client no longer sees an entry that it had seen or added, and that was never removed.
    #[error("operation {operation}: client {client} had seen entry {eid}, which is now missing")]
    Missing {
        /// The operation's index in the history.
        operation: usize,
        /// The client.
        client: u64,
        /// The entry's number.
        eid: u64,
    },
    /// A client sees an entry again after it saw it removed.
    #[error(
        "operation {operation}: client {client} saw that entry {eid} was gone, and sees it again"
    )]
    BackAgain {
        /// The operation's index in the history.
        operation: usize,
        /// The client.
        client: u64,
        /// The entry's number.
        eid: u64,
    },
    /// A page is out of order, or doesn't start at the requested position.
    #[error("operation {operation}: the entries are not newest first from the requested position")]
    Disordered {
        /// The operation's index in the history.
        operation: usize,
    },
    /// A client saw an increment-only counter decrease.
    #[error("operation {operation}: client {client} read {before} before, and now {now}")]
    WentBack {
        /// The operation's index in the history.
        operation: usize,
        /// The client.
        client: u64,
        /// The value that it had seen before.
        before: i64,
        /// The value that it read.
        now: i64,
    },
}

/// Checks that all clients see one order of a feed's entries, and that none goes back in it.
pub fn feed(history: &[Operation<feed::Command, feed::Answer>]) -> Result<(), Broken> {
    let mut feed = Feed::of(history)?;
    let mut order: Vec<usize> = (0..history.len()).collect();
    order.sort_by_key(|at| history.get(*at).map(|operation| operation.invoked));
    for at in order {
        if let Some(operation) = history.get(at) {
            feed.follow(at, operation)?;
        }
    }
    Ok(())
}

/// Checks that no client sees a counter decrease. Skipped if any command decrements it.
pub fn counter(history: &[Operation<counter::Command, counter::Answer>]) -> Result<(), Broken> {
    let falls = |command: &_| matches!(command, counter::Command::Add { by } if *by < 0);
    if history.iter().any(|operation| falls(&operation.command)) {
        return Ok(());
    }
    let mut calls: Vec<_> = history.iter().enumerate().collect();
    calls.sort_by_key(|(_, operation)| operation.invoked);
    let mut known: BTreeMap<u64, i64> = BTreeMap::new();
    for (operation, call) in calls {
        let Some(&now) = call.answer() else { continue };
        let client = call.client;
        if let Some(before) = known.insert(client, now).filter(|before| *before > now) {
            return Err(Broken::WentBack { operation, client, before, now });
        }
    }
    Ok(())
}

/// The checker's knowledge of a feed.
#[derive(Default)]
struct Feed {
    /// Entries that may have been removed.
    removed: BTreeSet<u64>,
    sessions: BTreeMap<u64, Session>,
}

/// The observations of one client.
#[derive(Default)]
struct Session {
    /// The highest entry number seen.
    newest: u64,
    /// The entries up to `newest` that the client found missing.
    gone: BTreeSet<u64>,
}

impl Feed {
    /// Checks that all clients' observations of the entries agree.
    fn of(history: &[Operation<feed::Command, feed::Answer>]) -> Result<Self, Broken> {
        let mut feed = Self::default();
        let mut observed: BTreeMap<u64, Text> = BTreeMap::new();
        let mut adds: BTreeMap<u64, usize> = BTreeMap::new();
        let mut added: BTreeMap<Text, usize> = BTreeMap::new();
        for (at, operation) in history.iter().enumerate() {
            let may_have_run = operation.outcome != Outcome::NotApplied;
            match &operation.command {
                feed::Command::Remove { eid } if may_have_run => {
                    feed.removed.insert(*eid);
                }
                feed::Command::Add { value } if may_have_run => {
                    *added.entry(value.clone()).or_default() += 1;
                    if let Some(&feed::Answer::Number(eid)) = operation.answer()
                        && let Some(first) = adds.insert(eid, at)
                    {
                        return Err(Broken::TwoAdds { first, second: at, eid });
                    }
                }
                _ => {}
            }
            for (eid, found) in entries(operation) {
                let other = observed.entry(eid).or_insert_with(|| found.clone());
                if *other != found {
                    let other = other.clone();
                    return Err(Broken::TwoOrders { operation: at, eid, found, other });
                }
            }
        }
        let mut found: BTreeMap<Text, usize> = BTreeMap::new();
        for value in observed.into_values() {
            *found.entry(value).or_default() += 1;
        }
        for (value, found) in found {
            let added = added.get(&value).copied().unwrap_or(0);
            if found > added {
                return Err(Broken::Doubled { value, found, added });
            }
        }
        Ok(feed)
    }

    /// Checks a client's next response against its session.
    fn follow(
        &mut self,
        at: usize,
        operation: &Operation<feed::Command, feed::Answer>,
    ) -> Result<(), Broken> {
        let client = operation.client;
        let session = self.sessions.entry(client).or_default();
        let seen = entries(operation);
        for (eid, _) in &seen {
            if session.gone.contains(eid) {
                return Err(Broken::BackAgain { operation: at, client, eid: *eid });
            }
            session.newest = session.newest.max(*eid);
        }
        match (&operation.command, operation.answer()) {
            (feed::Command::Len, Some(&feed::Answer::Number(len))) => {
                let may_be_gone = self.removed.range(..=session.newest).count() as u64;
                if len.saturating_add(may_be_gone) < session.newest {
                    let eid = session.newest;
                    return Err(Broken::Missing { operation: at, client, eid });
                }
                session.newest = session.newest.max(len);
            }
            (feed::Command::Get { eid }, Some(feed::Answer::Value(None))) => {
                session.misses(*eid, &self.removed, at, client)?;
            }
            (feed::Command::All { from, limit }, Some(_)) => {
                session.page(*from, *limit, &seen, &self.removed, at, client)?;
            }
            (feed::Command::Head, Some(_)) => {
                session.page(None, Some(1), &seen, &self.removed, at, client)?;
            }
            _ => {}
        }
        Ok(())
    }
}

impl Session {
    /// Checks a page. Entries missing between its entries must have been removed, and so must those after its last one
    /// unless the page is full.
    fn page(
        &mut self,
        from: Option<u64>,
        limit: Option<u64>,
        page: &[(u64, Text)],
        removed: &BTreeSet<u64>,
        operation: usize,
        client: u64,
    ) -> Result<(), Broken> {
        let mut next = self.newest.min(from.unwrap_or(u64::MAX));
        for (eid, _) in page {
            if *eid > next {
                return Err(Broken::Disordered { operation });
            }
            for missing in *eid + 1..=next {
                self.misses(missing, removed, operation, client)?;
            }
            next = eid.saturating_sub(1);
        }
        if limit.is_none_or(|limit| (page.len() as u64) < limit) {
            for missing in 1..=next {
                self.misses(missing, removed, operation, client)?;
            }
        }
        Ok(())
    }

    /// Checks a missing entry, which must have been removed or be newer than the session.
    fn misses(
        &mut self,
        eid: u64,
        removed: &BTreeSet<u64>,
        operation: usize,
        client: u64,
    ) -> Result<(), Broken> {
        if eid == 0 || eid > self.newest {
            return Ok(());
        }
        if !removed.contains(&eid) {
            return Err(Broken::Missing { operation, client, eid });
        }
        self.gone.insert(eid);
        Ok(())
    }
}

/// Returns the entries that a response reveals.
fn entries(operation: &Operation<feed::Command, feed::Answer>) -> Vec<(u64, Text)> {
    match (&operation.command, operation.answer()) {
        (feed::Command::Add { value }, Some(feed::Answer::Number(eid))) => {
            vec![(*eid, value.clone())]
        }
        (feed::Command::Get { eid }, Some(feed::Answer::Value(Some(value)))) => {
            vec![(*eid, value.clone())]
        }
        (_, Some(feed::Answer::Entries(entries))) => entries.clone(),
        _ => Vec::new(),
    }
}
