//! Hybrid logical timestamps.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Bits of the logical counter.
const LOGICAL_BITS: u32 = 16;
/// The last millisecond that fits, in the year 10889.
const MS_MAX: u64 = u64::MAX >> LOGICAL_BITS;

/// A hybrid logical timestamp: 48 bits of milliseconds since 1970 UTC, followed by a 16-bit logical counter.
///
/// Timestamps only order *concurrent* writes, and only if the resolver uses them. Causality depends on dots alone.
/// [`HybridClock`](super::HybridClock) issues them.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Timestamp(u64);

impl Timestamp {
    /// Returns the first timestamp of the millisecond `ms` since 1970 UTC, saturating at the last millisecond that
    /// fits.
    pub fn from_ms(ms: u64) -> Self {
        Self(ms.min(MS_MAX) << LOGICAL_BITS)
    }

    /// Creates a timestamp from its bits. All values are valid.
    pub fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// Returns the bits, which sort like the timestamps.
    pub fn to_bits(self) -> u64 {
        self.0
    }

    /// Milliseconds since 1970 UTC.
    pub fn ms(self) -> u64 {
        self.0 >> LOGICAL_BITS
    }

    /// The counter within the millisecond.
    pub fn logical(self) -> u16 {
        self.0 as u16
    }

    /// Returns the next timestamp. The counter carries into the milliseconds, and the result saturates.
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ms + {}", self.ms(), self.logical())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counter_runs_over_into_the_next_millisecond() {
        let first = Timestamp::from_ms(7);
        assert_eq!((first.ms(), first.logical()), (7, 0));
        assert_eq!((first.next().ms(), first.next().logical()), (7, 1));
        let last = Timestamp::from_bits(first.to_bits() | 0xFFFF);
        assert_eq!(last.next(), Timestamp::from_ms(8));
    }

    #[test]
    fn the_end_of_time_is_not_the_beginning() {
        assert_eq!(Timestamp::from_ms(u64::MAX).ms(), MS_MAX);
        let last = Timestamp::from_bits(u64::MAX);
        assert_eq!(last.next(), last);
    }
}
