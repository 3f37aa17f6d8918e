//! `kvs leaderboard`: members by score, with ranks.

use kvs::{CallOptions, DbaError, Kvs, Standing};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::types::codec::{Codec, to_text};
use kvs_frontend::types::leaderboard::Leaderboard;
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::Output;
use serde_json::{Value, json};

use crate::cli::args::LeaderboardCommand;
use crate::cli::target::Target;

pub(crate) async fn run(command: LeaderboardCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        LeaderboardCommand::Set { id, member, score } => {
            let before = board(target.open_or_create().await?, &id).set(&member, score).await?;
            out.quiet(&json!({ "member": member, "score": score, "before": before }))
        }
        LeaderboardCommand::Add { id, member, delta, once } => {
            let board = board_with(target.open_or_create().await?, &id, once.options()?);
            let score = board.add(&member, delta).await?;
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

fn board(kvs: Kvs, id: &str) -> Leaderboard {
    board_with(kvs, id, CallOptions::default())
}

fn board_with(kvs: Kvs, id: &str, options: CallOptions) -> Leaderboard {
    Leaderboard(Codec::new(kvs.entities(), id).with(options))
}

fn reading(id: &str) -> impl FnOnce(DbaError) -> Failure {
    Failure::reading("leaderboard", id)
}

fn no_member(id: &str, member: &str) -> Failure {
    Failure::not_found(format!("leaderboard {id:?} has no member {member:?}"))
}

fn print(standings: &[Standing<Value>], out: &mut Output) -> Result {
    if out.is_json() {
        return standings.iter().try_for_each(|standing| out.json(standing));
    }
    let rows = standings
        .iter()
        .map(|it| [it.rank.to_string(), to_text(it.member.clone()), it.score.to_string()]);
    out.columns(None, [Right, Left, Right], rows)
}
