//! Leaderboards: `LEADERBOARD.*`.
//!
//! Scores are returned as the shortest strings that parse back to the same numbers.

use kvs::Standing;
use kvs_frontend::parse::score;
use kvs_frontend::types::codec::{Codec, to_text};
use kvs_frontend::types::leaderboard::Leaderboard;
use serde_json::Value;

use super::util::args::{args, args_and_options, limit, text};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Reply, Request};

/// The default `n` of `LEADERBOARD.TOP`.
const TOP: usize = 10;
/// The default `n` of `LEADERBOARD.AROUND`.
const AROUND: usize = 2;

fn board(call: &Call, id: Vec<u8>) -> Leaderboard {
    Leaderboard(Codec::new(call.entities(), id).with(call.options()))
}

/// `LEADERBOARD.SET id member score [ID text]`
async fn set(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, member, score], mut options) = args_and_options(request, "leaderboard.set")?;
    call.take_id(&mut options)?;
    options.end()?;
    let (member, score) = (text(member, "a member")?, number(&score)?);
    let before = board(call, id).set(&member, score).await?;
    call.reply.bulk_or_null(before.map(|score| score.to_string()));
    Ok(())
}

/// `LEADERBOARD.ADD id member delta [ID text]`
async fn add(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, member, delta], mut options) = args_and_options(request, "leaderboard.add")?;
    call.take_id(&mut options)?;
    options.end()?;
    let (member, delta) = (text(member, "a member")?, number(&delta)?);
    let score = board(call, id).add(&member, delta).await?;
    call.reply.bulk(score.to_string());
    Ok(())
}

/// `LEADERBOARD.REMOVE id member`
async fn remove(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, member] = args(request, "leaderboard.remove")?;
    let score = board(call, id).remove(&text(member, "a member")?).await?;
    call.reply.bulk_or_null(score.map(|score| score.to_string()));
    Ok(())
}

/// `LEADERBOARD.CLEAR id`
async fn clear(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "leaderboard.clear")?;
    let board = board(call, id).0.leaderboard();
    let removed = board.clear().await?;
    // Frees the name. If this fails, a later cleanup does it.
    let _ = board.cleanup().await;
    call.reply.count(removed);
    Ok(())
}

/// `LEADERBOARD.SCORE id member`
async fn score(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, member] = args(request, "leaderboard.score")?;
    let score = board(call, id).score(&text(member, "a member")?).await?;
    call.reply.bulk_or_null(score.map(|score| score.to_string()));
    Ok(())
}

/// `LEADERBOARD.RANK id member`
async fn rank(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, member] = args(request, "leaderboard.rank")?;
    match board(call, id).rank(&text(member, "a member")?).await? {
        Some(rank) => call.reply.count(rank),
        None => call.reply.null(),
    }
    Ok(())
}

/// `LEADERBOARD.LEN id`
async fn len(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "leaderboard.len")?;
    let len = board(call, id).0.leaderboard().len().await?;
    call.reply.count(len);
    Ok(())
}

/// `LEADERBOARD.TOP id [n]`
async fn top(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "leaderboard.top")?;
    let n = if options.is_empty() { TOP } else { limit(&options.value()?)? };
    options.end()?;
    let standings = board(call, id).top(n).await?;
    reply_standings(&mut call.reply, standings);
    Ok(())
}

/// `LEADERBOARD.AROUND id member [n]`
async fn around(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id, member], mut options) = args_and_options(request, "leaderboard.around")?;
    let n = if options.is_empty() { AROUND } else { limit(&options.value()?)? };
    options.end()?;
    let standings = board(call, id).around(&text(member, "a member")?, n).await?;
    reply_standings(&mut call.reply, standings);
    Ok(())
}

/// Writes each standing as its rank, member and score.
fn reply_standings(reply: &mut Reply, standings: Vec<Standing<Value>>) {
    reply.array(standings.len());
    for Standing { rank, member, score } in standings {
        reply.array(3);
        reply.count(rank);
        reply.bulk(to_text(member));
        reply.bulk(score.to_string());
    }
}

/// Parses a score. The leaderboard itself rejects scores that are not finite.
fn number(word: &[u8]) -> Result<f64, ErrorReply> {
    let number = score::from_client(&String::from_utf8_lossy(word));
    number.map_err(|problem| ErrorReply::new(format!("ERR {problem}")))
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "leaderboard",
    commands: &[
        Command::new("LEADERBOARD.ADD", -4, "id member delta [ID text]", "Adds to a member's score and returns the new score.",
            &[Write, DenyOom, ReturnsNumber], &[key(1, &[RW, Access, Update])], run!(add)),
        Command::new("LEADERBOARD.AROUND", -3, "id member [n]", "Returns a member and its neighbours in the ranking.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(around)),
        Command::new("LEADERBOARD.CLEAR", 2, "id", "Removes all members.",
            &[Write], &[key(1, &[RW, Delete])], run!(clear)),
        Command::new("LEADERBOARD.LEN", 2, "id", "Returns the number of members.",
            &[ReadOnly, Fast, ReturnsLength], &[key(1, &[RO])], run!(len)),
        Command::new("LEADERBOARD.RANK", 3, "id member", "Returns a member's rank; 1 is the best.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(rank)),
        Command::new("LEADERBOARD.REMOVE", 3, "id member", "Removes a member and returns its score.",
            &[Write], &[key(1, &[RW, Access, Delete])], run!(remove)),
        Command::new("LEADERBOARD.SCORE", 3, "id member", "Returns a member's score.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(score)),
        Command::new("LEADERBOARD.SET", -4, "id member score [ID text]", "Sets a member's score and returns the previous one.",
            &[Write, DenyOom, ReturnsNumber], &[key(1, &[RW, Access, Update])], run!(set)),
        Command::new("LEADERBOARD.TOP", -2, "id [n]", "Returns the highest-ranked members.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(top)),
    ],
};
