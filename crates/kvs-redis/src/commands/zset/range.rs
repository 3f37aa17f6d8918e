//! Reading, counting, storing and removing ranges of a sorted set.

use std::ops::Bound::{self, Excluded, Included, Unbounded};

use kvs::collections::zset::ZRange;
use kvs::entities::Bytes;
use kvs::{DbaError, Order};

use super::{GROUP, Members, integer, write_members, zset};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::util::algebra::{Aggregate, Combination, Operator, Source};
use crate::commands::util::args::{Options, args, args_and_options};
use crate::commands::util::large::{Built, run_any_size};
use crate::wire::{CommandResult, ErrorReply, Request, float, is};

/// What the two bounds of a range refer to.
#[derive(Clone, Copy, PartialEq)]
enum By {
    Rank,
    Score,
    Lex,
}

impl By {
    /// Reads the kind of range from a command's name, such as `ZREMRANGEBYLEX` or `ZCOUNT`. `None` for the other commands.
    fn of_command(name: &[u8]) -> Option<Self> {
        let has = |word: &str| name.windows(word.len()).any(|part| is(part, word));
        if has("LEX") {
            Some(Self::Lex)
        } else {
            (has("SCORE") || has("COUNT")).then_some(Self::Score)
        }
    }

    fn parse(self, min: &[u8], max: &[u8]) -> Result<ZRange, ErrorReply> {
        Ok(match self {
            Self::Rank => ZRange::Rank(integer(min)?, integer(max)?),
            Self::Score => ZRange::Score(score_bound(min)?, score_bound(max)?),
            Self::Lex => match (lex_bound(min)?, lex_bound(max)?) {
                // No member is above `+` or below `-`.
                _ if min == b"+" || max == b"-" => {
                    ZRange::Lex(Unbounded, Excluded(Bytes::default()))
                }
                (min, max) => ZRange::Lex(min, max),
            },
        })
    }
}

fn score_bound(word: &[u8]) -> Result<Bound<f64>, ErrorReply> {
    let bound = match word {
        [b'(', score @ ..] => float::parse_bound(score).map(Excluded),
        score => float::parse_bound(score).map(Included),
    };
    bound.ok_or_else(|| ErrorReply::new("ERR min or max is not a float"))
}

fn lex_bound(word: &[u8]) -> Result<Bound<Bytes>, ErrorReply> {
    match word {
        b"-" | b"+" => Ok(Unbounded),
        [b'[', member @ ..] => Ok(Included(Bytes(member.to_vec()))),
        [b'(', member @ ..] => Ok(Excluded(Bytes(member.to_vec()))),
        _ => Err(ErrorReply::new("ERR min or max not valid string range item")),
    }
}

/// The arguments of `ZRANGE` or one of its variants.
struct Query {
    range: ZRange,
    order: Order,
    offset: u64,
    limit: u64,
    with_scores: bool,
}

impl Query {
    /// Parses the arguments that follow the keys of the command `name`.
    fn parse(name: &[u8], mut arguments: Options) -> Result<Self, ErrorReply> {
        let is_store = is(name, "ZRANGESTORE");
        // The older commands have the direction and the kind of range in their names.
        let has_options = is_store || is(name, "ZRANGE");
        let mut is_reversed = name.get(..4).is_some_and(|start| is(start, "ZREV"));
        let (mut by, mut with_scores, mut offset, mut limit) = (By::of_command(name), false, 0, -1);
        let (start, stop) = (arguments.value()?, arguments.value()?);
        while !arguments.is_empty() {
            if !is_store && arguments.next_is("WITHSCORES") {
                with_scores = true;
            } else if arguments.next_is("LIMIT") {
                let words = (arguments.value()?, arguments.value()?);
                (offset, limit) = (integer(&words.0)?, integer(&words.1)?);
            } else if has_options && !is_reversed && arguments.next_is("REV") {
                is_reversed = true;
            } else if has_options && by.is_none() && arguments.next_is("BYSCORE") {
                by = Some(By::Score);
            } else if has_options && by.is_none() && arguments.next_is("BYLEX") {
                by = Some(By::Lex);
            } else {
                return Err(ErrorReply::syntax());
            }
        }
        let range = match by {
            None if limit != -1 => Err(ErrorReply::new(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            )),
            Some(By::Lex) if with_scores => Err(ErrorReply::new(
                "ERR syntax error, WITHSCORES not supported in combination with BYLEX",
            )),
            None => By::Rank.parse(&start, &stop),
            Some(by) if is_reversed => by.parse(&stop, &start),
            Some(by) => by.parse(&start, &stop),
        };
        // A negative offset skips all members, and a negative limit takes all.
        let or_all = |number: i64| u64::try_from(number).unwrap_or(u64::MAX);
        Ok(Self {
            range: range?,
            order: if is_reversed { Order::Descending } else { Order::Ascending },
            offset: if by.is_some() { or_all(offset) } else { 0 },
            limit: or_all(limit),
            with_scores,
        })
    }

    async fn read(self, call: &Call, key: Vec<u8>) -> Result<Members, DbaError> {
        zset(call, key).page(self.range, self.order, self.offset, self.limit).await
    }
}

/// `ZRANGE key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]`, and its five older forms.
async fn zrange(call: &mut Call, request: Request) -> CommandResult {
    let ([name, key], arguments) = args_and_options(request, "zrange")?;
    let query = Query::parse(&name, arguments)?;
    let with_scores = query.with_scores;
    let members = query.read(call, key).await?;
    write_members(&mut call.reply, members, with_scores);
    Ok(())
}

/// `ZRANGESTORE destination source start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count]`
async fn zrangestore(call: &mut Call, request: Request) -> CommandResult {
    let ([name, destination, source], arguments) = args_and_options(request, "zrangestore")?;
    let members = Query::parse(&name, arguments)?.read(call, source).await?;
    super::combine::store(call, destination, members, "zrangestore").await
}

async fn zrangestore_large(call: &mut Call, request: Request) -> Built {
    let ([name, destination, source], arguments) = args_and_options(request, "zrangestore")?;
    let (Query { range, order, offset, limit, .. }, source) =
        (Query::parse(&name, arguments)?, zset(call, source));
    let count = source.count(range.clone()).await?.saturating_sub(offset).min(limit);
    let first = match source.page(range, order, offset, 1).await?.pop() {
        Some((member, _)) => source.rank(member, Order::Ascending).await?.unwrap_or_default(),
        None => 0,
    };
    let start = if order == Order::Ascending { first } else { (first + 1).saturating_sub(count) };
    let result = Combination::new(
        Operator::Union,
        vec![Source::of_ranks(source, start..start + count)],
        Aggregate::Sum,
    );
    super::combine::store_large(call, destination, result, "zrangestore").await
}

/// Parses a request of the form `name key min max`.
fn key_and_range(request: Request) -> Result<(Vec<u8>, ZRange), ErrorReply> {
    let [name, key, min, max] = args(request, "zcount")?;
    Ok((key, By::of_command(&name).unwrap_or(By::Rank).parse(&min, &max)?))
}

/// `ZCOUNT key min max`, `ZLEXCOUNT key min max`
async fn zcount(call: &mut Call, request: Request) -> CommandResult {
    let (key, range) = key_and_range(request)?;
    let count = zset(call, key).count(range).await?;
    call.reply.count(count);
    Ok(())
}

/// `ZREMRANGEBYRANK key start stop`, `ZREMRANGEBYSCORE key min max`, `ZREMRANGEBYLEX key min max`
async fn zremrange(call: &mut Call, request: Request) -> CommandResult {
    let (key, range) = key_and_range(request)?;
    let event = match range {
        ZRange::Score(..) => "zremrangebyscore",
        ZRange::Lex(..) => "zremrangebylex",
        _ => "zremrangebyrank",
    };
    let removed = zset(call, key).remove_range(range).await?;
    if removed > 0 {
        call.events().removed(event);
    }
    call.reply.count(removed);
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("ZCOUNT", 4, "key min max", "Counts the members in a range of scores.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO, Access])], run!(zcount)),
        Command::new("ZLEXCOUNT", 4, "key min max", "Counts the members in a lexicographic range.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO, Access])], run!(zcount)),
        Command::new("ZRANGE", -4, "key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
            "Returns the members in a range.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(zrange)),
        Command::new("ZRANGEBYLEX", -4, "key min max [LIMIT offset count]",
            "Returns the members in a lexicographic range.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(zrange)),
        Command::new("ZRANGEBYSCORE", -4, "key min max [WITHSCORES] [LIMIT offset count]",
            "Returns the members in a range of scores.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(zrange)),
        Command::new("ZRANGESTORE", -5, "destination source start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count]",
            "Stores the members of a range in another key.",
            &[Write, DenyOom, Ordered, OwnTransactions], &[key(1, &[OW, Update]), key(2, &[RO, Access])], run_any_size!(zrangestore, zrangestore_large)),
        Command::new("ZREMRANGEBYLEX", 4, "key min max", "Removes the members in a lexicographic range.",
            &[Write, Ordered], &[key(1, &[RW, Delete])], run!(zremrange)),
        Command::new("ZREMRANGEBYRANK", 4, "key start stop", "Removes the members in a range of ranks.",
            &[Write, Ordered], &[key(1, &[RW, Delete])], run!(zremrange)),
        Command::new("ZREMRANGEBYSCORE", 4, "key min max", "Removes the members in a range of scores.",
            &[Write, Ordered], &[key(1, &[RW, Delete])], run!(zremrange)),
        Command::new("ZREVRANGE", -4, "key start stop [WITHSCORES]",
            "Returns the members in a range of ranks, from the highest score.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(zrange)),
        Command::new("ZREVRANGEBYLEX", -4, "key max min [LIMIT offset count]",
            "Returns the members in a lexicographic range, in reverse.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(zrange)),
        Command::new("ZREVRANGEBYSCORE", -4, "key max min [WITHSCORES] [LIMIT offset count]",
            "Returns the members in a range of scores, from the highest.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(zrange)),
    ],
};
