//! `/v1/leaderboards`: leaderboards.

use kvs::{CallOptions, Kvs, Standing};
use kvs_frontend::types::codec::{Codec, to_text};
use kvs_frontend::types::leaderboard::Leaderboard;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::request::{JsonBody, Parameters, Path, Store, WriteOptions};
use crate::response::{ApiError, ApiResult, Json, NoContent, page};
use crate::route::{Parameter, Route};

/// The default number of neighbours on each side of a member.
const AROUND: usize = 2;

/// An entry of a leaderboard.
#[derive(Serialize, ToSchema)]
struct LeaderboardEntry {
    /// A string, or the JSON of a Rust type.
    member: Value,
    rank: u64,
    score: f64,
}

impl LeaderboardEntry {
    fn new(Standing { rank, member, score }: Standing<Value>, as_string: bool) -> Self {
        Self { member: if as_string { to_text(member).into() } else { member }, rank, score }
    }
}

/// A page of a leaderboard.
#[derive(Serialize, ToSchema)]
struct LeaderboardPage {
    /// The `from` of the next page.
    #[schema(required)]
    next: Option<u64>,
    standings: Vec<LeaderboardEntry>,
}

/// A member and its neighbours.
#[derive(Serialize, ToSchema)]
struct Neighbours {
    standings: Vec<LeaderboardEntry>,
}

/// The result of setting a score.
#[derive(Serialize, ToSchema)]
struct PreviousScore {
    /// Null for a new member.
    #[schema(required)]
    before: Option<f64>,
}

fn handle(kvs: &Kvs, board: &str, options: CallOptions) -> Leaderboard {
    Leaderboard(Codec::new(kvs.entities(), board).with(options))
}

/// Returns a page of standings, highest score first.
async fn list(
    Store(kvs): Store,
    Path(board): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<Json<LeaderboardPage>> {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(1), parameters.limit()?);
    let as_strings = parameters.flag("strings")?;
    let standings = handle(&kvs, &board, CallOptions::default()).standings_from(from).await;
    let standings = standings.map_err(ApiError::reading("leaderboard", &board))?;
    let page = page(standings, limit, |standing| standing.member.to_string().len()).await;
    let (standings, next) = page.map_err(ApiError::reading("leaderboard", &board))?;
    let standings = standings.into_iter().map(|it| LeaderboardEntry::new(it, as_strings)).collect();
    Ok(Json(LeaderboardPage { next: next.map(|standing| standing.rank), standings }))
}

/// Returns a member and its neighbours.
async fn get(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
    mut parameters: Parameters,
) -> ApiResult<Json<Neighbours>> {
    let around = parameters.parse("around")?.unwrap_or(AROUND);
    let standings = handle(&kvs, &board, CallOptions::default()).around(&member, around).await?;
    if standings.is_empty() {
        return Err(missing(&board, &member));
    }
    let standings = standings.into_iter().map(|it| LeaderboardEntry::new(it, false)).collect();
    Ok(Json(Neighbours { standings }))
}

/// The score of a member.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct LeaderboardScore {
    score: f64,
}

/// Sets the score of a member.
async fn set(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
    WriteOptions(options): WriteOptions,
    JsonBody(LeaderboardScore { score }): JsonBody<LeaderboardScore>,
) -> ApiResult<Json<PreviousScore>> {
    let before = handle(&kvs, &board, options).set(&member, score).await?;
    Ok(Json(PreviousScore { before }))
}

/// The body of a request to add to a score.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ScoreDelta {
    delta: f64,
}

/// Adds to the score of a member.
async fn add(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
    WriteOptions(options): WriteOptions,
    JsonBody(ScoreDelta { delta }): JsonBody<ScoreDelta>,
) -> ApiResult<Json<LeaderboardScore>> {
    let score = handle(&kvs, &board, options).add(&member, delta).await?;
    Ok(Json(LeaderboardScore { score }))
}

/// Removes a member.
async fn remove(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
) -> ApiResult<NoContent> {
    match handle(&kvs, &board, CallOptions::default()).remove(&member).await? {
        Some(_score) => Ok(NoContent),
        None => Err(missing(&board, &member)),
    }
}

fn missing(board: &str, member: &str) -> ApiError {
    ApiError::not_found(format!("the leaderboard {board:?} has no member {member:?}"))
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put(
            "/v1/leaderboards/{board}/{member}",
            "set_leaderboard_score",
            "Sets the score of a member and returns the previous score",
            set,
        )
        .small()
        .example_url("/v1/leaderboards/cup/ann")
        .example_body(r#"{"score":40}"#)
        .example_response(200, r#"{"before":null}"#),
        Route::post(
            "/v1/leaderboards/{board}/{member}",
            "add_leaderboard_score",
            "Adds to the score of a member and returns the new score",
            add,
        )
        .small()
        .example_url("/v1/leaderboards/cup/ann")
        .example_body(r#"{"delta":2}"#)
        .example_response(200, r#"{"score":42.0}"#),
        Route::get(
            "/v1/leaderboards/{board}",
            "list_standings",
            "Returns a page of standings, highest score first",
            list,
        )
        .with(&[
            Parameter::integer("from", "starts at this rank"),
            Parameter::LIMIT,
            Parameter::STRINGS,
        ])
        .example_url("/v1/leaderboards/cup?limit=3")
        .example_response(
            200,
            r#"{"standings":[{"rank":1,"member":"ann","score":42.0}],"next":null}"#,
        ),
        Route::get(
            "/v1/leaderboards/{board}/{member}",
            "get_standing",
            "Returns a member and its neighbours",
            get,
        )
        .with(&[Parameter::integer("around", "number of neighbours on each side; default 2")
            .range(0, 4_096)])
        .example_url("/v1/leaderboards/cup/ann")
        .example_response(200, r#"{"standings":[{"rank":1,"member":"ann","score":42.0}]}"#),
        Route::delete(
            "/v1/leaderboards/{board}/{member}",
            "remove_leaderboard_member",
            "Removes a member",
            remove,
        )
        .small()
        .example_url("/v1/leaderboards/cup/ann"),
    ]
}
