//! Union, intersection and difference of sets.

use super::{GROUP, Members, set, write_set};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::util::algebra::{Aggregate, Combination, Operator, Source};
use crate::commands::util::args::{args_and_options, args_and_values, at_least};
use crate::commands::util::large::{self, Built, run_any_size};
use crate::wire::{CommandResult, ErrorReply, Request};

/// Returns the combination of `keys` that the command `name` stands for.
async fn combination(call: &Call, name: &[u8], keys: Members) -> Result<Combination, ErrorReply> {
    let mut sources = Vec::with_capacity(keys.len());
    for key in keys {
        sources.push(Source::of_set(set(call, key)).await?);
    }
    Ok(Combination::new(Operator::of_command(name), sources, Aggregate::Sum))
}

async fn members(combination: Combination) -> Result<Members, ErrorReply> {
    Ok(combination.scores().await?.into_keys().collect())
}

/// `SUNION`, `SINTER` or `SDIFF key [key …]`
async fn combine(call: &mut Call, request: Request) -> CommandResult {
    let ([name], keys) = args_and_values(request, "sunion")?;
    let members = members(combination(call, &name, keys).await?).await?;
    write_set(&mut call.reply, members);
    Ok(())
}

/// Returns the event of the command `name`, which stores its result.
fn store_event(name: &[u8]) -> &'static str {
    match Operator::of_command(name) {
        Operator::Union => "sunionstore",
        Operator::Intersection => "sinterstore",
        Operator::Difference => "sdiffstore",
    }
}

/// `SUNIONSTORE`, `SINTERSTORE` or `SDIFFSTORE destination key [key …]`
async fn combine_and_store(call: &mut Call, request: Request) -> CommandResult {
    let ([name, destination], keys) = args_and_values(request, "sunionstore")?;
    let members = members(combination(call, &name, keys).await?.storable()?).await?;
    let count = members.len() as u64;
    call.events().storing(store_event(&name), count).await;
    set(call, destination).overwrite(members).await?;
    call.reply.count(count);
    Ok(())
}

async fn combine_large(call: &mut Call, request: Request) -> Built {
    let ([name, destination], keys) = args_and_values(request, "sunionstore")?;
    large::check_destination(call, &destination).await?;
    let mut pages = combination(call, &name, keys).await?.pages().await?;
    let (build, mut count) = (call.entities().build(&*destination).await?, 0);
    let new = build.executor().set::<Vec<u8>>(destination);
    while let Some(page) = pages.next().await? {
        let members: Members = page.into_iter().map(|(member, _)| member).collect();
        count += new.add_all(members).await?;
    }
    call.events().storing(store_event(&name), count).await;
    call.reply.count(count);
    Ok(Some(build.into()))
}

/// `SINTERCARD numkeys key [key …] [LIMIT limit]`
async fn sintercard(call: &mut Call, request: Request) -> CommandResult {
    let ([name, count], mut arguments) = args_and_options(request, "sintercard")?;
    let count = at_least(1, &count, "ERR numkeys should be greater than 0")?;
    let keys: Option<_> = (0..count).map(|_| arguments.value().ok()).collect();
    let keys = keys.ok_or_else(|| {
        ErrorReply::new("ERR Number of keys can't be greater than number of args")
    })?;
    let mut limit = 0;
    while arguments.next_is("LIMIT") {
        limit = at_least(0, &arguments.value()?, "ERR LIMIT can't be negative")?;
    }
    arguments.end()?;
    let count = combination(call, &name, keys).await?.count(limit).await?;
    call.reply.count(count);
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("SDIFF", -2, "key…", "Returns the members of the first set that no other has.",
            &[ReadOnly, Ordered, Atomic], &[key(1, &[RO, Access]).range(-1, 1)], run!(combine)),
        Command::new("SDIFFSTORE", -3, "destination key…", "Stores the difference of sets.",
            &[Write, DenyOom, Ordered, OwnTransactions], &[key(1, &[OW, Update]), key(2, &[RO, Access]).range(-1, 1)],
            run_any_size!(combine_and_store, combine_large)),
        Command::new("SINTER", -2, "key…", "Returns the intersection of sets.",
            &[ReadOnly, Ordered, Atomic], &[key(1, &[RO, Access]).range(-1, 1)], run!(combine)),
        Command::new("SINTERCARD", -3, "numkeys key… [LIMIT limit]", "Counts the intersection of sets.",
            &[ReadOnly, Ordered, Atomic, ReturnsLength], &[key(1, &[RO, Access]).counted()], run!(sintercard)),
        // Redis 7.2 describes this destination as `RW`, unlike the others.
        Command::new("SINTERSTORE", -3, "destination key…", "Stores the intersection of sets.",
            &[Write, DenyOom, Ordered, OwnTransactions], &[key(1, &[RW, Update]), key(2, &[RO, Access]).range(-1, 1)],
            run_any_size!(combine_and_store, combine_large)),
        Command::new("SUNION", -2, "key…", "Returns the union of sets.",
            &[ReadOnly, Ordered, Atomic], &[key(1, &[RO, Access]).range(-1, 1)], run!(combine)),
        Command::new("SUNIONSTORE", -3, "destination key…", "Stores the union of sets.",
            &[Write, DenyOom, Ordered, OwnTransactions], &[key(1, &[OW, Update]), key(2, &[RO, Access]).range(-1, 1)],
            run_any_size!(combine_and_store, combine_large)),
    ],
};
