//! `/v1/leaderboards`: leaderboards whose members are strings.

use kvs::Standing;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::common::limits;
use crate::http::request::{JsonBody, Parameters, Path, Store, WriteOptions};
use crate::http::response::{ApiError, ApiResult, json, no_content, page};

/// The default number of neighbours on each side of a member.
const AROUND: usize = 2;

fn to_json(standing: &Standing<String>) -> Value {
    json!({ "rank": standing.rank, "member": standing.member, "score": standing.score })
}

/// Returns a page of standings, highest score first.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(board): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(1), parameters.limit()?);
    let standings = kvs.leaderboard::<String>(&*board).standings_from(from);
    let page = page(standings, limit, |standing| standing.member.len()).await;
    let (standings, next) = page.map_err(ApiError::reading("leaderboard", &board))?;
    let standings: Vec<_> = standings.iter().map(to_json).collect();
    json(json!({ "standings": standings, "next": next.map(|standing| standing.rank) }))
}

/// Returns a member and its neighbours.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
    mut parameters: Parameters,
) -> ApiResult {
    let around = parameters.parse("around")?.unwrap_or(AROUND);
    let standings = kvs.leaderboard::<String>(&*board).around(&member, around).await?;
    if standings.is_empty() {
        return Err(missing(&board, &member));
    }
    json(json!({ "standings": standings.iter().map(to_json).collect::<Vec<_>>() }))
}

/// The body of a request to set a score.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct Score {
    score: f64,
}

/// Sets the score of a member.
pub(in crate::http) async fn set(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
    WriteOptions(options): WriteOptions,
    JsonBody(Score { score }): JsonBody<Score>,
) -> ApiResult {
    let before = kvs.leaderboard::<String>(&*board).with(options).set(&member, score).await;
    json(json!({ "before": before.map_err(limits::for_member(&member))? }))
}

/// The body of a request to add to a score.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct Delta {
    delta: f64,
}

/// Adds to the score of a member.
pub(in crate::http) async fn add(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
    WriteOptions(options): WriteOptions,
    JsonBody(Delta { delta }): JsonBody<Delta>,
) -> ApiResult {
    let score = kvs.leaderboard::<String>(&*board).with(options).add(&member, delta).await;
    json(json!({ "score": score.map_err(limits::for_member(&member))? }))
}

/// Removes a member.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
) -> ApiResult {
    match kvs.leaderboard::<String>(&*board).remove(&member).await? {
        Some(_score) => no_content(),
        None => Err(missing(&board, &member)),
    }
}

fn missing(board: &str, member: &str) -> ApiError {
    ApiError::not_found(format!("the leaderboard {board:?} has no member {member:?}"))
}
