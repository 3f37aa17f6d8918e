//! The replies of board commands.

use kvs::board::{self, Column, Entry, Period, PeriodInfo, Start, Submitted, Updated};
use serde::Serialize;
use serde_json::Value;

#[cfg(feature = "server")]
use super::keywords::{BoardColumnType, BoardCycle, BoardOrder, BoardTies};
#[cfg(feature = "server")]
use super::parse::JsonData;
use super::{Score, league};
use crate::types::reply::{Content, ScoreColumn};

/// A column of a board.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BoardColumn {
    pub name: String,
    #[serde(rename = "type")]
    #[cfg_attr(feature = "server", schema(value_type = BoardColumnType))]
    pub kind: String,
    #[cfg_attr(feature = "server", schema(value_type = BoardOrder))]
    pub order: String,
}

/// The rules of a board.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BoardRules {
    pub columns: Vec<BoardColumn>,
    #[cfg_attr(feature = "server", schema(value_type = BoardTies))]
    pub ties: String,
    #[cfg_attr(feature = "server", schema(value_type = Vec<BoardCycle>))]
    pub periods: Vec<String>,
    pub zone: String,
    /// Null if the board keeps all periods.
    #[cfg_attr(feature = "server", schema(required))]
    pub keep: Option<u32>,
    #[cfg_attr(feature = "server", schema(required))]
    pub limit: Option<u64>,
    /// Absent for the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub start: Option<String>,
    /// Absent unless the feed is shared.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub closings: Option<String>,
    /// Absent unless the closings list winners.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub winners: Option<u32>,
    /// The seats in a cohort. Only a league has this field and the next three.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub cohort: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub tiers: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub promote: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub relegate: Option<u32>,
    /// Present if a member falls one tier for each period that it doesn't play.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub relegate_inactive: Option<bool>,
    /// The value of the first column that a promotion needs, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub promote_min: Option<ScoreColumn>,
}

/// A period of a board.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BoardPeriod {
    pub id: String,
    pub members: u64,
    pub starts_ms: u64,
    #[cfg_attr(feature = "server", schema(required))]
    pub ends_ms: Option<u64>,
    pub closed: bool,
    /// The number of corrections and erasures. All reads have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub revision: Option<u64>,
}

/// A board's rules and readable periods.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BoardInfo {
    pub rules: BoardRules,
    pub periods: Vec<BoardPeriod>,
    /// The name of the feed of closings.
    #[cfg_attr(feature = "server", schema(value_type = JsonData))]
    pub closings: Content,
    /// The rules of a league's open period. Present only until a change to the league takes effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub open_rules: Option<BoardRules>,
}

/// An entry of a board.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BoardEntry {
    pub rank: u64,
    /// A string, or the JSON of a Rust type.
    #[cfg_attr(feature = "server", schema(value_type = Value))]
    pub member: Content,
    pub score: Vec<ScoreColumn>,
    #[cfg_attr(feature = "server", schema(value_type = Option<JsonData>, required))]
    pub data: Option<Content>,
    /// The rank among the selected members.
    pub list_rank: u64,
    pub top_percent: f64,
}

/// A page of a board.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BoardPage {
    pub period: BoardPeriod,
    pub columns: Vec<String>,
    pub total: u64,
    /// The `from` of the next page.
    #[cfg_attr(feature = "server", schema(required))]
    pub next: Option<u64>,
    pub entries: Vec<BoardEntry>,
}

/// The result of a submit in one period.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct SubmitResult {
    pub changed: bool,
    #[cfg_attr(feature = "server", schema(required))]
    pub score: Option<Vec<ScoreColumn>>,
    #[cfg_attr(feature = "server", schema(required))]
    pub rank_before: Option<u64>,
    #[cfg_attr(feature = "server", schema(required))]
    pub rank: Option<u64>,
    pub period: BoardPeriod,
    /// The results in the other open periods. Those results don't have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(no_recursion, nullable = false))]
    pub other_periods: Option<Vec<SubmitResult>>,
    /// The data of the previous best score. Present only if `best` has replaced it with other data.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(value_type = Option<JsonData>, nullable = false))]
    pub displaced: Option<Content>,
    /// Present and true if a closed period may still have the `displaced` data.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub keep_displaced: Option<bool>,
}

/// The result of a submit without ranks, or of a correction.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BoardUpdated {
    /// For each entry of the request, whether it changed anything.
    pub changed: Vec<bool>,
    pub periods: Vec<BoardPeriod>,
}

/// The periods in which a member has or had an entry.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct MemberPeriods {
    pub periods: Vec<String>,
}

/// The result of a rewind.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct Rewound {
    /// The periods that are open again. Empty if the board was on time.
    pub reopened: Vec<BoardPeriod>,
}

/// Describes a board: its rules, its readable periods, and the feed of its closings.
pub fn info(info: board::BoardInfo) -> BoardInfo {
    let open_rules = league::open_rules(&info).map(rules);
    let periods = info.periods.iter().zip(info.revisions);
    BoardInfo {
        rules: rules(info.rules),
        periods: periods.map(|(it, revision)| revised(it, revision)).collect(),
        closings: Content::Bytes(info.closings),
        open_rules,
    }
}

fn rules(rules: board::Rules) -> BoardRules {
    let column = |Column { name, kind, order, .. }| BoardColumn {
        name,
        kind: kind.to_string(),
        order: order.to_string(),
    };
    let (league, options) = (rules.league_rules(), rules.league_options());
    BoardRules {
        periods: rules.kinds().iter().map(ToString::to_string).collect(),
        start: Some(rules.period_start())
            .filter(|it| *it != Start::default())
            .map(|it| it.to_string()),
        closings: rules.shared_feed().map(str::to_owned),
        winners: Some(rules.winner_count()).filter(|it| *it > 0),
        cohort: league.map(|it| it.cohort),
        tiers: league.map(|it| it.tiers),
        promote: league.map(|it| it.promote),
        relegate: league.map(|it| it.relegate),
        relegate_inactive: options.relegate_inactive.then_some(true),
        promote_min: options.promote_min.map(ScoreColumn::Number),
        keep: rules.kept_periods(),
        columns: rules.columns.into_iter().map(column).collect(),
        ties: rules.ties.to_string(),
        zone: rules.zone,
        limit: rules.limit,
    }
}

/// Describes a period.
pub fn period(period: &PeriodInfo) -> BoardPeriod {
    let PeriodInfo { id, members, starts_ms, ends_ms, is_closed: closed, .. } = *period;
    BoardPeriod { id: id.to_string(), members, starts_ms, ends_ms, closed, revision: None }
}

/// Describes a period with its revision.
pub fn revised(info: &PeriodInfo, revision: u64) -> BoardPeriod {
    BoardPeriod { revision: Some(revision), ..period(info) }
}

/// Describes the result of a submit without ranks, or of a correction.
pub fn updated(Updated { changed, periods, .. }: Updated) -> BoardUpdated {
    BoardUpdated {
        changed,
        periods: periods.iter().map(|(it, revision)| revised(it, *revision)).collect(),
    }
}

/// Names the periods of a member's entries.
pub fn member_periods(periods: &[Period]) -> MemberPeriods {
    MemberPeriods { periods: periods.iter().map(Period::to_string).collect() }
}

/// Describes the result of a rewind.
pub fn rewound(reopened: &[PeriodInfo]) -> Rewound {
    Rewound { reopened: reopened.iter().map(period).collect() }
}

/// Describes the result of a submit. With `quoted`, scores are strings, which no JSON library rounds.
pub fn submitted(result: &Submitted<Score>, quoted: bool) -> SubmitResult {
    let in_period = |result: &Submitted<Score>| SubmitResult {
        changed: result.is_changed,
        score: result.score.as_ref().map(|columns| score(columns.iter().copied(), quoted)),
        rank_before: result.rank_before,
        rank: result.rank,
        period: period(&result.period),
        other_periods: None,
        displaced: result.displaced.clone().map(Content::Bytes),
        keep_displaced: result.keep_displaced.then_some(true),
    };
    let other_periods = Some(result.other_periods.iter().map(in_period).collect());
    SubmitResult { other_periods, ..in_period(result) }
}

/// Describes a page. `next` is the position at which the next page starts.
pub fn page(page: board::Page<Value, Score>, next: Option<u64>, quoted: bool) -> BoardPage {
    let entries = page.entries.into_iter().map(|it| entry(it, quoted)).collect();
    BoardPage {
        period: revised(&page.period, page.revision),
        columns: page.columns,
        total: page.total,
        next,
        entries,
    }
}

/// Describes an entry. With `quoted`, its member and score are strings.
pub fn entry(entry: Entry<Value, Score>, quoted: bool) -> BoardEntry {
    BoardEntry {
        rank: entry.rank,
        member: member(entry.member, quoted),
        score: score(entry.score, quoted),
        data: data(entry.data),
        list_rank: entry.list_rank,
        top_percent: entry.top_percent,
    }
}

pub(super) fn member(member: Value, quoted: bool) -> Content {
    let member = Content::Json(member);
    if quoted { Content::Bytes(member.to_string().into()) } else { member }
}

pub(super) fn data(data: Vec<u8>) -> Option<Content> {
    (!data.is_empty()).then_some(Content::Bytes(data))
}

pub(super) fn score(
    score: impl IntoIterator<Item = board::Number>,
    quoted: bool,
) -> Vec<ScoreColumn> {
    let column = |it: board::Number| {
        if quoted { ScoreColumn::Text(it.to_string()) } else { ScoreColumn::Number(it) }
    };
    score.into_iter().map(column).collect()
}
