//! Parts of strings: `APPEND`, `GETRANGE`, `SETRANGE`, `STRLEN`; and `INCRBYFLOAT`.
//!
//! What depends on the value before is read, changed here, and put in place of it if that is still there.

use kvs::limits::{LimitError, VALUE_BYTES_MAX};
use kvs::{DbaError, Raw};
use rust_decimal::Decimal;

use crate::common::limits;
use crate::resp::client::Call;
use crate::resp::commands::string;
use crate::resp::commands::util::args::args;
use crate::resp::commands::{CommandResult, ErrorReply, Request};
use crate::resp::request::decimal;

/// How often a change is begun anew because others were faster.
pub(crate) const TRIES_MAX: usize = 1_000;
/// How many digits behind the point Redis shows.
const FRACTION_DIGITS_MAX: u32 = 17;
/// The error for a word that is no number.
pub(crate) const NO_NUMBER: &str = "ERR value is not a valid float";

/// Changes a string, if there is one, or makes it, and gives it as it is then.
async fn change(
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
    Err(overtaken())
}

/// The error for a change that others were faster than each time.
pub(crate) fn overtaken() -> ErrorReply {
    ErrorReply::new(format!(
        "UNAVAILABLE not applied: others have changed the key {TRIES_MAX} times meanwhile"
    ))
}

/// The error of a change of a string that has these lengths before and after it.
fn too_long(error: DbaError, [before, after]: [usize; 2]) -> ErrorReply {
    match error {
        // Both go to the owner of the key in one command.
        DbaError::Limit(LimitError { what, .. }) if what.starts_with("command") => {
            ErrorReply::new(format!(
                "ERR the string has {before} bytes, and would have {after}: a change of a part may have \
                 {VALUE_BYTES_MAX} bytes before and after it together; SET the whole. Nothing was done"
            ))
        }
        error => limits::of_text(after)(error).into(),
    }
}

/// `APPEND key value`
pub(crate) async fn append(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, more] = args(request, "append")?;
    let whole = change(call, key, |value| {
        let mut value = value.unwrap_or_default();
        check_length(value.len().checked_add(more.len()))?;
        value.extend_from_slice(&more);
        Ok(value)
    });
    let length = whole.await?.len();
    call.reply.count(length as u64);
    Ok(())
}

/// `SETRANGE key offset value`
pub(crate) async fn setrange(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, offset, part] = args(request, "setrange")?;
    let offset = decimal(&offset).ok_or_else(ErrorReply::integer)?;
    let start = usize::try_from(offset)
        .map_err(|_negative| ErrorReply::new("ERR offset is out of range"))?;
    if part.is_empty() {
        return reply_length(call, key).await;
    }
    let end = check_length(start.checked_add(part.len()))?;
    let whole = change(call, key, |value| {
        let mut value = value.unwrap_or_default();
        value.resize(value.len().max(end), 0);
        if let Some(place) = value.get_mut(start..end) {
            place.copy_from_slice(&part);
        }
        Ok(value)
    });
    let length = whole.await?.len();
    call.reply.count(length as u64);
    Ok(())
}

/// Refuses a length that no string has, before memory is taken for it.
fn check_length(length: Option<usize>) -> Result<usize, ErrorReply> {
    length.filter(|length| *length <= VALUE_BYTES_MAX).ok_or_else(|| {
        ErrorReply::new("ERR string exceeds maximum allowed size (proto-max-bulk-len)")
    })
}

/// `STRLEN key`
pub(crate) async fn strlen(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "strlen")?;
    reply_length(call, key).await
}

async fn reply_length(call: &mut Call, key: Vec<u8>) -> CommandResult {
    let value = string::value(call, key).await?.unwrap_or_default();
    call.reply.count(value.len() as u64);
    Ok(())
}

/// `GETRANGE key start end`, both within the part; negative ones count from the end.
pub(crate) async fn getrange(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, start, end] = args(request, "getrange")?;
    let bound = |word: &[u8]| decimal(word).ok_or_else(ErrorReply::integer);
    let (start, end) = (bound(&start)?, bound(&end)?);
    let value = string::value(call, key).await?.unwrap_or_default();
    call.reply.bulk(part(&value, start, end));
    Ok(())
}

fn part(value: &[u8], start: i64, end: i64) -> &[u8] {
    let length = i64::try_from(value.len()).unwrap_or(i64::MAX);
    let from_front = |at: i64| if at < 0 { length.saturating_add(at) } else { at };
    let is_backwards = start < 0 && end < 0 && start > end;
    let place = |at: i64| usize::try_from(at.max(0)).unwrap_or(usize::MAX);
    let (start, end) = (place(from_front(start)), place(from_front(end)).saturating_add(1));
    let part = value.get(start..end.min(value.len()));
    part.filter(|_| !is_backwards).unwrap_or_default()
}

/// `INCRBYFLOAT key increment`
pub(crate) async fn incrbyfloat(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, by] = args(request, "incrbyfloat")?;
    let total = change(call, key, |value| {
        let value = value.map_or(Ok(Decimal::ZERO), |value| number(&value, NO_NUMBER))?;
        sum(value, number(&by, NO_NUMBER)?)
    });
    let total = total.await?;
    call.reply.bulk(total);
    Ok(())
}

/// The sum of two numbers, as Redis shows it.
pub(crate) fn sum(value: Decimal, by: Decimal) -> Result<Vec<u8>, ErrorReply> {
    let sum = value.checked_add(by).ok_or_else(too_large)?;
    Ok(sum.round_dp(FRACTION_DIGITS_MAX).normalize().to_string().into_bytes())
}

/// A number with or without a point or an exponent. `other` is the error for a word that is none.
pub(crate) fn number(word: &[u8], other: &str) -> Result<Decimal, ErrorReply> {
    let text = std::str::from_utf8(word).unwrap_or_default();
    if text.contains('_') {
        return Err(ErrorReply::new(other));
    }
    let number = text.parse().or_else(|_no_plain_one| Decimal::from_scientific_lossy(text));
    number.or_else(|_no_room| match text.parse().map(f64::abs) {
        // Those that are too small for it change nothing.
        Ok(..1e-20) => Ok(Decimal::ZERO),
        // Neither is `inf`.
        Ok(1e28..) if text.contains(|letter: char| letter.is_ascii_digit()) => Err(too_large()),
        _ => Err(ErrorReply::new(other)),
    })
}

/// The error for a number that decimal arithmetic has no room for. In the binary one of Redis it would come out otherwise
/// on each kind of processor.
fn too_large() -> ErrorReply {
    let most = Decimal::MAX;
    ErrorReply(format!("ERR decimal numbers are between -{most} and {most}. Nothing was done"))
}
