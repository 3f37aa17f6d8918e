//! Redis sorted sets: the `Z*` commands. Those on single members are in this file.

pub(super) mod combine;
pub(super) mod geo;
pub(super) mod pop;
pub(super) mod range;

use kvs::collections::zset::{AddCondition, NotANumber};
use kvs::entities::Failure;
use kvs::{DbaError, Order, ZSet};

use super::util::args::{Options, args, args_and_options, args_and_values, integer};
use super::util::scan::{self, ScanOptions};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Protocol, Reply, Request, float, is};

/// The group name in `COMMAND DOCS`.
const GROUP: &str = "sorted-set";
/// `ZSCAN` returns up to this many members even if `COUNT` is lower.
const SCAN_PAGE_MIN: usize = 128;

/// Members with their scores.
type Members = Vec<(Vec<u8>, f64)>;

fn zset(call: &Call, key: impl Into<Vec<u8>>) -> ZSet<Vec<u8>> {
    call.entities().zset(key).with(call.options())
}

fn write_score(reply: &mut Reply, score: Option<f64>) {
    match score {
        Some(score) => float::write_with(score, |text| reply.double_text(text)),
        None => reply.null(),
    }
}

fn write_member(reply: &mut Reply, (member, score): (Vec<u8>, f64)) {
    reply.bulk(member);
    write_score(reply, Some(score));
}

/// Writes an array of pairs of a member and its score.
fn write_pairs(reply: &mut Reply, members: Members) {
    reply.array(members.len());
    for member in members {
        reply.array(2);
        write_member(reply, member);
    }
}

/// Writes an array of members. Scores alternate with them in RESP2, and form pairs with them in RESP3.
fn write_members(reply: &mut Reply, members: Members, with_scores: bool) {
    if !with_scores {
        reply.array(members.len());
        members.into_iter().for_each(|(member, _)| reply.bulk(member));
    } else if reply.protocol == Protocol::Resp3 {
        write_pairs(reply, members);
    } else {
        reply.array(2 * members.len());
        members.into_iter().for_each(|member| write_member(reply, member));
    }
}

/// The options of `ZADD`.
#[derive(Default)]
struct AddOptions {
    nx: bool,
    xx: bool,
    gt: bool,
    lt: bool,
    ch: bool,
    incr: bool,
}

impl AddOptions {
    /// Consumes the next argument if it is one of the options.
    fn parse_next(&mut self, arguments: &mut Options) -> bool {
        let Self { nx, xx, gt, lt, ch, incr } = self;
        let options = [("NX", nx), ("XX", xx), ("GT", gt), ("LT", lt), ("CH", ch), ("INCR", incr)];
        let found = options.into_iter().find(|(word, _)| arguments.next_is(word));
        found.map(|(_, is_set)| *is_set = true).is_some()
    }

    fn condition(&self) -> Result<AddCondition, ErrorReply> {
        let Self { nx, xx, gt, lt, .. } = *self;
        if nx && xx {
            return Err(ErrorReply::new(
                "ERR XX and NX options at the same time are not compatible",
            ));
        }
        if (nx && (gt || lt)) || (gt && lt) {
            return Err(ErrorReply::new(
                "ERR GT, LT, and/or NX options at the same time are not compatible",
            ));
        }
        Ok(AddCondition { may_insert: !xx, may_raise: !(nx || lt), may_lower: !(nx || gt) })
    }
}

/// `ZADD key [NX|XX] [GT|LT] [CH] [INCR] score member [score member …]`
async fn zadd(call: &mut Call, request: Request) -> CommandResult {
    add(call, request, AddOptions::default()).await
}

/// `ZINCRBY key increment member`
async fn zincrby(call: &mut Call, request: Request) -> CommandResult {
    add(call, request, AddOptions { incr: true, ..AddOptions::default() }).await
}

async fn add(call: &mut Call, request: Request, mut options: AddOptions) -> CommandResult {
    let ([_, key], mut arguments) = args_and_options(request, "zadd")?;
    while options.parse_next(&mut arguments) {}
    // An invalid score is the last error to be reported. `parse` never returns NaN.
    let mut members = Members::new();
    while members.is_empty() || !arguments.is_empty() {
        let score = float::parse(&arguments.value()?).unwrap_or(f64::NAN);
        members.push((arguments.value()?, score));
    }
    let condition = options.condition()?;
    if options.incr && members.len() > 1 {
        return Err(ErrorReply::new("ERR INCR option supports a single increment-element pair"));
    }
    if members.iter().any(|(_, score)| score.is_nan()) {
        return Err(ErrorReply::new("ERR value is not a valid float"));
    }

    let set = zset(call, key);
    if let Some((member, by)) = members.pop_if(|_| options.incr) {
        // Adding zero changes only a set that lacks the member.
        let is_noop =
            by == 0.0 && call.events().is_on() && Box::pin(set.score(&*member)).await?.is_some();
        let sum =
            set.increment_if(member, by, condition).await.map_err(|failure| match failure {
                Failure::Refused(refusal) if refusal.decode::<NotANumber>().is_some() => {
                    ErrorReply::new(format!("ERR {refusal}"))
                }
                failure => DbaError::from(failure).into(),
            })?;
        if sum.is_some() && !is_noop {
            call.events().changed("zincr");
        }
        write_score(&mut call.reply, sum);
    } else {
        let added = set.add_if(members, condition).await?;
        if added.new + added.updated > 0 {
            call.events().changed("zadd");
        }
        call.reply.count(added.new + if options.ch { added.updated } else { 0 });
    }
    Ok(())
}

/// `ZREM key member [member …]`
async fn zrem(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], members) = args_and_values(request, "zrem")?;
    let removed = zset(call, key).remove_all(members).await?;
    if removed > 0 {
        call.events().removed("zrem");
    }
    call.reply.count(removed);
    Ok(())
}

/// `ZCARD key`
async fn zcard(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "zcard")?;
    let len = zset(call, key).len().await?;
    call.reply.count(len);
    Ok(())
}

/// `ZSCORE key member`
async fn zscore(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, member] = args(request, "zscore")?;
    let score = zset(call, key).score(member).await?;
    write_score(&mut call.reply, score);
    Ok(())
}

/// `ZMSCORE key member [member …]`
async fn zmscore(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], members) = args_and_values(request, "zmscore")?;
    let scores = zset(call, key).scores(members).await?;
    call.reply.array(scores.len());
    scores.into_iter().for_each(|score| write_score(&mut call.reply, score));
    Ok(())
}

/// `ZRANK key member [WITHSCORE]`
async fn zrank(call: &mut Call, request: Request) -> CommandResult {
    rank(call, request, Order::Ascending).await
}

/// `ZREVRANK key member [WITHSCORE]`
async fn zrevrank(call: &mut Call, request: Request) -> CommandResult {
    rank(call, request, Order::Descending).await
}

async fn rank(call: &mut Call, request: Request, order: Order) -> CommandResult {
    if request.len() == 4 {
        return Box::pin(rank_with_score(call, request, order)).await;
    }
    let name = if order == Order::Ascending { "zrank" } else { "zrevrank" };
    let [_, key, member] = args(request, name)?;
    match zset(call, key).rank(member, order).await? {
        Some(rank) => call.reply.count(rank),
        None => call.reply.null(),
    }
    Ok(())
}

fn has_withscore(request: &Request) -> bool {
    matches!(request.as_slice(), [_, _, _, option] if is(option, "WITHSCORE"))
}

/// Reads a rank and a score. They belong together, because such a request runs in a transaction.
async fn rank_with_score(call: &mut Call, request: Request, order: Order) -> CommandResult {
    if !has_withscore(&request) {
        return Err(ErrorReply::syntax());
    }
    let [_, key, member, _] = args(request, "zrank")?;
    let set = zset(call, key);
    let Some(rank) = set.rank(member.clone(), order).await? else {
        call.reply.null_array();
        return Ok(());
    };
    let score = set.score(member).await?;
    call.reply.array(2);
    call.reply.count(rank);
    write_score(&mut call.reply, score);
    Ok(())
}

/// `ZRANDMEMBER key [count [WITHSCORES]]`. A negative count allows repeats.
async fn zrandmember(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "zrandmember")?;
    if options.is_empty() {
        let member = zset(call, key).sample(1, true).await?.pop();
        call.reply.bulk_or_null(member.map(|(member, _)| member));
        return Ok(());
    }
    let count = integer(&options.value()?)?;
    let with_scores = options.next_is("WITHSCORES");
    options.end()?;
    if count.unsigned_abs() > (i64::MAX.unsigned_abs() >> u8::from(with_scores)) {
        return Err(ErrorReply::new("ERR value is out of range"));
    }
    let members = zset(call, key).sample(count.unsigned_abs(), count >= 0).await?;
    write_members(&mut call.reply, members, with_scores);
    Ok(())
}

/// `ZSCAN key cursor [MATCH pattern] [COUNT count]`
async fn zscan(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, cursor], options) = args_and_options(request, "zscan")?;
    let (from, options) = (scan::cursor(&cursor)?, ScanOptions::parse(options)?);
    let (mut members, next) = zset(call, key).scan(from, options.limit(SCAN_PAGE_MIN)).await?;
    members.retain(|(member, _)| options.matches(member));
    call.reply.array(2);
    call.reply.bulk(next.unwrap_or_default().to_string());
    call.reply.array(2 * members.len());
    for (member, score) in members {
        call.reply.bulk(member);
        call.reply.bulk(float::format(score));
    }
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("ZADD", -4, "key [NX|XX] [GT|LT] [CH] [INCR] score member [score member…]",
            "Sets scores atomically and returns how many members are new.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Update])], run!(zadd)),
        Command::new("ZCARD", 2, "key", "Returns the number of members.",
            &[ReadOnly, Fast, Ordered, ReturnsLength], &[key(1, &[RO])], run!(zcard)),
        Command::new("ZINCRBY", 4, "key increment member", "Adds a number to a member's score.",
            &[Write, DenyOom, Fast, Ordered, ReturnsNumber], &[key(1, &[RW, Access, Update])], run!(zincrby)),
        Command::new("ZMSCORE", -3, "key member…", "Returns the scores of several members.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO, Access])], run!(zmscore)),
        Command::new("ZRANDMEMBER", -2, "key [count [WITHSCORES]]", "Returns random members.",
            &[ReadOnly, Ordered, NotCached], &[key(1, &[RO, Access])], run!(zrandmember)),
        Command::new("ZRANK", -3, "key member [WITHSCORE]", "Returns a member's rank, from the lowest score.",
            &[ReadOnly, Fast, Ordered, Atomic], &[key(1, &[RO, Access])], run!(zrank))
            .only_if(Atomic, has_withscore),
        Command::new("ZREM", -3, "key member…", "Removes members and returns how many existed.",
            &[Write, Fast, Ordered], &[key(1, &[RW, Delete])], run!(zrem)),
        Command::new("ZREVRANK", -3, "key member [WITHSCORE]", "Returns a member's rank, from the highest score.",
            &[ReadOnly, Fast, Ordered, Atomic], &[key(1, &[RO, Access])], run!(zrevrank))
            .only_if(Atomic, has_withscore),
        Command::new("ZSCAN", -3, "key cursor [MATCH pattern] [COUNT count]",
            "Returns a page of members and the next cursor.",
            &[ReadOnly, Ordered, NotCached], &[key(1, &[RO, Access])], run!(zscan)),
        Command::new("ZSCORE", 3, "key member", "Returns a member's score.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO, Access])], run!(zscore)),
    ],
};
