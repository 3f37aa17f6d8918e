//! The bytes of a sorted set's rows.
//!
//! ```text
//!          member row: key          member row: value       entry in the ranking
//! short    cursor │ member          score                   score │ member
//! long     cursor │ head │ digest   score │ label │ tail    score │ head │ label │ digest
//! ```
//!
//! The keys of a [long](crate::member) member hold its head and its digest.
//! The [label](super::label) orders long members whose scores and heads are equal. The *cursor* is 48 bits of a hash, so
//! that a scan can resume from a single number.

use kvs_core::Result;
use xxhash_rust::xxh3::xxh3_64;

use super::corrupt;
use super::label::Label;
use crate::member::{MemberId, split_head};

const SCORE_BYTES: usize = size_of::<u64>();
const CURSOR_BYTES: usize = 6;
const SIGN: u64 = 1 << 63;

/// Maps a score to an integer with the same order. Both zeros map to the same integer.
pub(super) fn ordered(score: f64) -> u64 {
    let bits = if score == 0.0 { 0 } else { score.to_bits() };
    if bits & SIGN == 0 { bits | SIGN } else { !bits }
}

/// Splits a score off the front of `bytes`.
fn split_score(bytes: &[u8]) -> Result<(f64, &[u8])> {
    let (score, rest) = bytes.split_first_chunk().ok_or_else(|| corrupt("a score is truncated"))?;
    let ordered = u64::from_be_bytes(*score);
    Ok((f64::from_bits(if ordered & SIGN == 0 { !ordered } else { ordered ^ SIGN }), rest))
}

/// Returns the start of the entries with this score and head.
pub(super) fn entry_prefix(score: f64, head: &[u8]) -> Vec<u8> {
    [&ordered(score).to_be_bytes()[..], head].concat()
}

/// Encodes a cursor for a row key.
pub(super) fn cursor_bytes(cursor: u64) -> [u8; CURSOR_BYTES] {
    let [_, _, cursor @ ..] = cursor.to_be_bytes();
    cursor
}

impl MemberId {
    /// Returns the cursor that precedes the id in its row's key.
    pub(super) fn cursor(&self) -> [u8; CURSOR_BYTES] {
        cursor_bytes(xxh3_64(&self.0))
    }

    /// Reads the cursor and the id at the end of a row's key.
    pub(super) fn read_row_key(key: &[u8]) -> Result<(u64, Self)> {
        let split = key.split_first_chunk::<CURSOR_BYTES>();
        let (cursor, id) = split.ok_or_else(|| corrupt("a row key is truncated"))?;
        let cursor = cursor.iter().fold(0, |cursor, byte| cursor << 8 | u64::from(*byte));
        Ok((cursor, Self(id.to_vec())))
    }

    /// Returns the key of this member's entry in the ranking.
    pub(super) fn entry_key(&self, row: &MemberRow) -> Vec<u8> {
        let (head, digest) = split_head(&self.0);
        let mut key = entry_prefix(row.score, head);
        row.label.write(&mut key);
        key.extend_from_slice(digest);
        key
    }
}

/// The value of a member's row. The label and the tail are empty unless the member is long.
pub(super) struct MemberRow {
    pub(super) score: f64,
    pub(super) label: Label,
    pub(super) tail: Vec<u8>,
}

impl MemberRow {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut value = ordered(self.score).to_be_bytes().to_vec();
        self.label.write(&mut value);
        value.extend_from_slice(&self.tail);
        value
    }

    pub(super) fn decode(mut value: Vec<u8>) -> Result<Self> {
        let (score, rest) = split_score(&value)?;
        let (label, tail) = Label::read(rest)?;
        let tail_start = value.len() - tail.len();
        value.drain(..tail_start);
        Ok(Self { score, label, tail: value })
    }
}

/// A decoded key of the ranking.
pub(super) struct Entry {
    pub(super) key: Vec<u8>,
    pub(super) score: f64,
    pub(super) label: Label,
    /// Where the digest starts in `key`, or the length of `key` for a short member.
    digest_start: usize,
}

impl Entry {
    pub(super) fn decode(key: Vec<u8>) -> Result<Self> {
        let (score, rest) = split_score(&key)?;
        let (label, digest) = Label::read(split_head(rest).1)?;
        let digest_start = key.len() - digest.len();
        Ok(Self { key, score, label, digest_start })
    }

    /// Returns the member without a copy if it is short, and otherwise the entry.
    pub(super) fn into_short_member(mut self) -> Result<Vec<u8>, Self> {
        if self.digest_start < self.key.len() {
            return Err(self);
        }
        self.key.drain(..SCORE_BYTES);
        Ok(self.key)
    }

    pub(super) fn id(&self) -> MemberId {
        let (front, digest) = self.key.split_at(self.digest_start);
        let (head, _label) = split_head(front.get(SCORE_BYTES..).unwrap_or_default());
        MemberId([head, digest].concat())
    }
}
