//! `/v1/boards`: boards with declared rules.

pub(crate) mod amend;
pub(crate) mod league;
pub(crate) mod many;

use std::fmt::Display;
use std::str::FromStr;

use axum::http::{StatusCode, Uri};
use kvs::Kvs;
use kvs::board::{Column, DATA_BYTES_MAX, MEMBER_BYTES_MAX, Page, Rules};
use kvs::internal::LeagueChange;
use kvs_frontend::access::check_closings;
use kvs_frontend::access::users::Right;
use kvs_frontend::types::board::keywords::{
    BoardColumnType, BoardCycle, BoardOrder, BoardTies, SubmitMode,
};
use kvs_frontend::types::board::parse::{self, JsonData, JsonNumber, JsonScore, JsonSubmission};
use kvs_frontend::types::board::query::{self, PageQuery, ScoreRange, View};
use kvs_frontend::types::board::reply::{
    self, BoardInfo, BoardPage, BoardPeriod, BoardUpdated, Rewound, SubmitResult,
};
use kvs_frontend::types::board::{Board, Declaration, Score, Update};
use kvs_frontend::types::reply::ScoreColumn;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::auth::Caller;
use crate::request::{self, JsonBody, LIMIT_DEFAULT, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, NoContent, Upserted};
use crate::rights::forbidden;
use crate::route::{Needs, Parameter, Route};

/// The rules to declare.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BoardDeclaration {
    #[schema(min_items = 1)]
    columns: Vec<DeclaredColumn>,
    #[schema(value_type = Option<BoardTies>)]
    ties: Option<String>,
    #[schema(value_type = Option<Vec<BoardCycle>>)]
    periods: Option<Vec<String>>,
    zone: Option<String>,
    /// How many closed periods of each kind stay readable. By default, all do.
    keep: Option<u32>,
    limit: Option<u64>,
    /// When periods start, such as `04:00`, `fri,18:30` or `aug,1`.
    start: Option<String>,
    /// A feed of closings that many boards may share.
    closings: Option<String>,
    /// How many of the best members each closing lists, or of each cohort in a league. At most 1,000.
    winners: Option<u32>,
    /// The seats in a cohort of a league.
    cohort: Option<u32>,
    tiers: Option<u32>,
    promote: Option<u32>,
    relegate: Option<u32>,
    /// Whether a member falls one tier for each period that it doesn't play.
    relegate_inactive: Option<bool>,
    /// The value of the first column that a promotion needs.
    #[schema(value_type = Option<ScoreColumn>)]
    promote_min: Option<JsonNumber>,
}

/// A column to declare.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct DeclaredColumn {
    name: String,
    #[serde(rename = "type")]
    #[schema(value_type = BoardColumnType)]
    kind: String,
    #[schema(value_type = Option<BoardOrder>)]
    order: Option<String>,
}

impl BoardDeclaration {
    fn into_rules(self) -> Result<Rules, ApiError> {
        let columns = self.columns.into_iter().map(|DeclaredColumn { name, kind, order }| {
            let mut column = Column::int(name);
            column.kind = parsed(&kind)?;
            column.order = order.as_deref().map_or(Ok(column.order), parsed)?;
            Ok(column)
        });
        let Self { zone, keep, limit, closings, winners, .. } = self;
        let Self { cohort, tiers, promote, relegate, relegate_inactive, .. } = self;
        let promote_min = self.promote_min.map(|it| Some(it.0));
        let declaration = Declaration {
            columns: columns.collect::<ApiResult<_>>()?,
            ties: self.ties.as_deref().map(parsed).transpose()?,
            periods: self
                .periods
                .iter()
                .flatten()
                .map(|kind| parsed(kind))
                .collect::<ApiResult<_>>()?,
            start: self.start.as_deref().map(parsed).transpose()?,
            zone,
            keep,
            limit,
            closings,
            winners,
            league: LeagueChange {
                cohort,
                tiers,
                promote,
                relegate,
                relegate_inactive,
                promote_min,
            },
        };
        declaration.into_rules().map_err(ApiError::bad_request)
    }
}

/// The result of a declaration.
#[derive(Serialize, ToSchema)]
struct Declared {
    /// False if the board already has these rules.
    created: bool,
}

/// The number of members in a range of scores.
#[derive(Serialize, ToSchema)]
struct MemberCount {
    count: u64,
}

/// The result of removing all members.
#[derive(Serialize, ToSchema)]
struct Cleared {
    removed: u64,
}

/// Declares a board.
async fn declare(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Caller(user): Caller,
    Path(name): Path<String>,
    JsonBody(declaration): JsonBody<BoardDeclaration>,
) -> ApiResult<Upserted<Declared>> {
    let rules = declaration.into_rules()?;
    check_closings(&user, kvs.selected_database(), name.as_bytes(), &rules).map_err(forbidden)?;
    let is_created =
        query::board(kvs.entities(), name, None).with(options).raw().declare(&rules).await?;
    Ok(Upserted { is_created, body: Declared { created: is_created } })
}

/// Returns the rules and the readable periods.
async fn info(Store(kvs): Store, Path(name): Path<String>) -> ApiResult<Json<BoardInfo>> {
    match query::board(kvs.entities(), &*name, None).raw().info().await? {
        Some(info) => Ok(Json(reply::info(info))),
        None => Err(ApiError::not_found(format!("the board {name:?} is not declared"))),
    }
}

/// The body of a request that submits one score.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Submit {
    #[schema(value_type = SubmitMode)]
    mode: String,
    score: JsonScore,
    data: Option<JsonData>,
}

/// Submits the score of a member.
async fn submit(
    Store(kvs): Store,
    Path((name, member)): Path<(String, String)>,
    mut parameters: Parameters,
    WriteOptions(options): WriteOptions,
    JsonBody(Submit { mode, score, data }): JsonBody<Submit>,
) -> ApiResult<Json<SubmitResult>> {
    let Target { board, quoted, .. } = Target::new(&kvs, name, &mut parameters)?;
    let submissions = [JsonSubmission { member, score, data }.into()];
    let results = board.with(options).submit(parsed(&mode)?, &submissions).await?;
    let result = results.first().ok_or_else(|| {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, "the board sent no result")
    })?;
    Ok(Json(reply::submitted(result, quoted)))
}

/// The results of several submits, in the order of the request.
#[derive(Serialize, ToSchema)]
struct SubmitResults {
    results: Vec<SubmitResult>,
}

/// The body of a request that submits several scores.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SubmitAll {
    #[schema(value_type = SubmitMode)]
    mode: String,
    entries: Vec<JsonSubmission>,
}

/// Submits the scores of several members atomically.
async fn submit_all(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
    WriteOptions(options): WriteOptions,
    JsonBody(SubmitAll { mode, entries }): JsonBody<SubmitAll>,
) -> ApiResult<Json<SubmitResults>> {
    let Target { board, quoted, .. } = Target::new(&kvs, name, &mut parameters)?;
    let submissions: Vec<_> = entries.into_iter().map(Into::into).collect();
    let results = board.with(options).submit(parsed(&mode)?, &submissions).await?;
    let results = results.iter().map(|result| reply::submitted(result, quoted)).collect();
    Ok(Json(SubmitResults { results }))
}

/// Like [`submit_all`], without ranks.
async fn submit_unranked(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
    WriteOptions(options): WriteOptions,
    JsonBody(SubmitAll { mode, entries }): JsonBody<SubmitAll>,
) -> ApiResult<Json<BoardUpdated>> {
    let update = Update::Submit(parsed(&mode)?, parameters.parse("period")?);
    apply(query::board(kvs.entities(), name, None).with(options), update, entries).await
}

async fn apply(
    board: Board,
    update: Update,
    entries: Vec<JsonSubmission>,
) -> ApiResult<Json<BoardUpdated>> {
    let submissions: Vec<_> = entries.into_iter().map(Into::into).collect();
    Ok(Json(reply::updated(board.update(&update, &submissions).await?)))
}

/// A member's rank; 1 is the best.
#[derive(Serialize, ToSchema)]
struct BoardRank {
    rank: u64,
}

async fn rank(
    Store(kvs): Store,
    Path((name, member)): Path<(String, String)>,
    mut parameters: Parameters,
) -> ApiResult<Json<BoardRank>> {
    let Target { board, name, .. } = Target::new(&kvs, name, &mut parameters)?;
    Ok(Json(BoardRank { rank: board.rank(&member).await?.ok_or_else(|| missing(&name, &member))? }))
}

/// Returns a page of the ranking.
async fn page(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<BoardPage>> {
    let target = Target::new(&kvs, name, &mut parameters)?;
    let (range, percent) = (range(&mut parameters)?, parameters.parse("percent")?);
    let (from, limit) = (parameters.parse("from")?.unwrap_or(1), parameters.limit()?);
    let query = PageQuery::new(range, percent, from, limit).map_err(ApiError::bad_request)?;
    let (page, next) =
        query.read(&target.board).await.map_err(ApiError::reading("board", &target.name))?;
    target.respond(page, next)
}

/// Returns a member, and optionally its neighbours.
async fn get(
    Store(kvs): Store,
    Path((name, member)): Path<(String, String)>,
    mut parameters: Parameters,
) -> ApiResult<Json<BoardPage>> {
    let target = Target::new(&kvs, name, &mut parameters)?;
    let n = parameters.parse("around")?.unwrap_or(query::AROUND);
    let page = target.board.around(&member, n, parameters.flag("fill")?).await;
    let page = page.map_err(ApiError::reading("board", &target.name))?;
    if page.entries.is_empty() {
        return Err(missing(&target.name, &member));
    }
    target.respond(page, None)
}

/// Ranks the members named in the query string.
async fn among(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<BoardPage>> {
    let members = parameters.take_all("member");
    Target::new(&kvs, name, &mut parameters)?.among(&members).await
}

/// The body of a request that ranks more members than fit in a URL.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Members {
    members: Vec<String>,
}

/// Ranks the members named in the body.
async fn among_in_body(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
    JsonBody(Members { members }): JsonBody<Members>,
) -> ApiResult<Json<BoardPage>> {
    Target::new(&kvs, name, &mut parameters)?.among(&members).await
}

/// Counts the members in a range of scores.
async fn count(
    Store(kvs): Store,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<MemberCount>> {
    let board = query::board(kvs.entities(), name, parameters.parse("period")?);
    let count = range(&mut parameters)?.count(&board).await?;
    Ok(Json(MemberCount { count }))
}

/// Removes a member from the open periods.
async fn remove(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((name, member)): Path<(String, String)>,
    mut parameters: Parameters,
) -> ApiResult<NoContent> {
    let board = query::board(kvs.entities(), &*name, parameters.parse("period")?).with(options);
    match board.remove(member.as_str()).await? {
        true => Ok(NoContent),
        false => Err(missing(&name, &member)),
    }
}

/// Removes all members from the open periods.
async fn clear(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<Cleared>> {
    let board = query::board(kvs.entities(), name, parameters.parse("period")?).with(options);
    Ok(Json(Cleared { removed: board.clear().await? }))
}

/// Closes a season.
async fn close(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path((name, season)): Path<(String, String)>,
) -> ApiResult<Json<BoardPeriod>> {
    let season = parse::season(&season).map_err(ApiError::bad_request)?;
    let closed =
        query::board(kvs.entities(), name, Some(season)).with(options).raw().close_season().await?;
    Ok(Json(reply::period(&closed)))
}

/// Brings a board back from future periods.
async fn rewind(
    Store(kvs): Store,
    WriteOptions(options): WriteOptions,
    Path(name): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<Rewound>> {
    let discard = parameters.flag("discard")?;
    let board = query::board(kvs.entities(), name, None).with(options);
    let reopened = board.raw().rewind(discard).await?;
    Ok(Json(reply::rewound(&reopened)))
}

/// A board, with the parameters that submits and reads share.
struct Target {
    name: String,
    board: Board,
    /// Whether to return the columns of scores as strings.
    quoted: bool,
}

impl Target {
    fn new(kvs: &Kvs, name: String, parameters: &mut Parameters) -> Result<Self, ApiError> {
        let view = View { period: parameters.parse("period")?, shared: parameters.flag("shared")? };
        let board = view.board(kvs.entities(), &*name);
        Ok(Self { name, board, quoted: parameters.flag("strings")? })
    }

    async fn among(self, members: &[String]) -> ApiResult<Json<BoardPage>> {
        let page =
            self.board.among(members).await.map_err(ApiError::reading("board", &self.name))?;
        self.respond(page, None)
    }

    fn respond(&self, page: Page<Value, Score>, next: Option<u64>) -> ApiResult<Json<BoardPage>> {
        Ok(Json(reply::page(page, next, self.quoted)))
    }
}

fn range(parameters: &mut Parameters) -> Result<ScoreRange, ApiError> {
    let min = parameters.take("min").map(|text| parse::min(&text)).transpose();
    let max = parameters.take("max").map(|text| parse::max(&text)).transpose();
    Ok(ScoreRange {
        min: min.map_err(ApiError::bad_request)?,
        max: max.map_err(ApiError::bad_request)?,
    })
}

fn parsed<T: FromStr<Err: Display>>(text: &str) -> Result<T, ApiError> {
    text.parse().map_err(|problem| ApiError::bad_request(format!("{problem}; nothing was done")))
}

fn missing(name: &str, member: &str) -> ApiError {
    ApiError::not_found(format!("the board {name:?} has no member {member:?}"))
}

/// The memory of the largest entry, as it is read and in the response.
const ENTRY_BYTES: usize = 2 * (MEMBER_BYTES_MAX + DATA_BYTES_MAX);

fn page_bytes(uri: &Uri) -> Option<usize> {
    number(uri, "limit", LIMIT_DEFAULT)?.checked_mul(ENTRY_BYTES)
}

fn neighbours_bytes(uri: &Uri) -> Option<usize> {
    number(uri, "around", query::AROUND)?.checked_mul(2 * ENTRY_BYTES)?.checked_add(ENTRY_BYTES)
}

fn among_bytes(uri: &Uri) -> Option<usize> {
    request::query(uri).count().checked_mul(ENTRY_BYTES)
}

fn number(uri: &Uri, name: &str, default: usize) -> Option<usize> {
    request::parameter(uri, name).map_or(Some(default), |text| text.parse().ok())
}

const ONLY_PERIOD: Parameter =
    Parameter::string("period", "refuses the call unless this is the only period that it changes");
const PERIOD: Parameter = Parameter::string(
    "period",
    "all, hour, day, week, month, year, season, or a specific one such as week:-1 or day:2026-12-24; default: the first declared",
);
const SHARED: Parameter =
    Parameter::flag("shared", "gives equal scores the same rank: 1,1,3 instead of 1,2,3");
const STRINGS: Parameter = Parameter::flag(
    "strings",
    "returns members and the columns of scores as strings, for clients that round integers above 2^53",
);
const LIMIT: Parameter = Parameter::integer("limit", "page size; default 100").range(0, 1_000);
const MIN: Parameter = Parameter::string(
    "min",
    "the lowest score or its first columns, e.g. 70,30; a leading ( excludes it",
);
const MAX: Parameter = Parameter::string("max", "the highest score, written like `min`");

/// The example response of the routes that return entries.
const EXAMPLE_PAGE: &str = r#"{"period":{"id":"season:1","members":2,"starts_ms":1,"ends_ms":null,"closed":false,"revision":0},"columns":["points","seconds"],"total":2,"next":null,"entries":[{"rank":1,"member":"ann","score":[25,81.5],"data":"Ann","list_rank":1,"top_percent":50.0},{"rank":2,"member":"bob","score":[18,83.25],"data":null,"list_rank":2,"top_percent":100.0}]}"#;

/// Returns the routes of boards. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put("/v1/boards/{board}", "declare_board", "Declares a board. Repeating the same rules returns 200, and other rules 409", declare)
            .example_url("/v1/boards/race")
            .example_body(r#"{"columns":[{"name":"points","type":"i64","order":"high"},{"name":"seconds","type":"f64","order":"low"}],"ties":"first","periods":["season"],"zone":"Europe/Vienna","keep":4,"cohort":30,"tiers":5,"promote":7,"relegate":5}"#)
            .example_response(201, r#"{"created":true}"#),
        Route::post("/v1/boards/{board}/members/{member}", "submit_score", "Submits a score with the mode set, add or best, and returns the rank before and after", submit)
            .small()
            .with(&[PERIOD, SHARED, STRINGS])
            .example_url("/v1/boards/race/members/ann")
            .example_body(r#"{"mode":"best","score":[25,81.5],"data":"Ann"}"#)
            .example_response(200, r#"{"changed":true,"score":[25,81.5],"rank_before":null,"rank":1,"period":{"id":"season:1","members":1,"starts_ms":1,"ends_ms":null,"closed":false},"other_periods":[]}"#),
        Route::post("/v1/boards/{board}/members", "submit_scores", "Submits up to 1,000 scores atomically", submit_all)
            .with(&[PERIOD, SHARED, STRINGS])
            .example_url("/v1/boards/race/members")
            .example_body(r#"{"mode":"set","entries":[{"member":"bob","score":[18,83.25]}]}"#)
            .example_response(200, r#"{"results":[{"changed":true,"score":[18,83.25],"rank_before":null,"rank":2,"period":{"id":"season:1","members":2,"starts_ms":1,"ends_ms":null,"closed":false},"other_periods":[]}]}"#),
        Route::get("/v1/boards/{board}", "get_board", "Returns the rules, the readable periods and the name of the feed of closings", info)
            .example_url("/v1/boards/race")
            .example_response(200, r#"{"rules":{"columns":[{"name":"points","type":"i64","order":"high"},{"name":"seconds","type":"f64","order":"low"}],"ties":"first","periods":["season"],"zone":"Europe/Vienna","keep":4,"limit":null,"cohort":30,"tiers":5,"promote":7,"relegate":5},"periods":[{"id":"season:1","members":2,"starts_ms":1,"ends_ms":null,"closed":false,"revision":0}],"closings":"race/closings"}"#),
        Route::get("/v1/boards/{board}/members", "list_board_members", "Returns a page of the ranking, of a range of scores, or of the top percent", page)
            .bounded(page_bytes)
            .with(&[
                Parameter::integer("from", "position of the first entry within the selection; default 1").at_least(1),
                LIMIT,
                MIN,
                MAX,
                Parameter::number("percent", "selects the best entries up to this share of the board"),
                PERIOD,
                SHARED,
                STRINGS,
            ])
            .example_url("/v1/boards/race/members?limit=10")
            .example_response(200, EXAMPLE_PAGE),
        Route::get("/v1/boards/{board}/members/{member}", "get_board_member", "Returns a member and its neighbours", get)
            .bounded(neighbours_bytes)
            .with(&[
                Parameter::integer("around", "number of neighbours on each side; default 2").range(0, 500),
                Parameter::flag("fill", "takes more neighbours from one side if the other has too few"),
                PERIOD,
                SHARED,
                STRINGS,
            ])
            .example_url("/v1/boards/race/members/ann")
            .example_response(200, EXAMPLE_PAGE),
        Route::get("/v1/boards/{board}/among", "rank_among", "Ranks the given members, in the board and among each other", among)
            .bounded(among_bytes)
            .with(&[Parameter::string("member", "a member to rank").repeatable(), PERIOD, SHARED, STRINGS])
            .example_url("/v1/boards/race/among?member=bob&member=ann")
            .example_response(200, EXAMPLE_PAGE),
        Route::post("/v1/boards/{board}/among", "rank_among_many", "Ranks up to 1,000 members that don't fit in a URL; changes nothing", among_in_body)
            .needs(Needs::Key(Right::Read))
            .with(&[PERIOD, SHARED, STRINGS])
            .example_url("/v1/boards/race/among")
            .example_body(r#"{"members":["bob","ann"]}"#)
            .example_response(200, EXAMPLE_PAGE),
        Route::get("/v1/boards/{board}/count", "count_board_members", "Counts the members, optionally within a range of scores", count)
            .small()
            .with(&[MIN, MAX, PERIOD])
            .example_url("/v1/boards/race/count?min=20")
            .example_response(200, r#"{"count":1}"#),
        Route::get("/v1/boards/{board}/top", "get_board_top", "Returns the best entries", page)
            .bounded(page_bytes)
            .with(&[LIMIT, PERIOD, SHARED, STRINGS])
            .example_url("/v1/boards/race/top?limit=10")
            .example_response(200, EXAMPLE_PAGE),
        Route::get("/v1/boards/{board}/len", "get_board_len", "Counts the members", count)
            .small()
            .with(&[PERIOD])
            .example_url("/v1/boards/race/len")
            .example_response(200, r#"{"count":2}"#),
        Route::get("/v1/boards/{board}/members/{member}/rank", "get_board_rank", "Returns a member's rank", rank)
            .small()
            .with(&[PERIOD, SHARED])
            .example_url("/v1/boards/race/members/bob/rank")
            .example_response(200, r#"{"rank":2}"#),
        Route::post("/v1/boards/{board}/unranked", "submit_unranked", "Submits up to 1,000 scores atomically, and returns no ranks", submit_unranked)
            .with(&[PERIOD])
            .example_url("/v1/boards/race/unranked")
            .example_body(r#"{"mode":"add","entries":[{"member":"bob","score":[1,0]}]}"#)
            .example_response(200, r#"{"changed":[true],"periods":[{"id":"season:1","members":2,"starts_ms":1,"ends_ms":null,"closed":false,"revision":0}]}"#),
        Route::delete("/v1/boards/{board}/members/{member}", "remove_board_member", "Removes a member from the open periods", remove)
            .small()
            .with(&[ONLY_PERIOD])
            .example_url("/v1/boards/race/members/bob"),
        Route::post("/v1/boards/{board}/seasons/{season}/close", "close_season", "Closes the season with this number and opens the next one", close)
            .example_url("/v1/boards/race/seasons/1/close")
            .example_response(200, r#"{"id":"season:1","members":1,"starts_ms":1,"ends_ms":2,"closed":true}"#),
        Route::post("/v1/boards/{board}/rewind", "rewind_board", "Brings the board back from future periods that a wrong clock has opened", rewind)
            .with(&[Parameter::flag("discard", "allows deleting the entries of the future periods")])
            .example_url("/v1/boards/race/rewind")
            .example_response(200, r#"{"reopened":[]}"#),
        Route::delete("/v1/boards/{board}/members", "clear_board", "Removes all members from the open periods; the rules stay", clear)
            .with(&[ONLY_PERIOD])
            .example_url("/v1/boards/race/members")
            .example_response(200, r#"{"removed":0}"#),
    ]
}
