//! When values end.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// When a value ends. From then on it is absent, by the clock of the node that owns it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Expiry {
    /// Never.
    #[default]
    Never,
    /// When the value before it would have ended.
    Kept,
    /// After this time.
    After(Duration),
    /// At this time, in milliseconds since 1970 UTC.
    AtMs(u64),
}

impl Expiry {
    /// The end, in milliseconds since 1970 UTC, of what would have ended at `before_ms`.
    pub(crate) fn end_ms(
        self,
        before_ms: Option<u64>,
        now_ms: impl FnOnce() -> u64,
    ) -> Option<u64> {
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

/// When the end of a value is changed. A value that never ends counts as one that ends last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ExpiryCondition {
    /// In any case.
    #[default]
    Always,
    /// If it had no end.
    IfNone,
    /// If it had one.
    IfAny,
    /// If it ends later than before.
    IfLater,
    /// If it ends earlier than before.
    IfEarlier,
    /// If it had an end, and ends earlier than that.
    IfAnyEarlier,
}

impl ExpiryCondition {
    pub(crate) fn is_met(self, before_ms: Option<u64>, after_ms: Option<u64>) -> bool {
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

/// How long a value lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lifetime {
    /// When it ends, in milliseconds since 1970 UTC; `None` if it doesn't.
    pub end_ms: Option<u64>,
    /// How long that is from now, by the clock of the node that owns it.
    pub left: Option<Duration>,
}

impl Lifetime {
    pub(crate) fn new(end_ms: Option<u64>, now_ms: u64) -> Self {
        let left = end_ms.map(|end_ms| Duration::from_millis(end_ms.saturating_sub(now_ms)));
        Self { end_ms, left }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_end_is_changed_on_condition() {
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
