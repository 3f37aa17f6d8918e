//! Leaderboards whose members are texts: `LEADERBOARD.*`.
//!
//! Scores are answered as texts, in the shortest form that reads back as the same number.

use kvs::{Leaderboard, Standing};

use super::util::args::{args, args_and_options, limit, text};
use super::{CommandResult, ErrorReply, Request};
use crate::common::limits;
use crate::common::score;
use crate::resp::client::Call;
use crate::resp::reply::Reply;

/// How many `LEADERBOARD.TOP` answers with unless it is said.
const TOP: usize = 10;
/// How many above and below `LEADERBOARD.AROUND` answers with unless it is said.
const AROUND: usize = 2;

fn board(call: &Call, id: Vec<u8>) -> Leaderboard<String> {
    call.entities().leaderboard(id).with(call.options())
}

/// `LEADERBOARD.SET id member score`
pub(super) async fn set(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, member, score] = args(request, "leaderboard.set")?;
    let (member, score) = (text(member, "a member")?, number(&score)?);
    let before = board(call, id).set(&member, score).await.map_err(limits::of_member(&member))?;
    call.reply.bulk_or_null(before.map(|score| score.to_string()));
    Ok(())
}

/// `LEADERBOARD.ADD id member delta`
pub(super) async fn add(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, member, delta] = args(request, "leaderboard.add")?;
    let (member, delta) = (text(member, "a member")?, number(&delta)?);
    let score = board(call, id).add(&member, delta).await.map_err(limits::of_member(&member))?;
    call.reply.bulk(score.to_string());
    Ok(())
}

/// `LEADERBOARD.REMOVE id member`
pub(super) async fn remove(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, member] = args(request, "leaderboard.remove")?;
    let score = board(call, id).remove(&text(member, "a member")?).await?;
    call.reply.bulk_or_null(score.map(|score| score.to_string()));
    Ok(())
}

/// `LEADERBOARD.CLEAR id`
pub(super) async fn clear(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "leaderboard.clear")?;
    let board = board(call, id);
    let removed = board.clear().await?;
    // Frees the name. If it can't be done now, the next time does it.
    let _ = board.cleanup().await;
    call.reply.count(removed);
    Ok(())
}

/// `LEADERBOARD.SCORE id member`
pub(super) async fn score(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, member] = args(request, "leaderboard.score")?;
    let score = board(call, id).score(&text(member, "a member")?).await?;
    call.reply.bulk_or_null(score.map(|score| score.to_string()));
    Ok(())
}

/// `LEADERBOARD.RANK id member`
pub(super) async fn rank(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, member] = args(request, "leaderboard.rank")?;
    match board(call, id).rank(&text(member, "a member")?).await? {
        Some(rank) => call.reply.count(rank),
        None => call.reply.null(),
    }
    Ok(())
}

/// `LEADERBOARD.LEN id`
pub(super) async fn len(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "leaderboard.len")?;
    let len = board(call, id).len().await?;
    call.reply.count(len);
    Ok(())
}

/// `LEADERBOARD.TOP id [n]`
pub(super) async fn top(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "leaderboard.top")?;
    let n = if options.is_empty() { TOP } else { limit(&options.value()?)? };
    options.end()?;
    let standings = board(call, id).top(n).await?;
    reply_standings(&mut call.reply, standings);
    Ok(())
}

/// `LEADERBOARD.AROUND id member [n]`
pub(super) async fn around(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, member], mut options) = args_and_options(request, "leaderboard.around")?;
    let n = if options.is_empty() { AROUND } else { limit(&options.value()?)? };
    options.end()?;
    let standings = board(call, id).around(&text(member, "a member")?, n).await?;
    reply_standings(&mut call.reply, standings);
    Ok(())
}

/// Each as its rank, member and score.
fn reply_standings(reply: &mut Reply, standings: Vec<Standing<String>>) {
    reply.array(standings.len());
    for Standing { rank, member, score } in standings {
        reply.array(3);
        reply.count(rank);
        reply.bulk(member);
        reply.bulk(score.to_string());
    }
}

/// A score. That it is finite is for the leaderboard to see to.
fn number(word: &[u8]) -> Result<f64, ErrorReply> {
    let number = score::sent(&String::from_utf8_lossy(word));
    number.map_err(|problem| ErrorReply(format!("ERR {problem}")))
}
