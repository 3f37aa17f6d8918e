//! Expiry times and TTLs.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The expiry time of a key. From then on the key reads as absent, by the clock of the node that owns it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Expiry {
    /// The key doesn't expire.
    #[default]
    Never,
    /// The key keeps its current expiry time, like `KEEPTTL`.
    Kept,
    /// The key expires after this duration.
    After(Duration),
    /// The key expires at this Unix time in milliseconds.
    AtMs(u64),
}

impl Expiry {
    /// Returns the expiry time in Unix milliseconds, for a key whose current one is `before_ms`.
    pub fn end_ms(self, before_ms: Option<u64>, now_ms: impl FnOnce() -> u64) -> Option<u64> {
        match self {
            Self::Never => None,
            Self::Kept => before_ms,
            Self::After(time) => {
                let ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
                Some(now_ms().saturating_add(ms))
            }
            Self::AtMs(end_ms) => Some(end_ms),
        }
    }
}

/// The condition for changing an expiry time. A key without a TTL counts as expiring last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ExpiryCondition {
    /// No condition.
    #[default]
    Always,
    /// Only if the key has no TTL, like `NX`.
    IfNone,
    /// Only if the key has a TTL, like `XX`.
    IfAny,
    /// Only if the new time is later, like `GT`.
    IfLater,
    /// Only if the new time is earlier, like `LT`.
    IfEarlier,
    /// Only if the key has a TTL and the new time is earlier, like `XX LT`.
    IfAnyEarlier,
}

impl ExpiryCondition {
    /// Returns whether an expiry time may change from `before_ms` to `after_ms`.
    pub fn is_met(self, before_ms: Option<u64>, after_ms: Option<u64>) -> bool {
        let [before, after] = [before_ms, after_ms].map(|end_ms| end_ms.unwrap_or(u64::MAX));
        match self {
            Self::Always => true,
            Self::IfNone => before_ms.is_none(),
            Self::IfAny => before_ms.is_some(),
            Self::IfLater => after > before,
            Self::IfEarlier => after < before,
            Self::IfAnyEarlier => before_ms.is_some() && after < before,
        }
    }
}

/// The expiry time and remaining TTL of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lifetime {
    /// The expiry time in Unix milliseconds; `None` if the key doesn't expire.
    pub end_ms: Option<u64>,
    /// The remaining time, by the clock of the node that owns the key.
    pub left: Option<Duration>,
}

impl Lifetime {
    /// Computes the lifetime at `now_ms` of a key that expires at `end_ms`.
    pub fn new(end_ms: Option<u64>, now_ms: u64) -> Self {
        let left = end_ms.map(|end_ms| Duration::from_millis(end_ms.saturating_sub(now_ms)));
        Self { end_ms, left }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_compare_expiry_times() {
        use ExpiryCondition::{Always, IfAny, IfAnyEarlier, IfEarlier, IfLater, IfNone};
        for (before, after, met) in [
            (None, Some(5), [true, true, false, false, true, false]),
            (Some(5), Some(6), [true, false, true, true, false, false]),
            (Some(5), Some(4), [true, false, true, false, true, true]),
            (Some(5), Some(5), [true, false, true, false, false, false]),
        ] {
            let found = [Always, IfNone, IfAny, IfLater, IfEarlier, IfAnyEarlier];
            assert_eq!(
                found.map(|condition| condition.is_met(before, after)),
                met,
                "{before:?} {after:?}"
            );
        }
    }
}
