//! The submissions and queries that board commands carry.

use std::ops::Bound;

use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::limits::at_most;
use serde::{Deserialize, Serialize};

use super::{ENTRIES_MAX, Number};

/// A member's new score, for a submit of many members.
///
/// ```
/// use kvs_sort::board::Submission;
///
/// let lap = Submission::new("ann".to_owned(), 81_250).data("replay/7");
/// assert_eq!(lap.data.as_deref(), Some(&b"replay/7"[..]));
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Submission<M = String, S = Vec<Number>> {
    /// The member.
    pub member: M,
    /// The score, or the increments.
    pub score: S,
    /// The entry's new data. `None` keeps the stored data, and empty data removes it.
    pub data: Option<Vec<u8>>,
}

impl<M, S> Submission<M, S> {
    /// Creates a submission without data.
    pub fn new(member: M, score: S) -> Self {
        Self { member, score, data: None }
    }

    /// Sets the entry's data.
    #[must_use]
    pub fn data(self, data: impl Into<Vec<u8>>) -> Self {
        Self { data: Some(data.into()), ..self }
    }
}

impl<M, S> From<(M, S)> for Submission<M, S> {
    fn from((member, score): (M, S)) -> Self {
        Self::new(member, score)
    }
}

/// Selects entries of a period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Query {
    /// The entries from a position on.
    Page {
        /// The first position; 1 is the best.
        rank: u64,
        /// The maximum number of entries.
        limit: u32,
    },
    /// A member's entry and its neighbours.
    Around {
        /// The member in the middle.
        member: OrderedBytes,
        /// The number of entries on each side.
        n: u32,
        /// Whether entries that one side lacks are added to the other.
        is_filled: bool,
    },
    /// The entries of these members.
    Among {
        /// The members.
        members: Vec<OrderedBytes>,
    },
    /// The entries between two scores. A bound may omit trailing columns.
    Range {
        /// The bound with the lower first column.
        min: Bound<Vec<Number>>,
        /// The bound with the higher first column.
        max: Bound<Vec<Number>>,
        /// The number of entries to skip.
        offset: u64,
        /// The maximum number of entries.
        limit: u32,
    },
    /// The best entries, by their share of all members.
    TopPercent {
        /// The share, from 0 to 100.
        percent: f64,
        /// The number of entries to skip.
        offset: u64,
        /// The maximum number of entries.
        limit: u32,
    },
}

impl Query {
    /// Checks the limits, and returns the most entries that the reply can have.
    pub(super) fn check(&self) -> kvs_core::Result<usize> {
        let (what, count, limit) = match self {
            Self::Among { members } => ("members at once", members.len(), ENTRIES_MAX),
            Self::Around { n, .. } => ("entries around a member", *n as usize, ENTRIES_MAX / 2),
            Self::Page { limit, .. }
            | Self::Range { limit, .. }
            | Self::TopPercent { limit, .. } => ("entries in a page", *limit as usize, ENTRIES_MAX),
        };
        at_most(what, count, limit)?;
        Ok(if matches!(self, Self::Around { .. }) { 2 * count + 1 } else { count })
    }
}
