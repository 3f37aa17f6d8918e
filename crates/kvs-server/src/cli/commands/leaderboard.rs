//! `kvs leaderboard`: members by score, with ranks.

use comfy_table::CellAlignment::{Left, Right};
use kvs::{DbaError, Kvs, Leaderboard, Standing};
use serde_json::json;

use crate::cli::args::LeaderboardCommand;
use crate::cli::target::Target;
use crate::common::error::{Failure, Result};
use crate::common::limits;
use crate::common::output::Output;

pub(crate) async fn run(command: LeaderboardCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        LeaderboardCommand::Set { id, member, score } => {
            let before = board(target.open_or_create().await?, &id).set(&member, score).await;
            let before = before.map_err(limits::for_member(&member))?;
            out.quiet(&json!({ "member": member, "score": score, "before": before }))
        }
        LeaderboardCommand::Add { id, member, delta, once } => {
            let board = board(target.open_or_create().await?, &id).with(once.options()?);
            let score = board.add(&member, delta).await;
            let score = score.map_err(limits::for_member(&member))?;
            out.line(score, &json!({ "member": member, "score": score }))
        }
        LeaderboardCommand::Top { id, n } => {
            let best = board(target.open().await?, &id).top(n).await;
            print(&best.map_err(reading(&id))?, out)
        }
        LeaderboardCommand::Rank { id, member } => {
            let standings = board(target.open().await?, &id).around(&member, 0).await;
            match standings.map_err(reading(&id))?.first() {
                Some(standing) => out.line(standing.rank, standing),
                None => Err(no_member(&id, &member)),
            }
        }
        LeaderboardCommand::Around { id, member, n } => {
            let standings = board(target.open().await?, &id).around(&member, n).await;
            match standings.map_err(reading(&id))?.as_slice() {
                [] => Err(no_member(&id, &member)),
                standings => print(standings, out),
            }
        }
        LeaderboardCommand::Remove { id, member } => {
            match board(target.open().await?, &id).remove(&member).await? {
                Some(score) => out.quiet(&json!({ "removed": member, "score": score })),
                None => Err(no_member(&id, &member)),
            }
        }
    }
}

fn board(kvs: Kvs, id: &str) -> Leaderboard<String> {
    kvs.leaderboard(id)
}

fn reading(id: &str) -> impl FnOnce(DbaError) -> Failure {
    Failure::reading("leaderboard", id)
}

fn no_member(id: &str, member: &str) -> Failure {
    Failure::not_found(format!("leaderboard {id:?} has no member {member:?}"))
}

fn print(standings: &[Standing<String>], out: &mut Output) -> Result {
    if out.is_json() {
        return standings.iter().try_for_each(|standing| out.json(standing));
    }
    let rows =
        standings.iter().map(|it| [it.rank.to_string(), it.member.clone(), it.score.to_string()]);
    out.columns(None, [Right, Left, Right], rows)
}
