//! `/v1/leaderboards`: leaderboards.

use kvs::{CallOptions, Kvs, Standing};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::common::codec::{Codec, to_text};
use crate::common::leaderboard::Leaderboard;
use crate::http::request::{JsonBody, Parameters, Path, Store, WriteOptions};
use crate::http::response::{ApiError, ApiResult, json, no_content, page};

/// The default number of neighbours on each side of a member.
const AROUND: usize = 2;

fn handle(kvs: &Kvs, board: &str, options: CallOptions) -> Leaderboard {
    Leaderboard(Codec::new(kvs.entities(), board).with(options))
}

/// Returns a page of standings, highest score first.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(board): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(1), parameters.limit()?);
    let as_strings = parameters.flag("strings")?;
    let standings = handle(&kvs, &board, CallOptions::default()).standings_from(from).await;
    let standings = standings.map_err(ApiError::reading("leaderboard", &board))?;
    let page = page(standings, limit, |standing| standing.member.to_string().len()).await;
    let (standings, next) = page.map_err(ApiError::reading("leaderboard", &board))?;
    let quoted = |it: Standing<Value>| Standing { member: to_text(it.member).into(), ..it };
    let standings =
        if as_strings { standings.into_iter().map(quoted).collect() } else { standings };
    json(json!({ "standings": standings, "next": next.map(|standing| standing.rank) }))
}

/// Returns a member and its neighbours.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
    mut parameters: Parameters,
) -> ApiResult {
    let around = parameters.parse("around")?.unwrap_or(AROUND);
    let standings = handle(&kvs, &board, CallOptions::default()).around(&member, around).await?;
    if standings.is_empty() {
        return Err(missing(&board, &member));
    }
    json(json!({ "standings": standings }))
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
    let before = handle(&kvs, &board, options).set(&member, score).await?;
    json(json!({ "before": before }))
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
    let score = handle(&kvs, &board, options).add(&member, delta).await?;
    json(json!({ "score": score }))
}

/// Removes a member.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
) -> ApiResult {
    match handle(&kvs, &board, CallOptions::default()).remove(&member).await? {
        Some(_score) => no_content(),
        None => Err(missing(&board, &member)),
    }
}

fn missing(board: &str, member: &str) -> ApiError {
    ApiError::not_found(format!("the leaderboard {board:?} has no member {member:?}"))
}
