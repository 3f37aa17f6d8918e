//! The replies of a board.

use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::{DbaError, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Number, Period, Rules, Score};

/// The state of one period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeriodInfo {
    /// The period's permanent name, such as `week:2026-W13`.
    pub id: Period,
    /// The number of members.
    pub members: u64,
    /// The start, in milliseconds since 1970 UTC. All-time and the first season start with the declaration.
    pub starts_ms: u64,
    /// The end, exclusive. `None` for all-time and for an open season.
    pub ends_ms: Option<u64>,
    /// Whether the period is closed, so that it takes no more submits.
    pub is_closed: bool,
}

/// A board's rules and periods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BoardInfo {
    /// The declaration.
    pub rules: Rules,
    /// For each declared kind, the open period and then the readable closed ones, newest first.
    pub periods: Vec<PeriodInfo>,
    /// The name of the feed of [closings](super::Closing).
    pub closings: Vec<u8>,
    /// The [revision](Page::revision) of each of `periods`.
    #[serde(skip)]
    pub revisions: Vec<u64>,
}

/// The result of a submit for one member in one period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Submitted<S = Vec<Number>> {
    /// Whether the member's score or data changed in this period.
    pub is_changed: bool,
    /// The stored score. `None` if the member didn't get within the board's size limit.
    pub score: Option<S>,
    /// The rank before the submit. `None` for a new member.
    pub rank_before: Option<u64>,
    /// The rank after the submit. `None` if the member didn't get within the board's size limit.
    pub rank: Option<u64>,
    /// The period, with its member count after the submit.
    pub period: PeriodInfo,
    /// The results in the board's other open periods, in their declared order.
    pub other_periods: Vec<Submitted<S>>,
}

/// A member's entry in one period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Entry<M = String, S = Vec<Number>> {
    /// The rank in the board; 1 is the best.
    pub rank: u64,
    /// The rank among the listed members, or within the range of scores. Otherwise the same as `rank`.
    pub list_rank: u64,
    /// The rank as a percentage of the member count: 5 means "in the top 5%".
    pub top_percent: f64,
    /// The member.
    pub member: M,
    /// The columns.
    pub score: S,
    /// The entry's data; empty if it has none.
    pub data: Vec<u8>,
}

/// Entries from one snapshot of one period, best first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Page<M = String, S = Vec<Number>> {
    /// The period.
    pub period: PeriodInfo,
    /// The names of the columns.
    pub columns: Vec<String>,
    /// The number of entries that the query selects, including those on other pages.
    pub total: u64,
    /// The entries.
    pub entries: Vec<Entry<M, S>>,
    /// The number of corrections and erasures that have changed the period.
    #[serde(skip)]
    pub revision: u64,
}

/// The result of a submit without ranks, or of a correction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Updated {
    /// For each submission, whether it changed a score or data in any period.
    pub changed: Vec<bool>,
    /// The periods that the call applied to, each with its [revision](Page::revision) afterwards.
    pub periods: Vec<(PeriodInfo, u64)>,
}

impl Submitted {
    /// Converts the scores to the application's type.
    pub fn decode<S: Score>(self) -> Result<Submitted<S>> {
        let Self { is_changed, score, rank_before, rank, period, other_periods } = self;
        let score = score.as_deref().map(typed).transpose()?;
        let other_periods = other_periods.into_iter().map(Self::decode).collect::<Result<_>>()?;
        Ok(Submitted { is_changed, score, rank_before, rank, period, other_periods })
    }
}

impl Page<OrderedBytes> {
    /// Converts the members and scores to the application's types.
    pub fn decode<M: DeserializeOwned, S: Score>(self) -> Result<Page<M, S>> {
        self.decode_with(OrderedBytes::decode)
    }

    /// Like [`decode`](Self::decode), with a function that decodes a member.
    ///
    /// # Errors
    /// Fails if `decode` does, or if `S` doesn't match the columns.
    pub fn decode_with<M, S: Score>(
        self,
        decode: impl Fn(&OrderedBytes) -> Result<M>,
    ) -> Result<Page<M, S>> {
        let Self { period, columns, total, entries, revision } = self;
        let entries = entries.into_iter().map(|entry| {
            let Entry { rank, list_rank, top_percent, member, score, data } = entry;
            let (member, score) = (decode(&member)?, typed(&score)?);
            Ok(Entry { rank, list_rank, top_percent, member, score, data })
        });
        Ok(Page { period, revision, columns, total, entries: entries.collect::<Result<_>>()? })
    }
}

pub(super) fn typed<S: Score>(columns: &[Number]) -> Result<S> {
    S::from_columns(columns).ok_or_else(|| {
        let detail = format!("the type doesn't match the board's columns, which hold {columns:?}");
        DbaError::decode(std::any::type_name::<S>(), detail)
    })
}
