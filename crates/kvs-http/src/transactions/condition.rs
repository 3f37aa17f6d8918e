//! Evaluates the conditions of a transaction.

use std::cmp::Ordering;

use axum::http::StatusCode;
use kvs_frontend::parse::{json, json_number};
use serde_json::Value;
use serde_json::value::RawValue;

use super::read::{Found, Reader, version};
use super::steps::{CheckStep, Condition, Part, Score};
use crate::error::ErrorCode;
use crate::response::{ApiError, ApiResult};

/// An error includes the value that was found, up to this size.
const FOUND_BYTES_MAX: usize = 16 << 10;
/// The most characters of a value that a message quotes.
const QUOTED_CHARS_MAX: usize = 100;

/// Fails with 412 unless the condition holds.
pub(super) async fn check(reader: &mut Reader, step: &CheckStep) -> ApiResult<()> {
    let (key, part, condition) = (&step.key, step.part()?, step.condition()?);
    // This works for keys of any type and size.
    if let (Part::Key, Condition::Exists(is_expected)) = (part, condition) {
        match reader.type_of(key).await? {
            kind if kind.is_some() == is_expected => return Ok(()),
            Some(kind) if kind != "register" => {
                return Err(failed(key, part, condition, &format!("a {kind}")));
            }
            _ => {}
        }
    }
    let found = reader.read(key, part).await?;
    if holds(condition, part, &found) {
        return Ok(());
    }
    let description = match (&found, part) {
        (None, _) => "absent".to_owned(),
        (Some(found), Part::Member(_)) if found.get() == "true" => "present".to_owned(),
        (Some(found), _) => shorten(found.get()),
    };
    let error = failed(key, part, condition, &description);
    Err(match found.unwrap_or_else(|| RawValue::NULL.to_owned()) {
        found if found.get().len() <= FOUND_BYTES_MAX => error.with_found(found),
        _ => error,
    })
}

fn holds(condition: Condition<'_>, part: Part<'_>, found: &Found) -> bool {
    let parse = |value: &RawValue| json::read(value.get()).ok();
    match (condition, found) {
        (Condition::Exists(is_expected), _) => found.is_some() == is_expected,
        (Condition::Version(expected), _) => version(found) == expected,
        (Condition::Equals(_), None) => false,
        (Condition::Equals(expected), Some(found)) => match (parse(found), parse(expected)) {
            // Outside records, numbers are stored as strings.
            (_, Some(Value::Number(_))) if !matches!(part, Part::RecordField(..)) => {
                is_within(found.get(), part, Some(expected.get()), Some(expected.get()))
            }
            (Some(found), Some(expected)) => is_equal(&found, &expected),
            _ => false,
        },
        // A member without a score must not pass as the fastest.
        (Condition::Range(..), None) if matches!(part, Part::Member(_) | Part::Score(_)) => false,
        (Condition::Range(lowest, highest), _) => {
            is_within(found.as_deref().map_or("0", RawValue::get), part, lowest, highest)
        }
    }
}

/// Returns whether `json` is a number within the bounds. A string may spell the number, and a score stands for its first column.
fn is_within(json: &str, part: Part<'_>, lowest: Option<&str>, highest: Option<&str>) -> bool {
    let spelled = serde_json::from_str::<String>(json).ok();
    let first_column = match part {
        Part::Member(_) | Part::Score(_) => {
            serde_json::from_str::<Vec<&RawValue>>(json).ok().and_then(|it| it.into_iter().next())
        }
        _ => None,
    };
    let number = spelled.as_deref().or(first_column.map(RawValue::get)).unwrap_or(json);
    lowest.is_none_or(|it| json_number::compare(number, it).is_some_and(Ordering::is_ge))
        && highest.is_none_or(|it| json_number::compare(number, it).is_some_and(Ordering::is_le))
}

/// Compares a value with a JSON number. Returns `None` unless the value is a number, or a string that spells one.
fn compare(value: &Value, number: &str) -> Option<Ordering> {
    match value {
        Value::Number(value) => json_number::compare(&value.to_string(), number),
        Value::String(text) => json_number::compare(text, number),
        _ => None,
    }
}

/// Unlike `==`, this treats `1` and `1.0` as equal, because JavaScript can't tell them apart.
fn is_equal(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Number(number), value) | (value, Value::Number(number)) => {
            // Integers beyond 64 bits were parsed as strings.
            value.as_str().is_none_or(json::is_too_long)
                && compare(value, &number.to_string()).is_some_and(Ordering::is_eq)
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(a, b)| is_equal(a, b))
        }
        (Value::Object(one), Value::Object(other)) => {
            one.len() == other.len()
                && one.iter().all(|(name, a)| other.get(name).is_some_and(|b| is_equal(a, b)))
        }
        _ => one == other,
    }
}

fn failed(key: &str, part: Part<'_>, condition: Condition<'_>, found: &str) -> ApiError {
    let part = match part {
        Part::Key => String::new(),
        Part::Field(field) => format!("the field {:?} of ", shorten(field)),
        Part::Member(member) => format!("the member {:?} of ", shorten(member)),
        Part::Score(Score { member, column, period }) => {
            let column = column.map_or("score".to_owned(), |it| format!("column {it:?}"));
            let period = period.map_or_else(String::new, |it| format!("the period {it} of "));
            format!("the {column} of the member {:?} in {period}", shorten(member))
        }
        Part::Record(record) => format!("the record {} of ", shorten(record)),
        Part::RecordField(record, field) => {
            format!("the field {:?} in the record {} of ", shorten(field), shorten(record))
        }
        Part::Entry(entry) => format!("the entry {:?} of ", shorten(entry)),
    };
    let expected = match condition {
        Condition::Exists(true) => "exist".to_owned(),
        Condition::Exists(false) => "be absent".to_owned(),
        Condition::Equals(value) => format!("equal {}", shorten(value.get())),
        Condition::Version(_) => "be unchanged".to_owned(),
        Condition::Range(lowest, highest) => {
            let lowest = lowest.map(|it| format!("at least {}", shorten(it)));
            let highest = highest.map(|it| format!("at most {}", shorten(it)));
            format!("be {}", Vec::from_iter(lowest.into_iter().chain(highest)).join(" and "))
        }
    };
    let problem = format!("{part}{key:?} must {expected}, but is {found}; nothing was changed");
    ApiError::new(StatusCode::PRECONDITION_FAILED, problem).with_code(ErrorCode::ConditionFailed)
}

fn shorten(text: &str) -> String {
    let mut chars = text.chars();
    let start: String = chars.by_ref().take(QUOTED_CHARS_MAX).collect();
    if chars.next().is_some() { start + "…" } else { start }
}
