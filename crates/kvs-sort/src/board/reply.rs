//! The replies of a board.

use kvs_core::codec::Bytes;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::{DbaError, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::league::LeagueHistory;
use super::{Number, Period, Rules, Score};

/// The maximum size of all displaced data in a reply.
const DISPLACED_BYTES_MAX: usize = 1 << 20;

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
    /// The declaration, with all alterations. A league's open period may still have [earlier rules](Self::rules_in).
    pub rules: Rules,
    /// For each declared kind, the open period and then the last [`KEEP_MAX`](super::KEEP_MAX) readable closed ones,
    /// newest first. `kvs::Board::full_info` also lists the older ones.
    pub periods: Vec<PeriodInfo>,
    /// The name of the feed of [closings](super::Closing).
    pub closings: Vec<u8>,
    /// The [revision](Page::revision) of each of `periods`.
    #[serde(skip)]
    pub revisions: Vec<u64>,
    #[doc(hidden)]
    #[serde(skip)]
    pub league_history: LeagueHistory,
}

impl BoardInfo {
    /// Returns the rules with the league as it is or was in a readable period. `kvs::Board::alter` has an example.
    pub fn rules_in(&self, period: Period) -> Rules {
        let kind = self.rules.league_kind().filter(|kind| *kind == period.kind());
        let open = self.periods.iter().find(|it| Some(it.id.kind()) == kind);
        match open.and_then(|open| self.league_history.at(period.index(open.id.index(0)?)?)) {
            Some(earlier) => earlier.apply_to(self.rules.clone()),
            None => self.rules.clone(),
        }
    }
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
    /// The data of the member's previous best score in this period, if `best` has replaced it with other data. A batch
    /// returns only the first MiB of such data.
    #[serde(skip)]
    pub displaced: Option<Vec<u8>>,
    /// Whether a closed period may still have the `displaced` data, so that you must keep what it points to. This assumes that
    /// each score is submitted once, with `best` and with data of its own, such as a replay id.
    #[serde(skip)]
    pub keep_displaced: bool,
}

/// The results of a submit, followed by their displaced data, which the stored encoding of [`Submitted`] lacks.
#[derive(Serialize, Deserialize)]
pub struct WithDisplaced(Vec<Submitted>, Vec<Option<Bytes>>);

impl WithDisplaced {
    pub(super) fn new(mut results: Vec<Submitted>) -> Self {
        let mut bytes = 0;
        let data = displaced(&mut results).map(|data| {
            let data = data.take()?;
            bytes += data.len();
            (bytes <= DISPLACED_BYTES_MAX).then_some(Bytes(data))
        });
        let data = data.collect();
        Self(results, data)
    }

    /// Returns the complete results.
    pub fn into_results(self) -> Vec<Submitted> {
        let Self(mut results, data) = self;
        displaced(&mut results).zip(data).for_each(|(slot, data)| *slot = data.map(|it| it.0));
        results.iter_mut().for_each(flag_older_data);
        results
    }
}

/// Sets [`Submitted::keep_displaced`] in each period of one member's result.
///
/// A score enters only the periods that are open at the time. If the newest period had the data, none of those has closed since,
/// and the better score has replaced it in all of them. Any other data may be older than the last closing.
fn flag_older_data(result: &mut Submitted) {
    let periods = || std::iter::once(&*result).chain(&result.other_periods);
    let newest_ms = periods().map(|it| it.period.starts_ms).max();
    // A season can close in the millisecond in which another period starts, so all of the newest periods must agree.
    let newest = periods().filter(|it| Some(it.period.starts_ms) == newest_ms);
    let recent = Vec::from_iter(newest.map(|it| it.displaced.clone()));
    let flag = |it: &mut Submitted| {
        it.keep_displaced =
            it.displaced.is_some() && recent.iter().any(|data| *data != it.displaced);
    };
    flag(result);
    result.other_periods.iter_mut().for_each(flag);
}

fn displaced(results: &mut [Submitted]) -> impl Iterator<Item = &mut Option<Vec<u8>>> {
    results.iter_mut().flat_map(|Submitted { displaced, other_periods, .. }| {
        std::iter::once(displaced).chain(other_periods.iter_mut().map(|it| &mut it.displaced))
    })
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
        let Self {
            is_changed,
            score,
            rank_before,
            rank,
            period,
            other_periods,
            displaced,
            keep_displaced,
        } = self;
        let score = score.as_deref().map(typed).transpose()?;
        let other_periods = other_periods.into_iter().map(Self::decode).collect::<Result<_>>()?;
        Ok(Submitted {
            is_changed,
            score,
            rank_before,
            rank,
            period,
            other_periods,
            displaced,
            keep_displaced,
        })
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
