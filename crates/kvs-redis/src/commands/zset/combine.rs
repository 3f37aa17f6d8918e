//! Union, intersection and difference of sorted sets. A set is a valid source too.

use std::cmp::Ordering;

use kvs::DbaError;

use super::{GROUP, Members, write_members, zset};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::set::set;
use crate::commands::util::algebra::{Aggregate, Combination, Operator, Source};
use crate::commands::util::args::{Options, args_and_options, at_least, integer};
use crate::commands::util::large::{self, Built, run_any_size};
use crate::wire::{CommandResult, ErrorReply, Request, float};

/// What a command does with its result.
#[derive(Clone, Copy, PartialEq)]
enum Target {
    Reply,
    Store,
    Count,
}

/// The arguments of a command in this file.
struct Arguments {
    combination: Combination,
    with_scores: bool,
    /// The `LIMIT` of `ZINTERCARD`.
    limit: u64,
}

impl Arguments {
    /// Parses the arguments from `numkeys` on. As in Redis, the keys' types are checked before the options.
    async fn parse(
        call: &Call,
        name: &[u8],
        target: Target,
        mut arguments: Options,
    ) -> Result<Self, ErrorReply> {
        let (operator, count) = (Operator::of_command(name), integer(&arguments.value()?)?);
        if count < 1 {
            let name = String::from_utf8_lossy(name).to_ascii_lowercase();
            return Err(ErrorReply::new(format!(
                "ERR at least 1 input key is needed for '{name}' command"
            )));
        }
        let keys: Vec<_> = (0..count).map(|_| arguments.value()).collect::<Result<_, _>>()?;
        let mut sources = Vec::with_capacity(keys.len());
        for key in keys {
            sources.push(match Source::of_zset(zset(call, &*key)).await {
                Err(DbaError::WrongType { .. }) => Source::of_set(set(call, key)).await?,
                source => source?,
            });
        }

        let (mut aggregate, mut with_scores, mut limit) = (Aggregate::Sum, false, 0);
        let has_weights = operator != Operator::Difference && target != Target::Count;
        while !arguments.is_empty() {
            if has_weights && arguments.next_is("WEIGHTS") {
                let words: Result<Vec<_>, _> = sources.iter().map(|_| arguments.value()).collect();
                for (source, word) in sources.iter_mut().zip(words?) {
                    let invalid = || ErrorReply::new("ERR weight value is not a float");
                    source.weight = float::parse(&word).ok_or_else(invalid)?;
                }
            } else if has_weights && arguments.next_is("AGGREGATE") {
                let all =
                    [("SUM", Aggregate::Sum), ("MIN", Aggregate::Min), ("MAX", Aggregate::Max)];
                let found = all.into_iter().find(|(word, _)| arguments.next_is(word));
                (_, aggregate) = found.ok_or_else(ErrorReply::syntax)?;
            } else if target == Target::Reply && arguments.next_is("WITHSCORES") {
                with_scores = true;
            } else if target == Target::Count && arguments.next_is("LIMIT") {
                limit = at_least(0, &arguments.value()?, "ERR LIMIT can't be negative")?;
            } else {
                return Err(ErrorReply::syntax());
            }
        }
        Ok(Self { combination: Combination::new(operator, sources, aggregate), with_scores, limit })
    }
}

/// Returns the result, ordered by score and then by member.
async fn members(combination: Combination) -> Result<Members, DbaError> {
    let mut members: Members = combination.scores().await?.into_iter().collect();
    members.sort_by(|(_, one), (_, other)| one.partial_cmp(other).unwrap_or(Ordering::Equal));
    Ok(members)
}

/// `ZUNION`, `ZINTER` or `ZDIFF numkeys key [key …] …`
async fn combine(call: &mut Call, request: Request) -> CommandResult {
    let ([name], arguments) = args_and_options(request, "zunion")?;
    let parsed = Arguments::parse(call, &name, Target::Reply, arguments).await?;
    let members = members(parsed.combination).await?;
    write_members(&mut call.reply, members, parsed.with_scores);
    Ok(())
}

/// Returns the event of the command `name`, which stores its result.
fn store_event(name: &[u8]) -> &'static str {
    match Operator::of_command(name) {
        Operator::Union => "zunionstore",
        Operator::Intersection => "zinterstore",
        Operator::Difference => "zdiffstore",
    }
}

/// `ZUNIONSTORE`, `ZINTERSTORE` or `ZDIFFSTORE destination numkeys key [key …] …`
async fn combine_and_store(call: &mut Call, request: Request) -> CommandResult {
    let ([name, destination], arguments) = args_and_options(request, "zunionstore")?;
    let parsed = Arguments::parse(call, &name, Target::Store, arguments).await?;
    let members = members(parsed.combination.storable()?).await?;
    store(call, destination, members, store_event(&name)).await
}

/// Replaces `destination` with `members`, reports `event`, and replies with their number.
pub(super) async fn store(
    call: &mut Call,
    destination: Vec<u8>,
    members: Members,
    event: &'static str,
) -> CommandResult {
    let count = members.len() as u64;
    call.events_of(&destination).storing(event, count).await;
    zset(call, destination).overwrite(members).await?;
    call.reply.count(count);
    Ok(())
}

async fn combine_large(call: &mut Call, request: Request) -> Built {
    let ([name, destination], arguments) = args_and_options(request, "zunionstore")?;
    let parsed = Arguments::parse(call, &name, Target::Store, arguments).await?;
    store_large(call, destination, parsed.combination, store_event(&name)).await
}

/// Like [`store`], for a result of any size.
pub(super) async fn store_large(
    call: &mut Call,
    destination: Vec<u8>,
    result: Combination,
    event: &'static str,
) -> Built {
    large::check_destination(call, &destination).await?;
    let mut pages = result.pages().await?;
    let mut new = zset(call, &*destination).forced_replacement().await?;
    while let Some(page) = pages.next().await? {
        for member in page {
            new.add(member).await?;
        }
    }
    drop(pages);
    let (build, count) = new.into_build().await?;
    call.events_of(&destination).storing(event, count).await;
    call.reply.count(count);
    Ok(Some(build.into()))
}

/// `ZINTERCARD numkeys key [key …] [LIMIT limit]`
async fn zintercard(call: &mut Call, request: Request) -> CommandResult {
    let ([name], arguments) = args_and_options(request, "zintercard")?;
    let parsed = Arguments::parse(call, &name, Target::Count, arguments).await?;
    let count = parsed.combination.count(parsed.limit).await?;
    call.reply.count(count);
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("ZDIFF", -3, "numkeys key… [WITHSCORES]", "Returns the members of the first set that no other has.",
            &[ReadOnly, Ordered, Atomic], &[key(1, &[RO, Access]).counted()], run!(combine)),
        Command::new("ZDIFFSTORE", -4, "destination numkeys key…", "Stores the difference of sorted sets.",
            &[Write, DenyOom, Ordered, OwnTransactions], &[key(1, &[OW, Update]), key(2, &[RO, Access]).counted()],
            run_any_size!(combine_and_store, combine_large)),
        Command::new("ZINTER", -3, "numkeys key… [WEIGHTS weight…] [AGGREGATE function] [WITHSCORES]",
            "Returns the intersection of sorted sets.",
            &[ReadOnly, Ordered, Atomic], &[key(1, &[RO, Access]).counted()], run!(combine)),
        Command::new("ZINTERCARD", -3, "numkeys key… [LIMIT limit]", "Counts the intersection of sorted sets.",
            &[ReadOnly, Ordered, Atomic, ReturnsLength], &[key(1, &[RO, Access]).counted()], run!(zintercard)),
        Command::new("ZINTERSTORE", -4, "destination numkeys key… [WEIGHTS weight…] [AGGREGATE function]",
            "Stores the intersection of sorted sets.",
            &[Write, DenyOom, Ordered, OwnTransactions], &[key(1, &[OW, Update]), key(2, &[RO, Access]).counted()],
            run_any_size!(combine_and_store, combine_large)),
        Command::new("ZUNION", -3, "numkeys key… [WEIGHTS weight…] [AGGREGATE function] [WITHSCORES]",
            "Returns the union of sorted sets.",
            &[ReadOnly, Ordered, Atomic], &[key(1, &[RO, Access]).counted()], run!(combine)),
        Command::new("ZUNIONSTORE", -4, "destination numkeys key… [WEIGHTS weight…] [AGGREGATE function]",
            "Stores the union of sorted sets.",
            &[Write, DenyOom, Ordered, OwnTransactions], &[key(1, &[OW, Update]), key(2, &[RO, Access]).counted()],
            run_any_size!(combine_and_store, combine_large)),
    ],
};
