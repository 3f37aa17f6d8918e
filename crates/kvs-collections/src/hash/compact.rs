//! The compact form of a hash: all fields are in the header, in insertion order.
//!
//! ```text
//! ┌───────┬────────────────┬───────┬────────────────┬───────┐
//! │ 01 02 │ length: varint │ field │ length: varint │ value │  …
//! └───────┴────────────────┴───────┴────────────────┴───────┘
//! ```
//!
//! A command searches and edits the header in place, so it allocates nothing per field.

use std::iter;
use std::ops::Range;

use kvs_core::entity::{header, typed};
use kvs_core::{Batch, DbaError, Result, Value};

use super::layout::{self, FIELD_BYTES_MAX, Header, TYPE};

/// The maximum number of fields.
pub(super) const FIELDS_MAX: usize = 128;
/// The maximum size of the fields and values with their lengths. Every write stores and replicates all of them. This is
/// half of the longest header that a node caches, which leaves space for a TTL and shapes.
const BYTES_MAX: usize = 2 << 10;
/// The capacity that a new hash starts with.
const NEW_BYTES: usize = 256;
/// The codec tag and the schema version that the state starts with. The row form has version 1.
const VERSION: [u8; 2] = [0x01, 0x02];

/// A row's clustering key and value.
pub(super) type Row = (Vec<u8>, Vec<u8>);

/// A hash in the compact form.
pub(super) struct Compact {
    /// The whole header, with its wrappers.
    header: Vec<u8>,
    /// The offset of the first field in `header`.
    start: usize,
    len: usize,
}

impl Compact {
    /// Returns an empty hash that isn't stored yet.
    pub(super) fn new() -> Result<Self> {
        let mut header = header::encode_bytes(TYPE, &VERSION)?;
        header.reserve(NEW_BYTES);
        Ok(Self { start: header.len(), header, len: 0 })
    }

    /// Returns whether this is the header of a hash in the compact form.
    pub(super) fn matches(header: &[u8]) -> bool {
        encoded_fields(header).is_some()
    }

    /// Validates a header that [`matches`](Self::matches).
    pub(super) fn decode(header: Vec<u8>) -> Result<Self> {
        let invalid = || DbaError::decode("hash", "the fields in its header are truncated");
        let mut rest = encoded_fields(&header).ok_or_else(invalid)?;
        let (start, mut len) = (header.len() - rest.len(), 0);
        while !rest.is_empty() {
            (_, rest) = split_pair(rest).ok_or_else(invalid)?;
            len += 1;
        }
        Ok(Self { header, start, len })
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the fields with their values, in insertion order.
    pub(super) fn fields(&self) -> impl Iterator<Item = Pair<'_>> {
        self.entries().map(|(_, pair)| pair)
    }

    pub(super) fn get(&self, field: &[u8]) -> Option<&[u8]> {
        self.fields().find(|(found, _)| *found == field).map(|(_, value)| value)
    }

    /// Sets a field, which keeps its position if it exists. Returns `false`, having changed nothing, if it doesn't fit.
    pub(super) fn set(&mut self, field: &[u8], value: &[u8]) -> bool {
        let (found, end) = (self.find(field), self.header.len());
        let len = self.len + usize::from(found.is_none());
        let old = found.unwrap_or(end..end);
        let bytes = encoded_len(field) + encoded_len(value);
        if len > FIELDS_MAX
            || end - self.start - old.len() + bytes > BYTES_MAX
            || field.len() > FIELD_BYTES_MAX
        {
            return false;
        }
        self.header.drain(old.clone());
        self.header.reserve(bytes);
        push(&mut self.header, field);
        push(&mut self.header, value);
        self.header.split_at_mut(old.start).1.rotate_right(bytes);
        self.len = len;
        true
    }

    /// Removes a field and returns whether it existed.
    pub(super) fn remove(&mut self, field: &[u8]) -> bool {
        let Some(old) = self.find(field) else { return false };
        self.header.drain(old);
        self.len -= 1;
        true
    }

    /// Returns the write that stores the hash with its TTL, or deletes it if it is empty.
    pub(super) fn into_batch(self) -> Batch {
        if self.len == 0 {
            return Batch::new().delete(header::CLUSTERING);
        }
        // Data types write headers without shapes, and the type check adds the current ones.
        let header = typed::without_shapes(&self.header).unwrap_or(self.header);
        Batch::new().put(header::CLUSTERING, header)
    }

    /// Converts the hash to the row form, in the generation of `empty`. Returns the header, which keeps the TTL and the
    /// shapes, and the other rows.
    pub(super) fn to_rows(&self, mut empty: Header) -> Result<(Vec<u8>, Vec<Row>)> {
        let row = |(field, value): Pair<'_>| Ok((layout::row_key(&empty, field)?, value.to_vec()));
        let rows = self.fields().map(row).collect::<Result<_>>()?;
        let mut header = self.header.split_at(self.start - VERSION.len()).0.to_vec();
        empty.len = self.len as u64;
        empty.encode_into(&mut header)?;
        Ok((header, rows))
    }

    /// Returns the range of a field and its value in the header.
    fn find(&self, field: &[u8]) -> Option<Range<usize>> {
        self.entries().find(|(_, (found, _))| *found == field).map(|(range, _)| range)
    }

    fn entries(&self) -> impl Iterator<Item = (Range<usize>, Pair<'_>)> {
        let mut next = self.start;
        iter::from_fn(move || {
            let (pair, rest) = split_pair(self.header.get(next..)?)?;
            let range = next..self.header.len() - rest.len();
            next = range.end;
            Some((range, pair))
        })
    }
}

/// A field and its value.
pub(super) type Pair<'a> = (&'a [u8], &'a [u8]);

/// Returns the end of a header that holds the fields, or `None` for another form or type.
fn encoded_fields(header: &[u8]) -> Option<&[u8]> {
    let (state, _) = header::read_bytes(header, &[], TYPE).ok()?;
    state.strip_prefix(&VERSION)
}

/// Splits off the first field and its value.
fn split_pair(bytes: &[u8]) -> Option<(Pair<'_>, &[u8])> {
    let (field, rest) = split(bytes)?;
    let (value, rest) = split(rest)?;
    Some(((field, value), rest))
}

/// Splits off a length-prefixed string. Within [`BYTES_MAX`], a varint has at most two bytes.
fn split(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    match bytes {
        [length @ 0..0x80, rest @ ..] => rest.split_at_checked(usize::from(*length)),
        [low, high @ 0..0x80, rest @ ..] => {
            rest.split_at_checked((usize::from(*high) << 7) | usize::from(*low & 0x7F))
        }
        _ => None,
    }
}

fn encoded_len(bytes: &[u8]) -> usize {
    bytes.len() + if bytes.len() < 0x80 { 1 } else { 2 }
}

/// Appends a length-prefixed string of at most [`BYTES_MAX`].
fn push(out: &mut Vec<u8>, bytes: &[u8]) {
    let [low, ..] = bytes.len().to_le_bytes();
    match (bytes.len() >> 7).to_le_bytes() {
        [0, ..] => out.push(low),
        [high, ..] => out.extend([low | 0x80, high]),
    }
    out.extend_from_slice(bytes);
}
