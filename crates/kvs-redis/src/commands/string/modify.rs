//! Substrings (`APPEND`, `GETRANGE`, `SETRANGE`, `STRLEN`) and `INCRBYFLOAT`.

use kvs::DbaError;
use kvs::limits::{LimitError, VALUE_LENGTH};

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::commands::string;
use crate::commands::util::args::args;
use crate::wire::{CommandResult, ErrorReply, Request, decimal};

/// The length above which Redis refuses a string too.
const REDIS_BYTES_MAX: usize = 512 << 20;

/// Converts the error of a write that may make a string longer.
pub(super) fn too_long(error: DbaError) -> ErrorReply {
    match error {
        DbaError::Limit(LimitError { what: VALUE_LENGTH, found, .. }) => {
            let text = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
            if found > REDIS_BYTES_MAX { ErrorReply::new(text) } else { ErrorReply::limit(text) }
        }
        error => error.into(),
    }
}

/// `APPEND key value`
async fn append(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, suffix] = args(request, "append")?;
    let length = string::register(call, key).append(suffix).await.map_err(too_long)?;
    call.events().changed("append");
    call.reply.count(length);
    Ok(())
}

/// `SETRANGE key offset value`
async fn setrange(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, offset, part] = args(request, "setrange")?;
    let offset = decimal(&offset).ok_or_else(ErrorReply::integer)?;
    let offset =
        u64::try_from(offset).map_err(|_negative| ErrorReply::new("ERR offset is out of range"))?;
    let is_write = !part.is_empty();
    let length = string::register(call, key).set_range(offset, part).await.map_err(too_long)?;
    if is_write {
        call.events().changed("setrange");
    }
    call.reply.count(length);
    Ok(())
}

/// `STRLEN key`
async fn strlen(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "strlen")?;
    let value = string::value(call, key).await?.unwrap_or_default();
    call.reply.count(value.len() as u64);
    Ok(())
}

/// `GETRANGE key start end`. Both offsets are inclusive, and negative ones count from the end.
async fn getrange(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, start, end] = args(request, "getrange")?;
    let bound = |word: &[u8]| decimal(word).ok_or_else(ErrorReply::integer);
    let (start, end) = (bound(&start)?, bound(&end)?);
    let value = string::value(call, key).await?.unwrap_or_default();
    call.reply.bulk(substring(&value, start, end));
    Ok(())
}

fn substring(value: &[u8], start: i64, end: i64) -> &[u8] {
    let length = i64::try_from(value.len()).unwrap_or(i64::MAX);
    let from_front = |at: i64| if at < 0 { length.saturating_add(at) } else { at };
    let is_backwards = start < 0 && end < 0 && start > end;
    let index = |at: i64| usize::try_from(at.max(0)).unwrap_or(usize::MAX);
    let (start, end) = (index(from_front(start)), index(from_front(end)).saturating_add(1));
    let part = value.get(start..end.min(value.len()));
    part.filter(|_| !is_backwards).unwrap_or_default()
}

/// `INCRBYFLOAT key increment`
async fn incrbyfloat(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, by] = args(request, "incrbyfloat")?;
    let sum = string::register(call, key).increment_float(by).await?;
    call.events().changed("incrbyfloat");
    call.reply.bulk(sum);
    Ok(())
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "string",
    commands: &[
        Command::new("APPEND", 3, "key value", "Appends to a string.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Insert])], run!(append)),
        Command::new("GETRANGE", 4, "key start end", "Returns a substring.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(getrange)),
        Command::new("INCRBYFLOAT", 3, "key increment", "Adds a decimal number to a string.",
            &[Write, DenyOom, Fast, Ordered], &[key(1, &[RW, Access, Update])], run!(incrbyfloat)),
        Command::new("SETRANGE", 4, "key offset value", "Overwrites part of a string.",
            &[Write, DenyOom, Ordered], &[key(1, &[RW, Update])], run!(setrange)),
        Command::new("STRLEN", 2, "key", "Returns the length of a string.",
            &[ReadOnly, Fast, ReturnsLength], &[key(1, &[RO])], run!(strlen)),
        Command::new("SUBSTR", 4, "key start end", "Returns a substring. The old name of GETRANGE.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(getrange)),
    ],
};
