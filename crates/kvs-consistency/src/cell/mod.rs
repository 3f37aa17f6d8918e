//! A register as its row.
//!
//! The value is the state in the entity's header: one row, read by one get. A register that was
//! deleted, or whose time is over, leaves nothing behind, so its name is free for any type.

pub(crate) mod error;
mod expiry;

use kvs_core::entity::header;
use kvs_core::env::Clock;
use kvs_core::{Batch, DbaError, Result, Value};
use serde::{Deserialize, Serialize};

use error::RegisterError;
pub use expiry::{Expiry, ExpiryCondition, Lifetime};

/// When a register is set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// In any case.
    #[default]
    Always,
    /// If there is no value yet.
    IfAbsent,
    /// If there is a value.
    IfPresent,
}

/// How a register holds an integer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Integers {
    /// As an encoded `i64`, the way a [`Value`] is.
    Encoded,
    /// As decimal digits without leading zeros, the way Redis clients write them.
    Decimal,
}

impl Integers {
    pub(crate) fn read(self, bytes: &[u8]) -> Option<i64> {
        match self {
            Self::Encoded => i64::from_bytes(bytes).ok(),
            Self::Decimal => {
                let text = std::str::from_utf8(bytes).ok()?;
                text.parse().ok().filter(|number: &i64| number.to_string() == text)
            }
        }
    }

    pub(crate) fn write(self, number: i64) -> Result<Vec<u8>> {
        match self {
            Self::Encoded => number.to_bytes(),
            Self::Decimal => Ok(number.to_string().into_bytes()),
        }
    }
}

/// One register, in bytes, as a command finds it. What a command changes comes as the writes that do so.
pub(crate) struct Cell<'a> {
    name: &'a [u8],
    held: Option<Held<'a>>,
    clock: &'a dyn Clock,
}

/// A value, and when it ends, in milliseconds since 1970 UTC, if it does.
#[derive(Clone, Copy)]
pub(crate) struct Held<'a> {
    pub(crate) value: &'a [u8],
    pub(crate) end_ms: Option<u64>,
}

impl<'a> Cell<'a> {
    pub(crate) const TYPE: &'static str = "register";

    /// The register `name`, whose header this is.
    pub(crate) fn read(
        name: &'a [u8],
        header: Option<&'a [u8]>,
        clock: &'a dyn Clock,
    ) -> Result<Self> {
        let held = header.map(|header| {
            let (value, end_ms) = header::read_bytes(header, name, Self::TYPE)?;
            Ok::<_, DbaError>(Held { value, end_ms })
        });
        Ok(Self { name, held: held.transpose()?, clock })
    }

    /// What it holds.
    pub(crate) fn held(&self) -> Option<Held<'a>> {
        self.held
    }

    /// Sets the value; `None` if the condition isn't met.
    pub(crate) fn set(
        &self,
        value: &[u8],
        condition: Condition,
        expiry: Expiry,
    ) -> Result<Option<Batch>> {
        let is_met = match condition {
            Condition::Always => true,
            Condition::IfAbsent => self.held.is_none(),
            Condition::IfPresent => self.held.is_some(),
        };
        let end_ms = || expiry.end_ms(self.end_ms(), || self.clock.now_ms());
        is_met.then(|| self.write(Some(value), end_ms())).transpose()
    }

    /// Changes when the value ends; `None` if there is none, or the condition isn't met.
    pub(crate) fn expire(
        &self,
        expiry: Expiry,
        condition: ExpiryCondition,
    ) -> Result<Option<Batch>> {
        let Some(Held { value, end_ms }) = self.held else { return Ok(None) };
        let end_after_ms = expiry.end_ms(end_ms, || self.clock.now_ms());
        if !condition.is_met(end_ms, end_after_ms) {
            return Ok(None);
        }
        let is_same = end_after_ms == end_ms;
        Ok(Some(if is_same { Batch::new() } else { self.write(Some(value), end_after_ms)? }))
    }

    /// Removes the value; `None` if there is none.
    pub(crate) fn delete(&self) -> Result<Option<Batch>> {
        self.held.map(|_| self.write(None, None)).transpose()
    }

    /// Puts `new` in place of `expected`, to end when that would have; `None` if something else is there.
    pub(crate) fn compare_and_set(
        &self,
        expected: Option<&[u8]>,
        new: Option<&[u8]>,
    ) -> Result<Option<Batch>> {
        if self.held.map(|held| held.value) != expected {
            return Ok(None);
        }
        let is_nothing = expected.is_none() && new.is_none();
        Ok(Some(if is_nothing { Batch::new() } else { self.write(new, self.end_ms())? }))
    }

    /// Adds `by` to the integer, 0 if there is none, and gives the sum.
    pub(crate) fn increment(
        &self,
        by: i64,
        integers: Integers,
    ) -> Result<(i64, Batch), RegisterError> {
        let name = || self.name.escape_ascii().to_string();
        let value = self.held.map_or(Some(0), |held| integers.read(held.value));
        let value = value.ok_or_else(|| RegisterError::NotAnInteger { name: name() })?;
        let sum = value.checked_add(by);
        let sum = sum.ok_or_else(|| RegisterError::Overflow { name: name(), value, by })?;
        Ok((sum, self.write(Some(&integers.write(sum)?), self.end_ms())?))
    }

    fn end_ms(&self) -> Option<u64> {
        self.held.and_then(|held| held.end_ms)
    }

    /// Sets the value, which ends at `end_ms`, or removes it. What ends in the past is removed, too.
    fn write(&self, value: Option<&[u8]>, end_ms: Option<u64>) -> Result<Batch> {
        let lasts = |end_ms: &u64| *end_ms > self.clock.now_ms();
        let Some(value) = value.filter(|_| end_ms.as_ref().is_none_or(lasts)) else {
            return Ok(Batch::new().delete(header::CLUSTERING));
        };
        let mut header = header::encode_bytes(Self::TYPE, value)?;
        if let Some(end_ms) = end_ms {
            header = header::ending(&header, end_ms);
        }
        Ok(Batch::new().put(header::CLUSTERING, header))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kvs_core::env::Env;

    use super::*;

    #[test]
    fn the_format_is_held_still() {
        let clock = Env::manual(0x0102, 7).0.clock;
        let register = |header| Cell::read(b"name", header, &*clock).unwrap();
        for (expiry, stored) in [
            (Expiry::Never, &b"\x01\x08registeron"[..]),
            (
                Expiry::After(Duration::from_millis(1)),
                b"\x01\x08expiring\0\0\0\0\0\0\x01\x03\x01\x08registeron",
            ),
        ] {
            let writes = register(None).set(b"on", Condition::Always, expiry).unwrap().unwrap();
            assert_eq!(writes, Batch::new().put([], stored));
            assert_eq!(register(Some(stored)).held().unwrap().value, b"on");
        }
    }

    #[test]
    fn only_canonical_decimals_are_integers() {
        for (text, expected) in [
            ("0", Some(0)),
            ("-7", Some(-7)),
            ("9223372036854775807", Some(i64::MAX)),
            ("9223372036854775808", None),
            ("007", None),
            ("+7", None),
            ("-0", None),
            (" 7", None),
            ("7.0", None),
            ("", None),
        ] {
            assert_eq!(Integers::Decimal.read(text.as_bytes()), expected, "{text:?}");
        }
        assert_eq!(Integers::Encoded.read(&7_i64.to_bytes().unwrap()), Some(7));
        assert_eq!(Integers::Encoded.read(b"7"), None);
    }
}
