//! Redis lists: the `L*` and `R*` commands, except for [those that pop](pop).

pub(super) mod pop;

use kvs::collections::list::{IndexError, Inserted, Search};
use kvs::entities::Failure;
use kvs::{DbaError, End, List};

use super::util::args::{args, args_and_options, args_and_values, at_least, integer, out_of_range};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Request, is};

/// The group name in `COMMAND DOCS`.
const GROUP: &str = "list";

pub(super) fn list(call: &Call, key: impl Into<Vec<u8>>) -> List<Vec<u8>> {
    call.entities().list(key).with(call.options())
}

/// Returns the end that a command name starts with: `L` or `R`.
fn end_of(name: &[u8]) -> End {
    if matches!(name.first(), Some(b'L' | b'l')) { End::Front } else { End::Back }
}

fn push_event(end: End) -> &'static str {
    if end == End::Front { "lpush" } else { "rpush" }
}

fn pop_event(end: End) -> &'static str {
    if end == End::Front { "lpop" } else { "rpop" }
}

/// Returns the end from which a negative or positive count starts.
fn end_by_sign(count: i64) -> End {
    if count < 0 { End::Back } else { End::Front }
}

/// Returns a count for which 0 means no limit.
fn or_unlimited(count: u64) -> u64 {
    if count == 0 { u64::MAX } else { count }
}

/// `LPUSH` or `RPUSH key element [element …]`
async fn push(call: &mut Call, request: Request) -> CommandResult {
    let ([name, key], elements) = args_and_values(request, "lpush")?;
    let len = list(call, key).push_all(end_of(&name), elements).await?;
    call.events().changed(push_event(end_of(&name)));
    call.reply.count(len);
    Ok(())
}

/// `LPUSHX` or `RPUSHX key element [element …]`
async fn pushx(call: &mut Call, request: Request) -> CommandResult {
    let ([name, key], elements) = args_and_values(request, "lpushx")?;
    let len = list(call, key).push_if_exists(end_of(&name), elements).await?;
    if len > 0 {
        call.events().changed(push_event(end_of(&name)));
    }
    call.reply.count(len);
    Ok(())
}

/// `LLEN key`
async fn llen(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "llen")?;
    let len = list(call, key).len().await?;
    call.reply.count(len);
    Ok(())
}

/// Parses an index. As in Redis, an invalid one is no error unless the list exists.
async fn index_in(list: &List<Vec<u8>>, word: &[u8]) -> Result<i64, ErrorReply> {
    match integer(word) {
        Err(_) if list.is_empty().await? => Ok(i64::MAX),
        parsed => parsed,
    }
}

/// `LINDEX key index`
async fn lindex(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, index] = args(request, "lindex")?;
    let list = list(call, key);
    let element = list.get(index_in(&list, &index).await?).await?;
    call.reply.bulk_or_null(element);
    Ok(())
}

/// `LSET key index element`
async fn lset(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, index, element] = args(request, "lset")?;
    let list = list(call, key);
    list.set(index_in(&list, &index).await?, element).await.map_err(|failure| match failure {
        Failure::Refused(refusal) if refusal.decode::<IndexError>().is_some() => {
            ErrorReply::new(format!("ERR {refusal}"))
        }
        failure => DbaError::from(failure).into(),
    })?;
    call.events().changed("lset");
    call.reply.simple("OK");
    Ok(())
}

/// `LRANGE key start stop`
async fn lrange(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, first, last] = args(request, "lrange")?;
    let (first, last) = (integer(&first)?, integer(&last)?);
    let elements = list(call, key).range(first, last).await?;
    call.reply.strings(elements);
    Ok(())
}

/// `LTRIM key start stop`
async fn ltrim(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, first, last] = args(request, "ltrim")?;
    let (first, last) = (integer(&first)?, integer(&last)?);
    if call.events().key_exists().await {
        call.events().removed("ltrim");
    }
    list(call, key).trim(first, last).await?;
    call.reply.simple("OK");
    Ok(())
}

/// `LREM key count element`
async fn lrem(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, count, element] = args(request, "lrem")?;
    let count = integer(&count)?;
    let (from, count) = (end_by_sign(count), or_unlimited(count.unsigned_abs()));
    let removed = list(call, key).remove(element, from, count).await?;
    if removed > 0 {
        call.events().removed("lrem");
    }
    call.reply.count(removed);
    Ok(())
}

/// `LINSERT key BEFORE|AFTER pivot element`
async fn linsert(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, side, pivot, element] = args(request, "linsert")?;
    let side = match side {
        side if is(&side, "BEFORE") => End::Front,
        side if is(&side, "AFTER") => End::Back,
        _ => return Err(ErrorReply::syntax()),
    };
    match list(call, key).insert(side, pivot, element).await? {
        Inserted::Len(len) => {
            call.events().changed("linsert");
            call.reply.count(len);
        }
        Inserted::NoList => call.reply.integer(0),
        Inserted::NoPivot => call.reply.integer(-1),
    }
    Ok(())
}

/// `LPOS key element [RANK rank] [COUNT count] [MAXLEN len]`
async fn lpos(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, element], mut options) = args_and_options(request, "lpos")?;
    let (mut search, mut has_count) = (Search::FIRST, false);
    while !options.is_empty() {
        if options.next_is("RANK") {
            let rank = integer(&options.value()?)?;
            if rank == i64::MIN {
                return Err(out_of_range(-i64::MAX, i64::MAX));
            }
            search.from = end_by_sign(rank);
            search.skip = rank.unsigned_abs().checked_sub(1).ok_or_else(|| {
                ErrorReply::new(
                    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative \
                     to start from the end of the list",
                )
            })?;
        } else if options.next_is("COUNT") {
            let count = at_least(0, &options.value()?, "ERR COUNT can't be negative")?;
            (search.count, has_count) = (or_unlimited(count), true);
        } else if options.next_is("MAXLEN") {
            let within = at_least(0, &options.value()?, "ERR MAXLEN can't be negative")?;
            search.within = or_unlimited(within);
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let indexes = list(call, key).find(element, search).await?;
    if has_count {
        call.reply.array(indexes.len());
    } else if indexes.is_empty() {
        call.reply.null();
    }
    indexes.into_iter().for_each(|index| call.reply.count(index));
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("LINDEX", 3, "key index", "Returns the element at an index.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(lindex)),
        Command::new("LINSERT", 5, "key before-or-after pivot element", "Inserts an element next to another.",
            &[Write, DenyOom, Ordered], &[key(1, &[RW, Insert])], run!(linsert)),
        Command::new("LLEN", 2, "key", "Returns the number of elements.",
            &[ReadOnly, Fast, Ordered, ReturnsLength], &[key(1, &[RO])], run!(llen)),
        Command::new("LPOS", -3, "key element [RANK rank] [COUNT count] [MAXLEN len]",
            "Returns the indexes of matching elements.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(lpos)),
        Command::new("LPUSH", -3, "key element…", "Prepends elements and returns the new length.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Insert])], run!(push)),
        Command::new("LPUSHX", -3, "key element…", "Prepends elements if the list exists.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Insert])], run!(pushx)),
        Command::new("LRANGE", 4, "key start stop", "Returns a range of elements.",
            &[ReadOnly, Ordered], &[key(1, &[RO, Access])], run!(lrange)),
        Command::new("LREM", 4, "key count element", "Removes occurrences of an element and returns their number.",
            &[Write, Ordered], &[key(1, &[RW, Delete])], run!(lrem)),
        Command::new("LSET", 4, "key index element", "Replaces the element at an index.",
            &[Write, DenyOom, Ordered], &[key(1, &[RW, Update])], run!(lset)),
        Command::new("LTRIM", 4, "key start stop", "Removes all elements outside a range.",
            &[Write, Ordered], &[key(1, &[RW, Delete])], run!(ltrim)),
        Command::new("RPUSH", -3, "key element…", "Appends elements and returns the new length.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Insert])], run!(push)),
        Command::new("RPUSHX", -3, "key element…", "Appends elements if the list exists.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Insert])], run!(pushx)),
    ],
};
