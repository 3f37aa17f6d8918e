//! Registers: single values with linearizable reads, conditional writes and a TTL.
//!
//! The value is stored in the entity's header, so a read is one point lookup. A deleted or expired register leaves no
//! rows behind, and its name is free for any type.

mod command;

use std::cell::OnceCell;

use kvs_core::entity::expiry::{Expiry, ExpiryCondition};
use kvs_core::entity::header;
use kvs_core::env::Clock;
use kvs_core::{Batch, DbaError, Result};
use serde::{Deserialize, Serialize};

use crate::error::RegisterError;
use crate::integers::Integers;
pub use command::{RegisterChange, RegisterCommand};

/// The condition for setting a register.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// No condition.
    #[default]
    Always,
    /// Only if there is no value, like `NX`.
    IfAbsent,
    /// Only if there is a value, like `XX`.
    IfPresent,
}

/// A register decoded from its header. Methods that change it return the writes instead of applying them.
struct Register<'a> {
    name: &'a [u8],
    stored: Option<Stored<'a>>,
    clock: &'a dyn Clock,
    /// The time of the command. With two readings, a short TTL could pass before the value is stored.
    now_ms: OnceCell<u64>,
}

/// A stored value and its expiry time in Unix milliseconds.
#[derive(Clone, Copy)]
struct Stored<'a> {
    value: &'a [u8],
    end_ms: Option<u64>,
}

impl<'a> Register<'a> {
    const TYPE: &'static str = "register";

    /// Decodes the header of the register `name`.
    fn read(name: &'a [u8], header: Option<&'a [u8]>, clock: &'a dyn Clock) -> Result<Self> {
        let stored = header.map(|header| {
            let (value, end_ms) = header::read_bytes(header, name, Self::TYPE)?;
            Ok::<_, DbaError>(Stored { value, end_ms })
        });
        Ok(Self { name, stored: stored.transpose()?, clock, now_ms: OnceCell::new() })
    }

    fn stored(&self) -> Option<Stored<'a>> {
        self.stored
    }

    /// Sets the value. Returns `None` if the condition isn't met.
    fn set(&self, value: &[u8], condition: Condition, expiry: Expiry) -> Result<Option<Batch>> {
        let is_met = match condition {
            Condition::Always => true,
            Condition::IfAbsent => self.stored.is_none(),
            Condition::IfPresent => self.stored.is_some(),
        };
        let end_ms = || expiry.end_ms(self.end_ms(), || self.now_ms());
        is_met.then(|| self.write(Some(value), end_ms())).transpose()
    }

    /// Changes the expiry time. Returns `None` if there is no value or the condition isn't met.
    fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<Option<Batch>> {
        let Some(Stored { value, end_ms }) = self.stored else { return Ok(None) };
        let end_after_ms = expiry.end_ms(end_ms, || self.now_ms());
        if !condition.is_met(end_ms, end_after_ms) {
            return Ok(None);
        }
        let is_same = end_after_ms == end_ms;
        Ok(Some(if is_same {
            Batch::new()
        } else {
            self.write(Some(value), end_after_ms)?.making_room()
        }))
    }

    /// Removes the value. Returns `None` if there is none.
    fn delete(&self) -> Result<Option<Batch>> {
        self.stored.map(|_| self.write(None, None)).transpose()
    }

    /// Replaces `expected` with `new` and keeps the TTL. Returns `None` if the current value differs.
    fn compare_and_set(
        &self,
        expected: Option<&[u8]>,
        new: Option<&[u8]>,
    ) -> Result<Option<Batch>> {
        if self.stored.map(|stored| stored.value) != expected {
            return Ok(None);
        }
        let is_nothing = expected.is_none() && new.is_none();
        Ok(Some(if is_nothing { Batch::new() } else { self.write(new, self.end_ms())? }))
    }

    /// Adds `by` to the integer, which counts as 0 if missing, and returns the sum.
    fn increment(&self, by: i64, integers: Integers) -> Result<(i64, Batch), RegisterError> {
        let name = || self.name.escape_ascii().to_string();
        let value = self.stored.map_or(Some(0), |stored| integers.read(stored.value));
        let value = value.ok_or_else(|| RegisterError::NotAnInteger { name: name() })?;
        let sum = value.checked_add(by);
        let sum = sum.ok_or_else(|| RegisterError::Overflow { name: name(), value, by })?;
        Ok((sum, self.write(Some(&integers.write(sum)?), self.end_ms())?))
    }

    fn now_ms(&self) -> u64 {
        *self.now_ms.get_or_init(|| self.clock.now_ms())
    }

    fn end_ms(&self) -> Option<u64> {
        self.stored.and_then(|stored| stored.end_ms)
    }

    /// Sets or removes the value. An expiry time in the past also removes it.
    fn write(&self, value: Option<&[u8]>, end_ms: Option<u64>) -> Result<Batch> {
        let lasts = |end_ms: &u64| *end_ms > self.now_ms();
        let Some(value) = value.filter(|_| end_ms.as_ref().is_none_or(lasts)) else {
            return Ok(Batch::new().delete(header::CLUSTERING));
        };
        let header = header::with_expiry(header::encode_bytes(Self::TYPE, value)?, end_ms);
        Ok(Batch::new().put(header::CLUSTERING, header))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use kvs_core::env::Env;

    use super::*;

    /// A clock that advances by a millisecond whenever it is read.
    #[derive(Debug, Default)]
    struct Ticking(AtomicU64);

    impl Clock for Ticking {
        fn now_ms(&self) -> u64 {
            self.0.fetch_add(1, Ordering::Relaxed)
        }

        fn monotonic(&self) -> Duration {
            Duration::ZERO
        }
    }

    /// Otherwise the key would never be reported as expired.
    #[test]
    fn a_value_is_stored_even_if_its_ttl_passes_during_the_command() {
        let (clock, soon) = (Ticking::default(), Expiry::After(Duration::from_millis(1)));
        let register = |header| Register::read(b"name", header, &clock).unwrap();
        for writes in [
            register(None).set(b"on", Condition::Always, soon),
            register(Some(b"\x01\x08registeron")).expire(soon, ExpiryCondition::Always),
        ] {
            let writes = writes.unwrap().unwrap();
            assert!(writes.ops()[0].value().is_some(), "{writes:?}");
        }
    }

    #[test]
    fn stored_format_is_stable() {
        let clock = Env::manual(0x0102, 7).0.clock;
        let register = |header| Register::read(b"name", header, &*clock).unwrap();
        for (expiry, stored) in [
            (Expiry::Never, &b"\x01\x08registeron"[..]),
            (
                Expiry::After(Duration::from_millis(1)),
                b"\x01\x08expiring\0\0\0\0\0\0\x01\x03\x01\x08registeron",
            ),
        ] {
            let writes = register(None).set(b"on", Condition::Always, expiry).unwrap().unwrap();
            assert_eq!(writes, Batch::new().put([], stored));
            assert_eq!(register(Some(stored)).stored().unwrap().value, b"on");
        }
    }
}
