//! The stored format of dirty keys.

use std::ops::Bound;

use kvs_core::format::stored_key;
use kvs_core::{DbaError, Key, Range, Result, RowKind, prefix_end};

use crate::hash::Bucket;

const WHAT: &str = "dirty key";
const VERSION: u8 = 1;

/// The start of all rows: the kind of hints, and an id that no node has. A new kind would be a new column family, which older
/// releases can't open.
const PREFIX: [u8; 17] = {
    let mut prefix = [u8::MAX; 17];
    let [kind, ..] = &mut prefix;
    *kind = RowKind::Hint as u8;
    prefix
};

pub(super) fn key(bucket: Bucket, number: u64) -> Vec<u8> {
    [PREFIX.as_slice(), &bucket.0.to_be_bytes(), &number.to_be_bytes()].concat()
}

/// The inverse of [`key`].
pub(super) fn position(stored: &[u8]) -> Option<(Bucket, u64)> {
    let (bucket, number) = stored.strip_prefix(PREFIX.as_slice())?.split_first_chunk()?;
    Some((Bucket(u32::from_be_bytes(*bucket)), u64::from_be_bytes(number.try_into().ok()?)))
}

pub(super) fn value(key: &Key) -> Vec<u8> {
    let mut value = vec![VERSION];
    stored_key::encode_into(&mut value, RowKind::Plain, key.partition(), key.clustering());
    value
}

/// The inverse of [`value`].
pub(super) fn read_value(value: &[u8]) -> Result<Key> {
    let [VERSION, stored @ ..] = value else {
        return Err(DbaError::decode(WHAT, "unknown format"));
    };
    Ok(stored_key::decode(stored)?.1)
}

/// Returns the range of all rows.
pub(super) fn everything() -> Range {
    with_prefix(PREFIX.to_vec())
}

/// Returns the range of a bucket's rows.
pub(super) fn bucket_range(bucket: Bucket) -> Range {
    with_prefix([PREFIX.as_slice(), &bucket.0.to_be_bytes()].concat())
}

/// Returns the range of a bucket's rows with these numbers.
pub(super) fn range(bucket: Bucket, numbers: &std::ops::Range<u64>) -> Range {
    (Bound::Included(key(bucket, numbers.start)), Bound::Excluded(key(bucket, numbers.end)))
}

fn with_prefix(prefix: Vec<u8>) -> Range {
    let end = prefix_end(&prefix).map_or(Bound::Unbounded, Bound::Excluded);
    (Bound::Included(prefix), end)
}

/// Returns the key of the last chain whose dirty keys were given up.
pub(super) fn given_up_key() -> Vec<u8> {
    [&[RowKind::Meta as u8], b"replica/given-up".as_slice()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable() {
        let stored = [&[8][..], &[0xFF; 16], &[0, 0, 0, 7], &[0, 0, 0, 0, 0, 0, 1, 2]].concat();
        assert_eq!(key(Bucket(7), 258), stored);
        assert_eq!(position(&stored), Some((Bucket(7), 258)));
        assert_eq!(position(&stored[..stored.len() - 1]), None);

        let (record, bytes) = (Key::new("p", "c"), [1, 1, b'p', 0, 1, b'c']);
        assert_eq!(value(&record), bytes);
        assert_eq!(read_value(&bytes).unwrap(), record);
        assert!(read_value(&[2, 1, b'p', 0, 1]).is_err());
        assert_eq!(everything().1, Bound::Excluded(vec![9]));
    }
}
