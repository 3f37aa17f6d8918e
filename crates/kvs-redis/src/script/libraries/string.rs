//! The functions of `string` that take a pattern, over our own [matcher](super::pattern).

use std::ops::Range;

use mlua::{Error, Lua, LuaString, MultiValue, Result, Table, Value};

use super::function::{Arguments, Output, define, type_name};
use super::pattern::{Capture, Matcher};
use crate::script::stop;

pub(super) fn replace(lua: &Lua, string: &Table) -> Result<()> {
    define(lua, string, "find", |arguments| search(arguments, true))?;
    define(lua, string, "match", |arguments| search(arguments, false))?;
    define(lua, string, "gmatch", next_match)?;
    define(lua, string, "gsub", gsub)
}

/// In Lua 5.1, a zero byte ends a pattern.
fn until_zero(pattern: &[u8]) -> &[u8] {
    pattern.split(|byte| *byte == 0).next().unwrap_or_default()
}

/// Returns the pattern without its anchor, and the last offset at which a search from `from` tries it.
fn unanchored<'a>(pattern: &'a [u8], from: usize, text: &[u8]) -> (&'a [u8], usize) {
    pattern.strip_prefix(b"^").map_or((pattern, text.len()), |rest| (rest, from))
}

/// `string.find(text, pattern [, init [, plain]])` and `string.match(text, pattern [, init])`
fn search(arguments: &Arguments<'_>, is_find: bool) -> Result<MultiValue> {
    let (text, whole_pattern) = (arguments.string(1)?.as_bytes(), arguments.string(2)?.as_bytes());
    let (pattern, length) = (until_zero(&whole_pattern), text.len() as i64);
    let init = arguments.integer_or(3, 1)?;
    let from = (if init < 0 { length + init } else { init - 1 }).clamp(0, length) as usize;
    let is_plain = arguments.get(4).is_some_and(|plain| plain.as_boolean() != Some(false))
        || !pattern.iter().any(|byte| b"^$*+?.([%-".contains(byte));

    let mut matcher = Matcher::new(arguments.lua, &text);
    let found = if is_find && is_plain {
        matcher.find_plain(&whole_pattern, from)?
    } else {
        let (pattern, last) = unanchored(pattern, from, &text);
        matcher.find(pattern, from..=last)?
    };
    let Some(found) = found else { return Ok(MultiValue::from_vec(vec![Value::Nil])) };
    let mut results = captures(arguments, &matcher, (!is_find).then_some(&found))?;
    if is_find {
        results.push_front(number(found.end));
        results.push_front(number(found.start + 1));
    }
    Ok(results)
}

/// One step of `string.gmatch`, which `sandbox.lua` completes: takes the text, the pattern and an offset, and returns the
/// next offset and the captures.
fn next_match(arguments: &Arguments<'_>) -> Result<MultiValue> {
    let (text, pattern) = (arguments.string(1)?.as_bytes(), arguments.string(2)?.as_bytes());
    let mut matcher = Matcher::new(arguments.lua, &text);
    let starts = arguments.number(3)? as usize..=text.len();
    let Some(found) = matcher.find(until_zero(&pattern), starts)? else {
        return Ok(MultiValue::new());
    };
    let mut results = captures(arguments, &matcher, Some(&found))?;
    results.push_front(number(found.end + usize::from(found.is_empty())));
    Ok(results)
}

/// `string.gsub(text, pattern, replacement [, limit])`
fn gsub(arguments: &Arguments<'_>) -> Result<(LuaString, i64)> {
    let (text, pattern) = (arguments.string(1)?.as_bytes(), arguments.string(2)?.as_bytes());
    let limit = arguments.integer_or(4, i64::MAX)?;
    let replacement = match arguments.get(3) {
        Some(value @ (Value::Function(_) | Value::Table(_))) => value.clone(),
        _ => match arguments.string(3) {
            Ok(template) => Value::String(template),
            Err(_) => return Err(arguments.invalid(3, "string/function/table expected")),
        },
    };
    let (pattern, last) = unanchored(until_zero(&pattern), 0, &text);
    let (mut matcher, mut output) =
        (Matcher::new(arguments.lua, &text), Output::new(arguments.lua));
    let (mut copied, mut from, mut count) = (0, 0, 0);
    while count < limit
        && let Some(found) = matcher.find(pattern, from..=last)?
    {
        output.push(slice(&text, copied..found.start))?;
        substitute(arguments, &mut matcher, &found, &replacement, &mut output)?;
        (copied, from, count) = (found.end, found.end + usize::from(found.is_empty()), count + 1);
    }
    output.push(slice(&text, copied..text.len()))?;
    Ok((arguments.lua.create_string(&output.bytes)?, count))
}

/// Appends the replacement of the match `found`.
fn substitute(
    arguments: &Arguments<'_>,
    matcher: &mut Matcher<'_>,
    found: &Range<usize>,
    replacement: &Value,
    output: &mut Output,
) -> Result<()> {
    let value: Value = match replacement {
        Value::Function(function) => function.call(captures(arguments, matcher, Some(found))?)?,
        Value::Table(table) => table.get(captures(arguments, matcher, Some(found))?.pop_front())?,
        Value::String(template) => return expand(&template.as_bytes(), matcher, found, output),
        _ => Value::Nil,
    };
    // A callback may be a slow C function.
    stop::check(arguments.lua)?;
    if matches!(value, Value::Nil | Value::Boolean(false)) {
        return output.push(slice(matcher.text, found.clone()));
    }
    let kind = type_name(&value);
    match arguments.lua.coerce_string(value)? {
        Some(text) => output.push(&*text.as_bytes()),
        None => Err(Error::runtime(format!("invalid replacement value (a {kind})"))),
    }
}

/// Appends `template`, with `%0` to `%9` replaced by captures.
fn expand(
    template: &[u8],
    matcher: &mut Matcher<'_>,
    found: &Range<usize>,
    output: &mut Output,
) -> Result<()> {
    matcher.spend(template.len())?;
    let mut bytes = template.iter().copied();
    while let Some(byte) = bytes.next() {
        let capture = match (byte == b'%').then(|| bytes.next().unwrap_or(0)) {
            Some(b'0') => Capture::Text(found.clone()),
            Some(b'1') if matcher.captures.is_empty() => Capture::Text(found.clone()),
            Some(digit @ b'1'..=b'9') => {
                let capture = matcher.captures.get(usize::from(digit - b'1')).cloned();
                capture.ok_or_else(|| Error::runtime("invalid capture index"))?
            }
            escaped => {
                output.push([escaped.unwrap_or(byte)])?;
                continue;
            }
        };
        match capture {
            Capture::Text(range) => output.push(slice(matcher.text, range))?,
            Capture::Position(offset) => output.push((offset + 1).to_string())?,
            Capture::Open(_) => return Err(unfinished()),
        }
    }
    Ok(())
}

/// Returns the captures of the last match, or the `whole` match if the pattern has none.
fn captures(
    arguments: &Arguments<'_>,
    matcher: &Matcher<'_>,
    whole: Option<&Range<usize>>,
) -> Result<MultiValue> {
    let whole = whole.filter(|_| matcher.captures.is_empty()).cloned().map(Capture::Text);
    let values = matcher.captures.iter().cloned().chain(whole).map(|capture| match capture {
        Capture::Text(range) => {
            arguments.lua.create_string(slice(matcher.text, range)).map(Value::String)
        }
        Capture::Position(offset) => Ok(number(offset + 1)),
        Capture::Open(_) => Err(unfinished()),
    });
    values.collect()
}

fn slice(text: &[u8], range: Range<usize>) -> &[u8] {
    text.get(range).unwrap_or_default()
}

fn number(offset: usize) -> Value {
    Value::Number(offset as f64)
}

fn unfinished() -> Error {
    Error::runtime("unfinished capture")
}
