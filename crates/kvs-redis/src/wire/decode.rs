//! Reads replies that a server has encoded.

use std::str::FromStr;

use super::request::decimal;

/// Returns whether an encoded reply is an error.
pub(crate) fn is_error(reply: &[u8]) -> bool {
    reply.starts_with(b"-")
}

/// Returns whether an encoded reply stands for something that doesn't exist: a null, an empty aggregate, or what `TYPE` and
/// `TTL` say of a missing key.
pub(crate) fn is_absent(reply: &[u8]) -> bool {
    matches!(
        reply.strip_suffix(b"\r\n"),
        Some(b"$-1" | b"*-1" | b"_" | b"*0" | b"%0" | b"~0" | b"+none" | b":-2")
    )
}

/// Returns the element of an encoded array that has only one. Any other reply is returned unchanged.
pub(crate) fn only_element(mut reply: Vec<u8>) -> Vec<u8> {
    const HEADER: &[u8] = b"*1\r\n";
    if reply.starts_with(HEADER) {
        reply.drain(..HEADER.len());
    }
    reply
}

/// One element of a reply. The elements of an aggregate follow it.
pub(crate) enum Item<'a> {
    Status(&'a [u8]),
    Error(&'a [u8]),
    Integer(i64),
    Double(f64),
    Bulk(&'a [u8]),
    Verbatim {
        format: &'a [u8],
        text: &'a [u8],
    },
    /// A null string or array of RESP2.
    Missing,
    /// The null of RESP3.
    Null,
    Array(usize),
    Map(usize),
    Set(usize),
}

/// Iterates over the elements of a reply that this server has encoded.
pub(crate) struct Decoder<'a>(pub(crate) &'a [u8]);

impl<'a> Decoder<'a> {
    /// Takes `length` bytes and the line break after them.
    fn take_line(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest.get(2..)?;
        Some(taken)
    }
}

impl<'a> Iterator for Decoder<'a> {
    type Item = Item<'a>;

    fn next(&mut self) -> Option<Item<'a>> {
        let length = self.0.iter().position(|byte| *byte == b'\r')?;
        let (kind, line) = self.take_line(length)?.split_first()?;
        Some(match kind {
            b'+' => Item::Status(line),
            b'-' => Item::Error(line),
            b':' => Item::Integer(parse(line)?),
            b',' => Item::Double(parse(line)?),
            b'$' | b'*' if line == b"-1" => Item::Missing,
            b'$' => Item::Bulk(self.take_line(parse(line)?)?),
            b'=' => {
                let body = self.take_line(parse(line)?)?;
                Item::Verbatim { format: body.get(..3)?, text: body.get(4..)? }
            }
            b'_' => Item::Null,
            b'*' => Item::Array(parse(line)?),
            b'%' => Item::Map(parse(line)?),
            b'~' => Item::Set(parse(line)?),
            _ => return None,
        })
    }
}

fn parse<T: FromStr>(digits: &[u8]) -> Option<T> {
    str::from_utf8(digits).ok()?.parse().ok()
}

/// Iterates over the encoded elements of an encoded array. Any other reply has none.
pub(crate) fn elements(reply: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = match split_line(reply) {
        Some(([b'*', ..], rest)) => rest,
        _ => &[][..],
    };
    std::iter::from_fn(move || {
        let length = rest.len() - skip_value(rest)?.len();
        rest.split_off(..length)
    })
}

/// Returns what follows the first value in `bytes`.
fn skip_value(mut bytes: &[u8]) -> Option<&[u8]> {
    let mut values_left = 1_usize;
    while values_left > 0 {
        let (line, rest) = split_line(bytes)?;
        let (kind, number) = line.split_first()?;
        (bytes, values_left) = (rest, values_left - 1);
        match (kind, decimal(number).and_then(|it| usize::try_from(it).ok())) {
            (b'$' | b'=', Some(length)) => bytes = bytes.get(length..)?.get(2..)?,
            (b'*' | b'~' | b'>', Some(length)) => values_left = values_left.checked_add(length)?,
            (b'%', Some(length)) => {
                values_left = values_left.checked_add(length.checked_mul(2)?)?
            }
            _ => {}
        }
    }
    Some(bytes)
}

/// Splits off the first line, without its line break.
pub(crate) fn split_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (line, rest) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\r')?);
    Some((line, rest.get(2..)?))
}

/// Iterates over the bulk strings and doubles of an encoded reply, at any depth.
pub(crate) fn values(mut reply: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        loop {
            let (line, rest) = split_line(reply)?;
            reply = rest;
            match line.split_first()? {
                (b',', double) => return Some(double),
                (b'$', length) => {
                    // Null has the length -1.
                    let Ok(length) = usize::try_from(decimal(length)?) else { continue };
                    reply = rest.get(length + 2..)?;
                    return rest.get(..length);
                }
                _ => {}
            }
        }
    })
}
