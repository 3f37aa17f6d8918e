//! Counting and finding bits in a range, as in Redis' `BITCOUNT` and `BITPOS`.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{bit, byte_index};

/// An inclusive range of a string. Negative offsets count from the end. The default is the whole string.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BitRange {
    /// The first offset.
    pub start: i64,
    /// The last offset. Without one, a search for a clear bit also finds the first bit after the string.
    pub end: Option<i64>,
    /// The unit of both offsets.
    pub unit: RangeUnit,
}

/// The unit of a [`BitRange`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RangeUnit {
    /// Bytes.
    #[default]
    Byte,
    /// Bits.
    Bit,
}

impl BitRange {
    /// Returns the number of set bits.
    pub(super) fn count(self, string: &[u8]) -> u64 {
        if self.start < 0 && self.end.is_some_and(|end| self.start > end) {
            return 0;
        }
        let (head, bytes, tail) = split(string, self.offsets(string));
        let edges = head.chain(tail).filter(|at| bit(string, *at)).count() as u64;
        edges + bytes.iter().map(|byte| u64::from(byte.count_ones())).sum::<u64>()
    }

    /// Returns the offset of the first bit that equals `wanted`.
    pub(super) fn position(self, string: Option<&[u8]>, wanted: bool) -> Option<u64> {
        let Some(string) = string else { return (!wanted).then_some(0) };
        let offsets = self.offsets(string);
        let (head, bytes, _) = split(string, offsets.clone());
        let other = if wanted { 0x00 } else { 0xFF };
        let skipped = bytes.iter().take_while(|byte| **byte == other).count() as u64;
        let rest = head.end + 8 * skipped..offsets.end;
        let is_padded = !wanted && self.end.is_none() && !offsets.is_empty();
        let found = head.chain(rest).find(|at| bit(string, *at) == wanted);
        found.or(is_padded.then_some(offsets.end))
    }

    /// Returns the offsets of the range's bits in `string`.
    fn offsets(self, string: &[u8]) -> Range<u64> {
        let unit_bits = if self.unit == RangeUnit::Byte { 8 } else { 1 };
        let length = string.len() as u64 * 8 / unit_bits;
        let index = |at: i64| u64::try_from(at).unwrap_or(length.saturating_add_signed(at));
        let end = self.end.map_or(length, |end| (index(end) + 1).min(length));
        index(self.start).min(end) * unit_bits..end * unit_bits
    }
}

/// Splits a range of bits into the bits before its whole bytes, those bytes, and the bits after them.
fn split(string: &[u8], Range { start, end }: Range<u64>) -> (Range<u64>, &[u8], Range<u64>) {
    let first = start.next_multiple_of(8).min(end);
    let last = (end - end % 8).max(first);
    (start..first, string.get(byte_index(first)..byte_index(last)).unwrap_or_default(), last..end)
}
