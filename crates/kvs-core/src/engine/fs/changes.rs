//! The changes of one write, and the journal that records them until they are applied.
//!
//! The journal's body, [checksummed](super::checksum) with the tag `KVSJ`, is a sequence of
//!
//! ```text
//! ┌──────────────────────────┬─────────────────────┬─────┐
//! │ 0x00 remove │ 0x01 put   │ key length: u64, LE │ key │
//! └──────────────────────────┴─────────────────────┴─────┘
//! ```

use std::collections::BTreeMap;

use super::checksum::{put_prefixed, seal, take_prefixed, unseal};
use crate::engine::WriteSet;

const TAG: [u8; 4] = *b"KVSJ";
const REMOVE: u8 = 0;
const PUT: u8 = 1;

/// The last write of each key: its value, or `None` for a removal.
pub(super) type Changes<'a> = BTreeMap<&'a [u8], Option<&'a [u8]>>;

/// Returns the net effect of `writes`.
pub(super) fn last_of_each(writes: &WriteSet) -> Changes<'_> {
    writes.iter().collect()
}

/// Returns each key with `true` for a put or `false` for a removal.
pub(super) fn kinds<'a>(changes: &Changes<'a>) -> impl Iterator<Item = (&'a [u8], bool)> + Clone {
    changes.iter().map(|(key, value)| (*key, value.is_some()))
}

/// Encodes a journal from keys paired with `true` for a put or `false` for a removal.
pub(super) fn encode<'a>(keys: impl Iterator<Item = (&'a [u8], bool)>) -> Vec<u8> {
    seal(TAG, |out| {
        for (key, is_put) in keys {
            out.push(if is_put { PUT } else { REMOVE });
            put_prefixed(out, key);
        }
    })
}

/// Decodes a journal, or describes its corruption.
pub(super) fn decode(bytes: &[u8]) -> Result<Vec<(&[u8], bool)>, String> {
    let mut body = unseal(TAG, bytes)?;
    let mut keys = Vec::new();
    while let [kind, rest @ ..] = body {
        let is_put = match *kind {
            PUT => true,
            REMOVE => false,
            kind => return Err(format!("unknown change type {kind:#04x}")),
        };
        body = rest;
        keys.push((take_prefixed(&mut body).ok_or("the last key is truncated")?, is_put));
    }
    Ok(keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_write_of_a_key_wins() {
        let mut writes = WriteSet::default();
        writes.stored(b"a", Some(b"1"));
        writes.stored(b"b", None);
        writes.stored(b"a", None);
        writes.stored(b"b", Some(b"2"));
        let changes: Vec<_> = last_of_each(&writes).into_iter().collect();
        assert_eq!(changes, [(&b"a"[..], None), (b"b", Some(&b"2"[..]))]);
    }

    #[test]
    fn journals_round_trip() {
        let keys = [(&b"a"[..], true), (b"", false), (b"\0\xFF", true)];
        let bytes = encode(keys.into_iter());
        assert!(bytes.starts_with(b"KVSJ\x01\x01\x01\0\0\0\0\0\0\0a\0\0"));
        assert_eq!(decode(&bytes).unwrap(), keys);
        assert_eq!(decode(&encode([].into_iter())).unwrap(), []);
        for at in 0..bytes.len() {
            assert!(decode(&bytes[..at]).is_err(), "cut at {at}");
        }
        assert!(decode(&seal(TAG, |out| out.push(7))).unwrap_err().contains("0x07"));
        assert!(decode(&seal(TAG, |out| out.push(PUT))).unwrap_err().contains("truncated"));
    }
}
