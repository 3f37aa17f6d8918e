//! Popping the lowest or highest scores of sorted sets.

use kvs::entities::Executor;
use kvs::{CallOptions, DbaError, Order, ZSet};

use super::{GROUP, Members, write_member, write_members, write_pairs};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, Undo, key, run};
use crate::commands::util::args::{Options, args_and_options};
use crate::commands::util::pop::{self, Pop, Popped};
use crate::wire::{CommandResult, ErrorReply, Reply, Request, is};

/// Removes the first `count` members in `order`.
struct ZPop {
    count: u64,
    order: Order,
}

impl ZPop {
    /// Takes the order from a command name that ends in `MIN` or `MAX`.
    fn of_command(name: &[u8], count: u64) -> Self {
        let is_max = name.last_chunk::<3>().is_some_and(|end| is(end, "MAX"));
        Self { count, order: if is_max { Order::Descending } else { Order::Ascending } }
    }

    /// Parses `numkeys key [key …] MIN|MAX [COUNT count]`.
    fn parse(arguments: Options) -> Result<(Vec<Vec<u8>>, Self), ErrorReply> {
        let (keys, order, count) = pop::keys_end_and_count(arguments, |end| match end {
            _ if is(end, "MIN") => Ok(Order::Ascending),
            _ if is(end, "MAX") => Ok(Order::Descending),
            _ => Err(ErrorReply::syntax()),
        })?;
        Ok((keys, Self { count, order }))
    }
}

impl Pop for ZPop {
    const TYPE: &'static str = ZSet::<Vec<u8>>::TYPE;
    type Items = Members;

    async fn is_empty(entities: &Executor, key: &[u8]) -> Result<bool, DbaError> {
        entities.zset::<Vec<u8>>(key).is_empty().await
    }

    async fn pop(
        &self,
        call: &Call,
        key: &[u8],
        options: CallOptions,
    ) -> Result<Option<Members>, DbaError> {
        let zset = call.entities().zset(key).with(options);
        let members: Members = zset.pop(self.count, self.order).await?;
        if members.is_empty() {
            return Ok(None);
        }
        let event = if self.order == Order::Ascending { "zpopmin" } else { "zpopmax" };
        call.events_of(key).removed(event);
        Ok(Some(members))
    }
}

/// `ZPOPMIN key [count]`, `ZPOPMAX key [count]`
async fn zpop(call: &mut Call, request: Request) -> CommandResult {
    let ([name, key], mut arguments) = args_and_options(request, "zpopmin")?;
    let count = arguments.value().ok();
    arguments.end()?;
    let count = count.map(|count| pop::count(&count)).transpose()?;
    let zpop = ZPop::of_command(&name, count.unwrap_or(1));
    let members = pop::one(call, &key, &zpop).await?.unwrap_or_default();
    if count.is_some() {
        write_members(&mut call.reply, members, true);
    } else {
        call.reply.array(2 * members.len());
        members.into_iter().for_each(|member| write_member(&mut call.reply, member));
    }
    Ok(())
}

/// `BZPOPMIN key [key …] timeout`, `BZPOPMAX key [key …] timeout`
async fn bzpop(call: &mut Call, request: Request) -> CommandResult {
    let [name, keys @ .., timeout] = &*request else { return Err(ErrorReply::syntax()) };
    match pop::blocking(call, keys, pop::timeout(timeout)?, &ZPop::of_command(name, 1)).await? {
        Some((key, members)) => {
            call.reply.array(1 + 2 * members.len());
            call.reply.bulk(key);
            members.into_iter().for_each(|member| write_member(&mut call.reply, member));
        }
        None => call.reply.null_array(),
    }
    Ok(())
}

/// `ZMPOP numkeys key [key …] MIN|MAX [COUNT count]`
async fn zmpop(call: &mut Call, request: Request) -> CommandResult {
    let ([_], arguments) = args_and_options(request, "zmpop")?;
    let (keys, zpop) = ZPop::parse(arguments)?;
    let popped = pop::first(call, &keys, &zpop).await?;
    write_key_and_pairs(&mut call.reply, popped);
    Ok(())
}

/// `BZMPOP timeout numkeys key [key …] MIN|MAX [COUNT count]`
async fn bzmpop(call: &mut Call, request: Request) -> CommandResult {
    let ([_, timeout], arguments) = args_and_options(request, "bzmpop")?;
    let (keys, zpop) = ZPop::parse(arguments)?;
    let popped = pop::blocking(call, &keys, pop::timeout(&timeout)?, &zpop).await?;
    write_key_and_pairs(&mut call.reply, popped);
    Ok(())
}

fn write_key_and_pairs(reply: &mut Reply, popped: Popped<ZPop>) {
    let Some((key, members)) = popped else { return reply.null_array() };
    reply.array(2);
    reply.bulk(key);
    write_pairs(reply, members);
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("BZMPOP", -5, "timeout numkeys key… min-or-max [COUNT count]",
            "Pops members from the first non-empty key, or waits for one.",
            &[Write, Blocking, Ordered, ReturnsKey], &[key(2, &[RW, Access, Delete]).counted()], run!(bzmpop))
            .undo(Undo::SortedSet),
        Command::new("BZPOPMAX", -3, "key… timeout", "Pops the highest score of the first non-empty key, or waits for one.",
            &[Write, Blocking, Fast, Ordered, ReturnsKey], &[key(1, &[RW, Access, Delete]).range(-2, 1)], run!(bzpop))
            .undo(Undo::SortedSet),
        Command::new("BZPOPMIN", -3, "key… timeout", "Pops the lowest score of the first non-empty key, or waits for one.",
            &[Write, Blocking, Fast, Ordered, ReturnsKey], &[key(1, &[RW, Access, Delete]).range(-2, 1)], run!(bzpop))
            .undo(Undo::SortedSet),
        Command::new("ZMPOP", -4, "numkeys key… min-or-max [COUNT count]", "Pops members from the first non-empty key.",
            &[Write, Ordered, ReturnsKey], &[key(1, &[RW, Access, Delete]).counted()], run!(zmpop)).undo(Undo::SortedSet),
        Command::new("ZPOPMAX", -2, "key [count]", "Removes and returns the members with the highest scores.",
            &[Write, Fast, Ordered], &[key(1, &[RW, Access, Delete])], run!(zpop)).undo(Undo::SortedSet),
        Command::new("ZPOPMIN", -2, "key [count]", "Removes and returns the members with the lowest scores.",
            &[Write, Fast, Ordered], &[key(1, &[RW, Access, Delete])], run!(zpop)).undo(Undo::SortedSet),
    ],
};
