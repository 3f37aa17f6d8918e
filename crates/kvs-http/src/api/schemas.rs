//! The schemas of the replies that `kvs-frontend` builds for all front ends, and of its keywords. Handlers
//! attach them with [`Shaped`](crate::response::Shaped).

#![expect(dead_code, reason = "these types only describe JSON")]

use std::collections::BTreeMap;

use kvs_frontend::status::ring_status::RingStatus;
use kvs_frontend::types::board::parse::JsonData;
use serde_json::Value;
use utoipa::ToSchema;

/// One node's view of the ring, or null if the node has not joined one yet.
#[derive(ToSchema)]
pub(super) struct RingView(Option<RingStatus>);

/// An entry of a feed, without its metadata.
#[derive(ToSchema)]
pub(super) struct FeedValue {
    eid: u64,
    /// A string, or the JSON of a Rust type. It is null if it can't be decoded.
    value: Value,
    /// The printable parts of a value that can't be decoded.
    #[schema(nullable = false)]
    readable: Option<String>,
}

/// An entry of a feed.
#[derive(ToSchema)]
pub(super) struct FeedEntry {
    eid: u64,
    /// When the entry was added, in Unix milliseconds; null if that was below feature level 2.
    #[schema(required)]
    time_ms: Option<u64>,
    #[schema(required)]
    key: Option<String>,
    /// 1 for a new entry. Each edit adds 1.
    revision: u64,
    /// A string, or the JSON of a Rust type. It is null if it can't be decoded.
    value: Value,
    /// The printable parts of a value that can't be decoded.
    #[schema(nullable = false)]
    readable: Option<String>,
}

/// A page of a feed's entries.
#[derive(ToSchema)]
pub(super) struct FeedEntryPage {
    entries: Vec<FeedEntry>,
    /// The `from` of the next page.
    #[schema(required)]
    next: Option<u64>,
    /// Present if `since` or `until` is a number that doesn't look like Unix milliseconds.
    #[schema(nullable = false)]
    warning: Option<String>,
}

/// The entry that was added or replaced.
#[derive(ToSchema)]
pub(super) struct WrittenEntry {
    eid: u64,
    revision: u64,
}

/// A feed's length and retention.
#[derive(ToSchema)]
pub(super) struct FeedInfo {
    len: u64,
    /// The last ID that the feed has assigned.
    head: u64,
    #[schema(required)]
    max_entries: Option<u64>,
    #[schema(required)]
    max_age_ms: Option<u64>,
    /// The position after the feed's latest change.
    position: String,
}

/// An entry of a feed, with its position in a timeline.
#[derive(ToSchema)]
pub(super) struct TimelineEntry {
    cursor: String,
    feed: JsonData,
    eid: u64,
    #[schema(required)]
    time_ms: Option<u64>,
    #[schema(required)]
    key: Option<String>,
    revision: u64,
    /// A string, or the JSON of a Rust type. It is null if it can't be decoded.
    value: Value,
    /// The printable parts of a value that can't be decoded.
    #[schema(nullable = false)]
    readable: Option<String>,
}

/// A page of a timeline.
#[derive(ToSchema)]
pub(super) struct TimelinePage {
    entries: Vec<TimelineEntry>,
    /// The `cursor` of the next page.
    #[schema(required)]
    next: Option<String>,
}

/// The type of a board's column.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub(super) enum BoardColumnType {
    I64,
    F64,
}

/// Which end of a column ranks first.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub(super) enum BoardOrder {
    High,
    Low,
}

/// The order of equal scores: by which was reached first or last, or by member name.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub(super) enum BoardTies {
    First,
    Last,
    Name,
}

/// A kind of period.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub(super) enum BoardCycle {
    All,
    Day,
    Week,
    Month,
    Season,
}

/// Whether a submit replaces the score, adds to it, or keeps the better one.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub(super) enum SubmitMode {
    Set,
    Add,
    Best,
}

/// A column of a board.
#[derive(ToSchema)]
pub(super) struct BoardColumn {
    name: String,
    #[schema(rename = "type")]
    kind: BoardColumnType,
    order: BoardOrder,
}

/// The rules of a board.
#[derive(ToSchema)]
pub(super) struct BoardRules {
    columns: Vec<BoardColumn>,
    ties: BoardTies,
    periods: Vec<BoardCycle>,
    zone: String,
    keep: u32,
    #[schema(required)]
    limit: Option<u64>,
}

/// A period of a board.
#[derive(ToSchema)]
pub(super) struct BoardPeriod {
    id: String,
    members: u64,
    starts_ms: u64,
    #[schema(required)]
    ends_ms: Option<u64>,
    closed: bool,
}

/// A board's rules and readable periods.
#[derive(ToSchema)]
pub(super) struct BoardInfo {
    rules: BoardRules,
    periods: Vec<BoardPeriod>,
    /// The name of the feed of closings.
    closings: JsonData,
}

/// A column of a score. With `strings`, it is a string.
#[derive(ToSchema)]
#[serde(untagged)]
pub(super) enum ScoreColumn {
    Number(f64),
    Text(String),
}

/// An entry of a board.
#[derive(ToSchema)]
pub(super) struct BoardEntry {
    rank: u64,
    /// A string, or the JSON of a Rust type.
    member: Value,
    score: Vec<ScoreColumn>,
    #[schema(required)]
    data: Option<JsonData>,
    /// The rank among the selected members.
    list_rank: u64,
    top_percent: f64,
}

/// A page of a board.
#[derive(ToSchema)]
pub(super) struct BoardPage {
    period: BoardPeriod,
    columns: Vec<String>,
    total: u64,
    /// The `from` of the next page.
    #[schema(required)]
    next: Option<u64>,
    entries: Vec<BoardEntry>,
}

/// The result of a submit in one period.
#[derive(ToSchema)]
pub(super) struct SubmitResult {
    changed: bool,
    #[schema(required)]
    score: Option<Vec<ScoreColumn>>,
    #[schema(required)]
    rank_before: Option<u64>,
    #[schema(required)]
    rank: Option<u64>,
    period: BoardPeriod,
    /// The results in the other open periods. Those results don't have this field.
    #[schema(no_recursion, nullable = false)]
    other_periods: Option<Vec<SubmitResult>>,
}

/// The result of a rewind.
#[derive(ToSchema)]
pub(super) struct Rewound {
    /// The periods that are open again. Empty if the board was on time.
    reopened: Vec<BoardPeriod>,
}

/// The results of several submits, in the order of the request.
#[derive(ToSchema)]
pub(super) struct SubmitResults {
    results: Vec<SubmitResult>,
}

/// A table's declaration and record counts.
#[derive(ToSchema)]
pub(super) struct TableInfo {
    /// The number of records per schema version.
    versions: BTreeMap<String, u64>,
    /// The fields that form a record's key, if declared.
    key: Vec<String>,
    indexes: Vec<TableIndex>,
    /// The types of the columns, if any has one.
    #[schema(nullable = false)]
    columns: Option<BTreeMap<String, String>>,
}

/// An index of a table.
#[derive(ToSchema)]
pub(super) struct TableIndex {
    fields: Vec<String>,
    is_unique: bool,
    /// Whether the index is completely built. Until then it can't be queried.
    is_ready: bool,
}
