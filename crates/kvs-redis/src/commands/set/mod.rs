//! Redis sets: the `S*` commands, except for [unions, intersections and differences](combine).

pub(super) mod combine;

use kvs::entities::Executor;
use kvs::{CallOptions, DbaError, Set};

use super::util::args::{args, args_and_options, args_and_values, integer};
use super::util::pop::{self, Pop};
use super::util::scan::{self, ScanOptions};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, Undo, key, run};
use crate::wire::{CommandResult, ErrorReply, Reply, Request, decimal};

/// The group name in `COMMAND DOCS`.
const GROUP: &str = "set";
/// Redis keeps a set of up to this many integers in ascending order, and scans it in one page.
const INTSET_MEMBERS_MAX: usize = 512;

type Members = Vec<Vec<u8>>;

pub(super) fn set(call: &Call, key: impl Into<Vec<u8>>) -> Set<Vec<u8>> {
    call.entities().set(key).with(call.options())
}

/// Sorts a few integers. Sets have no order, but programs come to rely on this one.
pub(super) fn in_redis_order(mut members: Members) -> Members {
    if members.len() <= INTSET_MEMBERS_MAX && members.iter().all(|it| decimal(it).is_some()) {
        members.sort_by_cached_key(|member| decimal(member));
    }
    members
}

fn write_set(reply: &mut Reply, members: Members) {
    reply.set(members.len());
    in_redis_order(members).into_iter().for_each(|member| reply.bulk(member));
}

/// `SADD key member [member …]`
async fn sadd(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], members) = args_and_values(request, "sadd")?;
    let added = set(call, key).add_all(members).await?;
    if added > 0 {
        call.events().changed("sadd");
    }
    call.reply.count(added);
    Ok(())
}

/// `SREM key member [member …]`
async fn srem(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], members) = args_and_values(request, "srem")?;
    let removed = set(call, key).remove_all(members).await?;
    if removed > 0 {
        call.events().removed("srem");
    }
    call.reply.count(removed);
    Ok(())
}

/// `SCARD key`
async fn scard(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "scard")?;
    let len = set(call, key).len().await?;
    call.reply.count(len);
    Ok(())
}

/// `SISMEMBER key member`
async fn sismember(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, member] = args(request, "sismember")?;
    let is_member = set(call, key).contains(member).await?;
    call.reply.integer(is_member.into());
    Ok(())
}

/// `SMISMEMBER key member [member …]`
async fn smismember(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], members) = args_and_values(request, "smismember")?;
    let found = set(call, key).contains_each(members).await?;
    call.reply.array(found.len());
    found.into_iter().for_each(|is_member| call.reply.integer(is_member.into()));
    Ok(())
}

/// `SMEMBERS key`
async fn smembers(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "smembers")?;
    let members = set(call, key).members().await?;
    write_set(&mut call.reply, members);
    Ok(())
}

/// `SRANDMEMBER key [count]`. A negative count allows repeats.
async fn srandmember(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "srandmember")?;
    let Ok(count) = options.value() else {
        let member = set(call, key).sample(1, true).await?.pop();
        call.reply.bulk_or_null(member);
        return Ok(());
    };
    options.end()?;
    let count = integer(&count)?;
    if count == i64::MIN {
        let max = i64::MAX;
        let error = format!("ERR value is out of range, value must between -{max} and {max}");
        return Err(ErrorReply::new(error));
    }
    let mut members = set(call, key).sample(count.unsigned_abs(), count >= 0).await?;
    if (members.len() as u64) < count.unsigned_abs() {
        members = in_redis_order(members);
    }
    call.reply.strings(members);
    Ok(())
}

/// Removes this many random members.
struct SetPop(u64);

impl Pop for SetPop {
    const TYPE: &'static str = Set::<Vec<u8>>::TYPE;
    type Items = Members;

    async fn is_empty(entities: &Executor, key: &[u8]) -> Result<bool, DbaError> {
        entities.set::<Vec<u8>>(key).is_empty().await
    }

    async fn pop(
        &self,
        call: &Call,
        key: &[u8],
        options: CallOptions,
    ) -> Result<Option<Members>, DbaError> {
        let members: Members = call.entities().set(key).with(options).pop(self.0).await?;
        if members.is_empty() {
            return Ok(None);
        }
        call.events().removed("spop");
        Ok(Some(members))
    }
}

/// `SPOP key [count]`
async fn spop(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "spop")?;
    let count = options.value().ok();
    options.end()?;
    let count = count.map(|count| pop::count(&count)).transpose()?;
    let mut members = pop::one(call, &key, &SetPop(count.unwrap_or(1))).await?.unwrap_or_default();
    match count {
        Some(_) => write_set(&mut call.reply, members),
        None => call.reply.bulk_or_null(members.pop()),
    }
    Ok(())
}

/// `SMOVE source destination member`
async fn smove(call: &mut Call, request: Request) -> CommandResult {
    let [_, from, to, member] = args(request, "smove")?;
    let is_same_key = from == to;
    let (source, destination) = (set(call, from), set(call, &*to));
    let is_member = source.contains(&*member).await?;
    if is_member && !is_same_key {
        let is_new = destination.add(&*member).await?;
        source.remove_all([member]).await?;
        call.events().removed("srem");
        if is_new {
            call.events_of(&to).changed("sadd");
        }
    } else if !source.is_empty().await? {
        // Redis checks the type of the destination unless the source is missing.
        destination.len().await?;
    }
    call.reply.integer(is_member.into());
    Ok(())
}

/// `SSCAN key cursor [MATCH pattern] [COUNT count]`
async fn sscan(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, cursor], options) = args_and_options(request, "sscan")?;
    let (set, from) = (set(call, key), scan::cursor(&cursor)?);
    let options = match ScanOptions::parse(options) {
        // Redis ignores the options if the key is missing.
        Err(_) if set.is_empty().await? => ScanOptions::default(),
        options => options?,
    };
    let (mut members, next) = set.scan(from, options.limit(INTSET_MEMBERS_MAX)).await?;
    members.retain(|member| options.matches(member));
    call.reply.array(2);
    call.reply.bulk(next.unwrap_or_default().to_string());
    call.reply.strings(in_redis_order(members));
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("SADD", -3, "key member…", "Adds members and returns how many are new.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Insert])], run!(sadd)),
        Command::new("SCARD", 2, "key", "Returns the number of members.",
            &[ReadOnly, Fast, Ordered, ReturnsLength], &[key(1, &[RO])], run!(scard)),
        Command::new("SISMEMBER", 3, "key member", "Returns whether the set has a member.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO])], run!(sismember)),
        Command::new("SMEMBERS", 2, "key", "Returns all members.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(smembers)),
        Command::new("SMISMEMBER", -3, "key member…", "Returns whether the set has each of several members.",
            &[ReadOnly, Fast, Ordered], &[key(1, &[RO, Access])], run!(smismember)),
        Command::new("SMOVE", 4, "source destination member", "Moves a member to another set atomically.",
            &[Write, Fast, Ordered, Atomic], &[key(1, &[RW, Access, Delete]), key(2, &[RW, Insert])], run!(smove)),
        Command::new("SPOP", -2, "key [count]", "Removes and returns random members.",
            &[Write, Fast, Ordered], &[key(1, &[RW, Access, Delete])], run!(spop)).undo(Undo::Set),
        Command::new("SRANDMEMBER", -2, "key [count]", "Returns random members.",
            &[ReadOnly, Ordered, NotCached], &[key(1, &[RO, Access])], run!(srandmember)),
        Command::new("SREM", -3, "key member…", "Removes members and returns how many existed.",
            &[Write, Fast, Ordered], &[key(1, &[RW, Delete])], run!(srem)),
        Command::new("SSCAN", -3, "key cursor [MATCH pattern] [COUNT count]",
            "Returns a page of members and the next cursor.",
            &[ReadOnly, Ordered, NotCached], &[key(1, &[RO, Access])], run!(sscan)),
    ],
};
