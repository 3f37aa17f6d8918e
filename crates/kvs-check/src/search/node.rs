//! Nodes of the search graph.

use std::sync::Arc;

use super::calls::{Answered, Calls};
use crate::model::Model;

/// A set of placed (linearized) operations, and the state after them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Node<S> {
    /// All answered operations before this index, in invocation order, are placed.
    before: usize,
    /// The indexes of later operations that are placed, in ascending order.
    ahead: Vec<usize>,
    /// The number of placed operations of each unknown kind.
    used: Arc<Vec<usize>>,
    pub(crate) state: S,
}

impl<S> Node<S> {
    pub(crate) fn first<M: Model>(state: S, calls: &Calls<M>) -> Self {
        let used = Arc::new(vec![0; calls.kinds.len()]);
        Self { before: 0, ahead: Vec::new(), used, state }
    }

    /// Returns whether all answered operations are placed. The unknown ones need not be.
    pub(crate) fn is_last<M: Model>(&self, calls: &Calls<M>) -> bool {
        self.before >= calls.answered.len()
    }

    /// Returns the number of answered operations that are placed.
    pub(crate) fn answered(&self) -> usize {
        self.before + self.ahead.len()
    }

    /// Returns the answered operations that may come next, with their indexes: those invoked before any unplaced
    /// operation returned.
    pub(crate) fn candidates<'a, M: Model>(
        &'a self,
        calls: &'a Calls<M>,
    ) -> impl Iterator<Item = (usize, &'a Answered<M>)> {
        let until = self.until(calls);
        self.left(calls).take_while(move |(_, call)| call.invoked <= until)
    }

    /// Returns the earliest response time of the unplaced operations. Anything invoked later must come after that
    /// operation.
    fn until<M: Model>(&self, calls: &Calls<M>) -> u64 {
        let mut until = u64::MAX;
        for (_, call) in self.left(calls) {
            if call.invoked > until {
                break;
            }
            until = until.min(call.returned);
        }
        until
    }

    fn left<'a, M: Model>(
        &'a self,
        calls: &'a Calls<M>,
    ) -> impl Iterator<Item = (usize, &'a Answered<M>)> {
        let mut ahead = self.ahead.iter().copied().peekable();
        let left = calls.answered.iter().enumerate().skip(self.before);
        left.filter(move |(index, _)| ahead.next_if_eq(index).is_none())
    }

    /// Returns the number of placed operations of an unknown kind.
    pub(crate) fn used(&self, kind: usize) -> usize {
        self.used.get(kind).copied().unwrap_or(0)
    }

    /// Returns the unknown operations that may come next, by kind.
    pub(crate) fn unknown<M: Model>(&self, calls: &Calls<M>) -> Vec<Unknown> {
        let until = self.until(calls);
        let kinds = calls.kinds.iter().zip(self.used.iter()).enumerate();
        let unknown = kinds.map(|(kind, (calls, &used))| {
            let invoked = calls.calls.partition_point(|(invoked, _)| *invoked <= until);
            Unknown { kind, left: invoked.saturating_sub(used) }
        });
        unknown.filter(|unknown| unknown.left > 0).collect()
    }

    /// Returns the node reached by placing these unknown kinds and then the answered operation at `index`.
    pub(crate) fn after(&self, kinds: &[usize], index: usize, state: S) -> Self {
        let mut used = self.used.clone();
        if !kinds.is_empty() {
            let used = Arc::make_mut(&mut used);
            for kind in kinds {
                if let Some(used) = used.get_mut(*kind) {
                    *used += 1;
                }
            }
        }
        let mut ahead = self.ahead.clone();
        let at = ahead.partition_point(|other| *other < index);
        ahead.insert(at, index);
        let run = ahead.iter().zip(self.before..).take_while(|(index, next)| *index == next);
        let run = run.count();
        ahead.drain(..run);
        Self { before: self.before + run, ahead, used, state }
    }
}

/// A group of equivalent operations with an unknown outcome, which may be linearized next.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unknown {
    pub(crate) kind: usize,
    /// The number of them that are available.
    pub(crate) left: usize,
}
