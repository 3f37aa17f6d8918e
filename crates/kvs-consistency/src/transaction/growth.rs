//! Recognizes a transaction that only moves items, as `LMOVE` does.
//!
//! A push adds data, so a full disk refuses it. But a reliable queue is drained by moving each job to another list, which
//! needs no more space than the job had.

use kvs_core::entity::operation::Movement;

use crate::reply::Answer;

/// The data that a transaction has added and popped so far.
#[derive(Default)]
pub(super) struct Growth {
    pushed_bytes: usize,
    popped_bytes: usize,
    /// Whether anything other than a push has added data.
    has_other: bool,
}

impl Growth {
    /// Counts a command that has written something. `frees_space` says whether all its writes free disk space.
    pub(super) fn add(&mut self, movement: Option<Movement>, answer: &Answer, frees_space: bool) {
        match movement {
            _ if self.has_other => {}
            Some(Movement::Push { bytes }) => self.pushed_bytes += bytes,
            Some(Movement::Pop) => self.popped_bytes += answer.bytes().len(),
            None => self.has_other = !frees_space,
        }
    }

    /// Counts data that was added in another way.
    pub(super) fn add_other(&mut self) {
        self.has_other = true;
    }

    /// Returns whether the transaction adds nothing but what it has popped.
    pub(super) fn is_none(&self) -> bool {
        !self.has_other && self.pushed_bytes <= self.popped_bytes
    }
}
