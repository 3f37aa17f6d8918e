//! Integers of any width at any bit offset, as in Redis' `BITFIELD`.

use std::borrow::Cow;
use std::ops::Range;

use kvs_core::{DbaError, Result};
use serde::{Deserialize, Serialize};

use super::{bit, bit_mask, byte_index, padded};

/// The position and type of a big-endian integer in a string. Offset 0 is the most significant bit of the first byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BitField {
    offset: u64,
    bits: u8,
    is_signed: bool,
}

/// An operation on a [`BitField`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BitFieldOp {
    /// Returns the value.
    Get,
    /// Sets the value and returns the previous one.
    Set(i64, Overflow),
    /// Adds to the value and returns the sum.
    Increment(i64, Overflow),
}

/// What happens to a number that doesn't fit in its [`BitField`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Overflow {
    /// Its low bits are stored.
    #[default]
    Wrap,
    /// The field's minimum or maximum is stored.
    Saturate,
    /// The field is unchanged, and the operation returns `None`.
    Fail,
}

impl BitField {
    /// Returns the single bit at `offset`.
    pub fn bit(offset: u64) -> Self {
        Self { offset, bits: 1, is_signed: false }
    }

    /// Returns a signed integer, or `None` unless it has 1 to 64 bits.
    pub fn signed(offset: u64, bits: u8) -> Option<Self> {
        Some(Self { offset, bits, is_signed: true }).filter(Self::is_valid)
    }

    /// Returns an unsigned integer, or `None` unless it has 1 to 63 bits.
    pub fn unsigned(offset: u64, bits: u8) -> Option<Self> {
        Some(Self { offset, bits, is_signed: false }).filter(Self::is_valid)
    }

    fn is_valid(&self) -> bool {
        (1..=63 + u8::from(self.is_signed)).contains(&self.bits)
    }

    fn offsets(self) -> Range<u64> {
        self.offset..self.offset.saturating_add(self.bits.into())
    }

    fn min(self) -> i128 {
        if self.is_signed { -(1 << (self.bits - 1)) } else { 0 }
    }

    fn wrap(self, number: i128) -> i128 {
        (number - self.min()).rem_euclid(1 << self.bits) + self.min()
    }

    fn read(self, string: &[u8]) -> i128 {
        self.wrap(self.offsets().fold(0, |number, at| number << 1 | i128::from(bit(string, at))))
    }

    /// Stores `number` in a string that is long enough. Returns what was stored.
    fn write(self, string: &mut [u8], number: i128, overflow: Overflow) -> Option<i128> {
        let nearest = number.clamp(self.min(), self.min() + (1 << self.bits) - 1);
        let stored = match overflow {
            Overflow::Wrap => self.wrap(number),
            Overflow::Fail if nearest != number => return None,
            Overflow::Saturate | Overflow::Fail => nearest,
        };
        for (shift, at) in self.offsets().rev().enumerate() {
            let (byte, mask) = (string.get_mut(byte_index(at))?, bit_mask(at));
            *byte = if (stored >> shift) & 1 == 1 { *byte | mask } else { *byte & !mask };
        }
        Some(stored)
    }
}

/// The result of each operation, and the new string if it differs.
type Applied = (Vec<Option<i64>>, Option<Vec<u8>>);

/// Runs `operations` in order. As in Redis, the string grows to hold every field that is written, even one that overflows.
pub(super) fn apply(string: &[u8], operations: &[(BitField, BitFieldOp)]) -> Result<Applied> {
    if !operations.iter().all(|(field, _)| field.is_valid()) {
        return Err(DbaError::decode("bit field", "it has an invalid width"));
    }
    let written = operations.iter().filter(|(_, op)| *op != BitFieldOp::Get);
    let mut new = match written.map(|(field, _)| field.offsets().end.div_ceil(8)).max() {
        Some(length) => Cow::Owned(padded(string, length)?),
        None => Cow::Borrowed(string),
    };
    let results = operations.iter().map(|&(field, op)| {
        let old = field.read(&new);
        let result = match op {
            BitFieldOp::Get => Some(old),
            BitFieldOp::Set(number, overflow) => {
                // Redis reads the argument for an unsigned field as unsigned, so -1 saturates at the maximum.
                let number = if field.is_signed { number.into() } else { (number as u64).into() };
                field.write(new.to_mut(), number, overflow).map(|_| old)
            }
            BitFieldOp::Increment(by, overflow) => {
                field.write(new.to_mut(), old + i128::from(by), overflow)
            }
        };
        result.map(|number| number as i64)
    });
    let results = results.collect();
    Ok(match new {
        Cow::Owned(new) if new != string => (results, Some(new)),
        _ => (results, None),
    })
}
