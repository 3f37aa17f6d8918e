//! Leaderboards whose members are texts.

use kvs::Standing;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::common::limits;
use crate::http::request::{Given, Parameters, Path, Store};
use crate::http::response::{Answer, Refused, done, json, page};

/// How many above and below a member are shown unless it is said.
const AROUND: usize = 2;

fn shown(standing: &Standing<String>) -> Value {
    json!({ "rank": standing.rank, "member": standing.member, "score": standing.score })
}

/// Some standings, the best first.
pub(in crate::http) async fn list(
    Store(kvs): Store,
    Path(board): Path<String>,
    mut parameters: Parameters,
) -> Answer {
    let (from, limit) = (parameters.parse("from")?.unwrap_or(1), parameters.limit()?);
    let standings = kvs.leaderboard::<String>(&*board).standings_from(from);
    let (standings, next) = page(standings, limit, |standing| standing.member.len()).await?;
    let standings: Vec<_> = standings.iter().map(shown).collect();
    json(json!({ "standings": standings, "next": next.map(|standing| standing.rank) }))
}

/// A member with those next to it.
pub(in crate::http) async fn get(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
    mut parameters: Parameters,
) -> Answer {
    let around = parameters.parse("around")?.unwrap_or(AROUND);
    let standings = kvs.leaderboard::<String>(&*board).around(&member, around).await?;
    if standings.is_empty() {
        return Err(missing(&board, &member));
    }
    json(json!({ "standings": standings.iter().map(shown).collect::<Vec<_>>() }))
}

/// A score, as it is sent.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct Score {
    score: f64,
}

/// Sets the score of a member.
pub(in crate::http) async fn set(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
    Given(Score { score }): Given<Score>,
) -> Answer {
    let before = kvs.leaderboard::<String>(&*board).set(&member, score).await;
    json(json!({ "before": before.map_err(limits::of_member(&member))? }))
}

/// Removes a member.
pub(in crate::http) async fn remove(
    Store(kvs): Store,
    Path((board, member)): Path<(String, String)>,
) -> Answer {
    match kvs.leaderboard::<String>(&*board).remove(&member).await? {
        Some(_score) => done(),
        None => Err(missing(&board, &member)),
    }
}

fn missing(board: &str, member: &str) -> Refused {
    Refused::nothing(format!("the leaderboard {board:?} has no member {member:?}"))
}
