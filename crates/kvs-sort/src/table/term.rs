//! Terms: an order-preserving encoding of JSON values, used for record keys and indexed fields.
//!
//! | value | bytes |
//! |---|---|
//! | `false`, `true` | `01 00`, `01 01` |
//! | number | `02`, the nearest `f64` in [ordered encoding](kvs_core::codec::ordered), the number minus that `f64` as an `i16` |
//! | string | `03`, the escaped bytes, `00 01` |
//! | list of these | `04`, its items, `00` |
//!
//! So 64-bit integers and floats share one exact order, and 5 equals 5.0. No term is a prefix of another, so terms can
//! be concatenated.
//!
//! Queries and exact indexes also have terms for *long integers*, which don't fit in 64 bits; see [`long`].

use std::cmp::Ordering;

use kvs_core::codec::ordered;
use kvs_core::{DbaError, Result};
use serde_json::{Number, Value};

const BOOL: u8 = 0x01;
const NUMBER: u8 = 0x02;
const TEXT: u8 = 0x03;
const LIST: u8 = 0x04;
const LIST_END: u8 = 0x00;

const ESCAPE: u8 = 0x00;
const ESCAPED_ZERO: u8 = 0xFF;

/// Tag, float.
const FLOAT_BYTES: usize = 1 + 8;
/// Tag, float, difference.
const NUMBER_BYTES: usize = FLOAT_BYTES + 2;

/// 2^64. Up to here, the difference between an integer and its float fits in an `i16`.
const LARGEST: f64 = 18_446_744_073_709_551_616.0;
/// The differences that mean "below the float" and "above the float". The integer's digits follow them.
const BELOW: i16 = i16::MIN;
const ABOVE: i16 = i16::MAX;

/// How terms represent long integers.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Precision {
    /// As the nearest float, like all releases up to 0.1.2.
    Rounded,
    Exact,
}

impl Precision {
    /// Converts an exact term to this precision.
    pub(super) fn apply(self, term: &[u8]) -> Vec<u8> {
        match float_prefix(term) {
            Some(float) if self == Self::Rounded => [float, &[0x80, 0]].concat(),
            _ => term.to_vec(),
        }
    }
}

/// The reason why a value can't be encoded.
pub(super) type Problem = String;

/// Appends the term of a number, string or boolean.
pub(super) fn write(out: &mut Vec<u8>, value: &Value) -> Result<(), Problem> {
    let failed = |error: DbaError| error.to_string();
    match value {
        Value::Bool(value) => out.extend_from_slice(&[BOOL, u8::from(*value)]),
        Value::Number(number) => {
            out.push(NUMBER);
            ordered::encode_into(out, &split(number)?).map_err(failed)?;
        }
        Value::String(text) => {
            out.push(TEXT);
            ordered::encode_into(out, text).map_err(failed)?;
        }
        Value::Null => return Err("it is null".to_owned()),
        Value::Array(_) => return Err("it is a list".to_owned()),
        Value::Object(_) => return Err("it is an object".to_owned()),
    }
    Ok(())
}

/// Like [`write()`], but also accepts a list of such values.
pub(super) fn write_key(out: &mut Vec<u8>, value: &Value) -> Result<(), Problem> {
    let Value::Array(items) = value else { return write(out, value) };
    out.push(LIST);
    for item in items {
        write(out, item).map_err(|problem| format!("an item of a list: {problem}"))?;
    }
    out.push(LIST_END);
    Ok(())
}

/// Splits a number into the nearest float and the remainder.
fn split(number: &Number) -> Result<(f64, i16), Problem> {
    let integer = number.as_i64().map(i128::from).or_else(|| number.as_u64().map(i128::from));
    let Some(integer) = integer else {
        let float = number.as_f64().filter(|float| float.is_finite());
        return Ok((float.ok_or_else(|| format!("{number} is out of range"))?, 0));
    };
    // In the range of 64-bit integers, adjacent floats are at most 2,048 apart.
    let float = integer as f64;
    Ok((float, (integer - float as i128) as i16))
}

fn join(float: f64, more: i16) -> Option<Number> {
    if float.fract() == 0.0 && float.abs() <= LARGEST {
        let integer = float as i128 + i128::from(more);
        let signed = i64::try_from(integer).ok().map(Number::from);
        if let Some(number) = signed.or_else(|| u64::try_from(integer).ok().map(Number::from)) {
            return Some(number);
        }
    }
    Number::from_f64(float)
}

/// Returns the exact term of the JSON `text`, if it is a long integer within the range of floats.
///
/// Beyond 2^64, a float stands for its shortest decimal spelling, so `1e30` equals a one with 30 zeros. Any other integer is
/// marked as below or above its float, and followed by its length and digits, which are inverted if it is negative.
pub(super) fn long(text: &str) -> Option<Vec<u8>> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let is_short = text.parse::<i64>().is_ok() || text.parse::<u64>().is_ok();
    if is_short || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let float = text.parse::<f64>().ok().filter(|float| float.is_finite())?;
    let more = if float.abs() <= LARGEST {
        (text.parse::<i128>().ok()? - float as i128) as i16
    } else {
        let shortest = float.abs().to_string();
        let order = (digits.len(), digits).cmp(&(shortest.len(), shortest.as_str()));
        match if float < 0.0 { order.reverse() } else { order } {
            Ordering::Less => BELOW,
            Ordering::Equal => 0,
            Ordering::Greater => ABOVE,
        }
    };
    let mut term = vec![NUMBER];
    ordered::encode_into(&mut term, &(float, more)).ok()?;
    if matches!(more, BELOW | ABOVE) {
        let tail = (digits.len() as u16).to_be_bytes().into_iter().chain(digits.bytes());
        term.extend(tail.map(|byte| byte ^ mask(float)));
    }
    Some(term)
}

/// Returns the bits to invert in the length and digits of a long integer.
fn mask(float: f64) -> u8 {
    if float < 0.0 { 0xFF } else { 0 }
}

/// Returns the float and the difference of the number that `bytes` start with.
fn number_parts(bytes: &[u8]) -> Option<(f64, i16)> {
    ordered::from_bytes(bytes.get(..NUMBER_BYTES)?.strip_prefix(&[NUMBER])?).ok()
}

/// Returns the prefix of all terms with the same float, if `term` is a number beyond 64 bits.
pub(super) fn float_prefix(term: &[u8]) -> Option<&[u8]> {
    let (float, more) = number_parts(term)?;
    let integer = (float as i128).saturating_add(more.into());
    let is_long = matches!(more, BELOW | ABOVE)
        || i64::try_from(integer).is_err() && u64::try_from(integer).is_err();
    term.get(..FLOAT_BYTES).filter(|_| is_long)
}

/// Returns the term of the string that spells `term`, if that is a number beyond 64 bits.
pub(super) fn long_as_string(term: &[u8]) -> Option<Vec<u8>> {
    float_prefix(term)?;
    let text = match number_parts(term)? {
        (float, BELOW | ABOVE) => {
            let digits = term.get(NUMBER_BYTES + 2..)?.iter().map(|byte| byte ^ mask(float));
            (float < 0.0).then_some(b'-').into_iter().chain(digits).map(char::from).collect()
        }
        (float, more) if float.abs() <= LARGEST => (float as i128 + i128::from(more)).to_string(),
        (float, _) => float.to_string(),
    };
    let mut string = Vec::new();
    write(&mut string, &Value::String(text)).ok()?;
    Some(string)
}

/// Splits concatenated terms; `None` if they are malformed.
pub(super) fn all(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let mut terms = Vec::new();
    while !bytes.is_empty() {
        let (term, rest) = first(bytes)?;
        terms.push(term);
        bytes = rest;
    }
    Some(terms)
}

/// Splits off the first term; `None` if it is malformed.
pub(super) fn first(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = match *bytes.first()? {
        LIST => {
            let mut rest = bytes.get(1..)?;
            while *rest.first()? != LIST_END {
                rest = first_plain(rest)?.1;
            }
            bytes.len() - rest.len() + 1
        }
        _ => return first_plain(bytes),
    };
    bytes.split_at_checked(length)
}

/// Like [`first`], for a term that isn't a list.
fn first_plain(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = match *bytes.first()? {
        BOOL => 2,
        NUMBER => match number_parts(bytes)? {
            (float, BELOW | ABOVE) => {
                let length = bytes.get(NUMBER_BYTES..)?.first_chunk::<2>()?;
                let length = u16::from_be_bytes(length.map(|byte| byte ^ mask(float)));
                NUMBER_BYTES + 2 + usize::from(length)
            }
            _ => NUMBER_BYTES,
        },
        TEXT => {
            let mut at = 1;
            loop {
                at += bytes.get(at..)?.iter().position(|byte| *byte == ESCAPE)? + 2;
                if *bytes.get(at - 1)? != ESCAPED_ZERO {
                    break at;
                }
            }
        }
        _ => return None,
    };
    bytes.split_at_checked(length)
}

/// Returns whether the bytes are exactly one term.
pub(super) fn is_valid(bytes: &[u8]) -> bool {
    read(bytes).is_some()
}

/// Decodes a term.
pub(super) fn read(bytes: &[u8]) -> Option<Value> {
    let (term, []) = first(bytes)? else { return None };
    let (tag, body) = term.split_first()?;
    if *tag != LIST {
        return read_plain(term);
    }
    let (mut items, mut rest) = (Vec::new(), body);
    while *rest != [LIST_END] {
        let (item, others) = first_plain(rest)?;
        items.push(read_plain(item)?);
        rest = others;
    }
    Some(Value::Array(items))
}

fn read_plain(term: &[u8]) -> Option<Value> {
    Some(match term.split_first()? {
        (&BOOL, [0]) => Value::Bool(false),
        (&BOOL, [1]) => Value::Bool(true),
        (&NUMBER, body) => {
            let (float, more) = ordered::from_bytes(body).ok()?;
            Value::Number(join(float, more)?)
        }
        (&TEXT, body) => Value::String(ordered::from_bytes(body).ok()?),
        _ => return None,
    })
}

/// Returns a term's tag and the next tag, which bound all terms of its JSON type.
pub(super) fn kind(term: &[u8]) -> Option<(u8, u8)> {
    term.first().map(|kind| (*kind, kind.saturating_add(1)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn bytes(value: &Value) -> Vec<u8> {
        let mut bytes = Vec::new();
        write_key(&mut bytes, value).unwrap();
        bytes
    }

    fn number() -> impl Strategy<Value = Value> {
        let near = |n: i128| {
            (n - 2_000..n + 2_000)
                .prop_map(|n| u64::try_from(n).map_or(json!(n as i64), Value::from))
        };
        prop_oneof![
            any::<i64>().prop_map(Value::from),
            any::<u64>().prop_map(Value::from),
            (-9..9_i64).prop_map(Value::from),
            (-9..9_i32).prop_map(|n| json!(f64::from(n) / 2.0)),
            prop::num::f64::NORMAL.prop_map(Value::from),
            near(1 << 53),
            near(1 << 63),
        ]
    }

    /// Compares two numbers exactly, without the encoding.
    fn compare(one: &Value, other: &Value) -> Ordering {
        let exact = |value: &Value| match value.as_i64().map(i128::from) {
            Some(integer) => Ok(integer),
            None => value.as_u64().map(i128::from).ok_or_else(|| value.as_f64().unwrap()),
        };
        let against = |integer: i128, float: f64| {
            if float >= 1e30 {
                Ordering::Less
            } else if float <= -1e30 {
                Ordering::Greater
            } else {
                let whole = float.floor();
                integer.cmp(&(whole as i128)).then(match float > whole {
                    true => Ordering::Less,
                    false => Ordering::Equal,
                })
            }
        };
        match (exact(one), exact(other)) {
            (Ok(a), Ok(b)) => a.cmp(&b),
            (Err(a), Err(b)) => a.partial_cmp(&b).unwrap(),
            (Ok(a), Err(b)) => against(a, b),
            (Err(a), Ok(b)) => against(b, a).reverse(),
        }
    }

    /// Returns an integer near a power of two or ten, with up to 39 digits.
    fn wide() -> impl Strategy<Value = i128> {
        let bases = vec![1 << 63, 1 << 64, 1 << 100, 10_i128.pow(20), 10_i128.pow(38)];
        let offset = prop_oneof![-3..3_i128, -9_000..9_000_i128];
        (prop::sample::select(bases), offset, any::<bool>()).prop_map(
            |(base, offset, is_negative)| (base + offset) * if is_negative { -1 } else { 1 },
        )
    }

    proptest! {
        #[test]
        fn long_integers_sort_exactly_and_round_as_before(one in wide(), other in wide()) {
            let parsed = |n: i128| bytes(&serde_json::from_str(&n.to_string()).unwrap());
            let exact = |n: i128| long(&n.to_string()).unwrap_or_else(|| parsed(n));
            let (a, b) = (exact(one), exact(other));
            prop_assert_eq!(a.cmp(&b), one.cmp(&other));
            let both = [&a[..], &b].concat();
            prop_assert_eq!(all(&both), Some(vec![&a[..], &b[..]]));
            prop_assert_eq!(Precision::Rounded.apply(&a), parsed(one));
            let string = long(&one.to_string()).map(|_| bytes(&json!(one.to_string())));
            prop_assert_eq!(long_as_string(&a), string);
        }

        #[test]
        fn numbers_sort_and_round_trip(one in number(), other in number()) {
            let expected = compare(&one, &other);
            prop_assert_eq!(bytes(&one).cmp(&bytes(&other)), expected, "{} {}", one, other);
            prop_assert_eq!(compare(&read(&bytes(&one)).unwrap(), &one), Ordering::Equal);
        }

        #[test]
        fn strings_sort_and_round_trip(one in "[ab\0]{0,4}", other in "[ab\0]{0,4}") {
            let (a, b) = (bytes(&json!(one)), bytes(&json!(other)));
            prop_assert_eq!(a.cmp(&b), one.cmp(&other));
            prop_assert_eq!(read(&a), Some(json!(one)));
            let both = [&a[..], &b].concat();
            prop_assert_eq!(first(&both), Some((&a[..], &b[..])));
        }

        /// Keys are untrusted input.
        #[test]
        fn any_bytes_are_read_or_refused(kind in 0..6_u8, bytes in prop::collection::vec(0..6_u8, 0..30)) {
            let bytes = [&[kind][..], &bytes].concat();
            if let Some(value) = read(&bytes) {
                let mut again = Vec::new();
                write_key(&mut again, &value).unwrap();
                prop_assert_eq!(read(&again), Some(value));
            }
        }
    }

    #[test]
    fn kinds_have_an_order() {
        let sorted = [
            json!(false),
            json!(true),
            json!(-1.5),
            json!(3),
            json!(""),
            json!("a"),
            json!([]),
            json!([1]),
            json!([1, "a"]),
            json!([1, "b"]),
            json!(["a"]),
        ];
        for pair in sorted.windows(2) {
            assert!(bytes(&pair[0]) < bytes(&pair[1]), "{pair:?}");
            assert_eq!(read(&bytes(&pair[0])).as_ref(), Some(&pair[0]));
        }
        assert_eq!(bytes(&json!(5)), bytes(&json!(5.0)));
        for wrong in [json!(null), json!([[1]]), json!({ "a": 1 }), json!([null])] {
            assert!(write_key(&mut Vec::new(), &wrong).is_err(), "{wrong}");
        }
    }
}
