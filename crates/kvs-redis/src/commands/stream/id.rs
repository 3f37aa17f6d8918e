//! The arguments that are stream ids.

use kvs::collections::stream::{NewId, StreamId};

use crate::wire::ErrorReply;

fn invalid() -> ErrorReply {
    ErrorReply::new("ERR Invalid stream ID specified as stream command argument")
}

fn part(word: &[u8]) -> Result<u64, ErrorReply> {
    let text = str::from_utf8(word.trim_ascii_start()).ok();
    text.and_then(|text| text.parse().ok()).ok_or_else(invalid)
}

/// Splits an id into its milliseconds and the text of its sequence number.
fn split(word: &[u8]) -> Result<(u64, Option<&[u8]>), ErrorReply> {
    let mut parts = word.splitn(2, |byte| *byte == b'-');
    Ok((part(parts.next().unwrap_or_default())?, parts.next()))
}

fn with_default(word: &[u8], default_seq: u64) -> Result<StreamId, ErrorReply> {
    let (ms, seq) = split(word)?;
    Ok(StreamId::new(ms, seq.map_or(Ok(default_seq), part)?))
}

/// Parses `ms-seq` or `ms`.
pub(super) fn exact(word: &[u8]) -> Result<StreamId, ErrorReply> {
    with_default(word, 0)
}

/// Parses each word with [`exact`].
pub(super) fn all(words: &[Vec<u8>]) -> Result<Vec<StreamId>, ErrorReply> {
    words.iter().map(|word| exact(word)).collect()
}

/// Also parses `-` and `+`.
pub(super) fn bound(word: &[u8], default_seq: u64) -> Result<StreamId, ErrorReply> {
    match word {
        b"-" => Ok(StreamId::MIN),
        b"+" => Ok(StreamId::MAX),
        word => with_default(word, default_seq),
    }
}

/// Parses the start of a range, which `(` makes exclusive.
pub(super) fn start(word: &[u8]) -> Result<StreamId, ErrorReply> {
    let Some(excluded) = word.strip_prefix(b"(") else { return bound(word, 0) };
    exact(excluded)?.next().ok_or_else(|| ErrorReply::new("ERR invalid start ID for the interval"))
}

/// Parses the end of a range, which `(` makes exclusive.
pub(super) fn end(word: &[u8]) -> Result<StreamId, ErrorReply> {
    let Some(excluded) = word.strip_prefix(b"(") else { return bound(word, u64::MAX) };
    let end = with_default(excluded, u64::MAX)?.previous();
    end.ok_or_else(|| ErrorReply::new("ERR invalid end ID for the interval"))
}

/// Parses the id of `XADD`.
pub(super) fn new(word: &[u8]) -> Result<NewId, ErrorReply> {
    if word == b"*" {
        return Ok(NewId::Auto);
    }
    match split(word)? {
        (ms, Some(b"*")) => Ok(NewId::AtMs(ms)),
        _ => exact(word).map(NewId::Exact),
    }
}
