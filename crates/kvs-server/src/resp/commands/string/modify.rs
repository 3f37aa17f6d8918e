//! Substrings (`APPEND`, `GETRANGE`, `SETRANGE`, `STRLEN`) and `INCRBYFLOAT`.
//!
//! The writes are read-modify-write loops over compare-and-set.

use kvs::limits::{LimitError, VALUE_BYTES_MAX};
use kvs::{DbaError, Raw};
use rust_decimal::Decimal;

use crate::common::limits;
use crate::resp::client::Call;
use crate::resp::commands::key_spec::KeyFlag::*;
use crate::resp::commands::key_spec::key;
use crate::resp::commands::spec::Flag::*;
use crate::resp::commands::spec::{Command, Group, run};
use crate::resp::commands::string;
use crate::resp::commands::util::args::args;
use crate::resp::commands::{CommandResult, ErrorReply, Request};
use crate::resp::request::decimal;

/// Maximum number of compare-and-set attempts.
pub(crate) const TRIES_MAX: usize = 1_000;
/// The number of decimal places that Redis prints.
const FRACTION_DIGITS_MAX: u32 = 17;
/// The error for an argument that is not a number.
pub(crate) const NOT_A_FLOAT: &str = "ERR value is not a valid float";

/// Replaces a string with the result of `change`, which gets `None` for a missing key. Returns the new value.
async fn update(
    call: &Call,
    key: Vec<u8>,
    change: impl Fn(Option<Vec<u8>>) -> Result<Vec<u8>, ErrorReply>,
) -> Result<Vec<u8>, ErrorReply> {
    let register = string::register(call, key);
    for _ in 0..TRIES_MAX {
        let before = register.get().await?;
        let after = Raw(change(before.clone().map(|Raw(bytes)| bytes))?);
        let is_set = register.compare_and_set(before.as_ref(), Some(&after)).await;
        let lengths = [before.map_or(0, |Raw(bytes)| bytes.len()), after.0.len()];
        if is_set.map_err(|error| too_long(error, lengths))? {
            return Ok(after.0);
        }
    }
    Err(too_many_conflicts())
}

/// Returns the error for an update that lost every compare-and-set race.
pub(crate) fn too_many_conflicts() -> ErrorReply {
    ErrorReply::new(format!(
        "UNAVAILABLE not applied: gave up after {TRIES_MAX} conflicts with concurrent writes to the key"
    ))
}

/// Converts an update's error, and explains a size limit in terms of the string's old and new lengths.
fn too_long(error: DbaError, [before, after]: [usize; 2]) -> ErrorReply {
    match error {
        // Compare-and-set sends both values to the key's owner in one command.
        DbaError::Limit(LimitError { what, .. }) if what.starts_with("command") => {
            ErrorReply::new(format!(
                "ERR the old and new values ({before} and {after} bytes) exceed {VALUE_BYTES_MAX} bytes in total; \
                 nothing was changed. Use SET to replace the whole string"
            ))
        }
        error => limits::for_string(after)(error).into(),
    }
}

/// `APPEND key value`
async fn append(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, suffix] = args(request, "append")?;
    let updated = update(call, key, |value| {
        let mut value = value.unwrap_or_default();
        check_length(value.len().checked_add(suffix.len()))?;
        value.extend_from_slice(&suffix);
        Ok(value)
    });
    let length = updated.await?.len();
    call.reply.count(length as u64);
    Ok(())
}

/// `SETRANGE key offset value`
async fn setrange(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, offset, part] = args(request, "setrange")?;
    let offset = decimal(&offset).ok_or_else(ErrorReply::integer)?;
    let start = usize::try_from(offset)
        .map_err(|_negative| ErrorReply::new("ERR offset is out of range"))?;
    if part.is_empty() {
        return reply_length(call, key).await;
    }
    let end = check_length(start.checked_add(part.len()))?;
    let updated = update(call, key, |value| {
        let mut value = value.unwrap_or_default();
        value.resize(value.len().max(end), 0);
        if let Some(target) = value.get_mut(start..end) {
            target.copy_from_slice(&part);
        }
        Ok(value)
    });
    let length = updated.await?.len();
    call.reply.count(length as u64);
    Ok(())
}

/// Rejects a length above the value limit before memory is allocated for it.
fn check_length(length: Option<usize>) -> Result<usize, ErrorReply> {
    length.filter(|length| *length <= VALUE_BYTES_MAX).ok_or_else(|| {
        ErrorReply::new("ERR string exceeds maximum allowed size (proto-max-bulk-len)")
    })
}

/// `STRLEN key`
async fn strlen(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "strlen")?;
    reply_length(call, key).await
}

async fn reply_length(call: &mut Call, key: Vec<u8>) -> CommandResult {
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
    let total = update(call, key, |value| {
        let value = value.map_or(Ok(Decimal::ZERO), |value| number(&value, NOT_A_FLOAT))?;
        sum(value, number(&by, NOT_A_FLOAT)?)
    });
    let total = total.await?;
    call.reply.bulk(total);
    Ok(())
}

/// Adds two numbers and formats the sum as Redis does.
pub(crate) fn sum(value: Decimal, by: Decimal) -> Result<Vec<u8>, ErrorReply> {
    let sum = value.checked_add(by).ok_or_else(too_large)?;
    Ok(sum.round_dp(FRACTION_DIGITS_MAX).normalize().to_string().into_bytes())
}

/// Parses a number in decimal or scientific notation. `invalid` is the error for anything else.
pub(crate) fn number(word: &[u8], invalid: &str) -> Result<Decimal, ErrorReply> {
    let text = std::str::from_utf8(word).unwrap_or_default();
    if text.contains('_') {
        return Err(ErrorReply::new(invalid));
    }
    let number = text.parse().or_else(|_not_plain| Decimal::from_scientific_lossy(text));
    number.or_else(|_unparsed| match text.parse().map(f64::abs) {
        // Too small to affect the printed sum.
        Ok(..1e-20) => Ok(Decimal::ZERO),
        // The digit check keeps `inf` an invalid number rather than a large one.
        Ok(1e28..) if text.contains(|letter: char| letter.is_ascii_digit()) => Err(too_large()),
        _ => Err(ErrorReply::new(invalid)),
    })
}

/// Returns the error for a number outside the decimal range. Redis uses `long double` instead, whose results vary by
/// processor.
fn too_large() -> ErrorReply {
    let max = Decimal::MAX;
    ErrorReply(format!("ERR decimal numbers must be between -{max} and {max}; nothing was changed"))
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
            &[ReadOnly, Fast], &[key(1, &[RO])], run!(strlen)),
    ],
};
