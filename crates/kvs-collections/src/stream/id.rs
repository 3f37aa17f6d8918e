//! The ids of entries.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::StreamError;

/// The id of an entry: usually the time of its add, and a sequence number within that millisecond.
///
/// ```
/// use kvs_collections::stream::StreamId;
///
/// let id: StreamId = "1700000000000-1".parse()?;
/// assert_eq!(id.next(), Some(StreamId::new(1_700_000_000_000, 2)));
/// assert_eq!(id.to_string(), "1700000000000-1");
/// # Ok::<(), kvs_collections::stream::InvalidId>(())
/// ```
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct StreamId {
    /// Milliseconds since 1970 UTC, unless the caller chose the id.
    pub ms: u64,
    /// The sequence number.
    pub seq: u64,
}

impl StreamId {
    /// `0-0`, which is below the id of every entry.
    pub const MIN: Self = Self::new(0, 0);
    /// The highest id.
    pub const MAX: Self = Self::new(u64::MAX, u64::MAX);

    /// Creates an id.
    pub const fn new(ms: u64, seq: u64) -> Self {
        Self { ms, seq }
    }

    /// Returns the next higher id, if there is one.
    pub fn next(self) -> Option<Self> {
        self.to_bits().checked_add(1).map(Self::from_bits)
    }

    /// Returns the next lower id, if there is one.
    pub fn previous(self) -> Option<Self> {
        self.to_bits().checked_sub(1).map(Self::from_bits)
    }

    pub(super) fn to_bits(self) -> u128 {
        (u128::from(self.ms) << 64) | u128::from(self.seq)
    }

    pub(super) fn from_bits(bits: u128) -> Self {
        Self::new((bits >> 64) as u64, bits as u64)
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.seq)
    }
}

/// Parses `ms-seq`, or `ms` for the sequence number 0.
impl FromStr for StreamId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let (ms, seq) = text.split_once('-').unwrap_or((text, "0"));
        ms.parse().ok().zip(seq.parse().ok()).map(|(ms, seq)| Self::new(ms, seq)).ok_or(InvalidId)
    }
}

/// A text is not a [`StreamId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a stream id is two unsigned 64-bit integers, such as 1700000000000-0")]
pub struct InvalidId;

/// How a new entry gets its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NewId {
    /// From the owner's clock, or by counting on from the last id while the clock is behind it.
    Auto,
    /// These milliseconds, and the next sequence number.
    AtMs(u64),
    /// This id.
    Exact(StreamId),
}

impl NewId {
    /// Returns the id of the entry that follows `last`.
    pub(super) fn after(self, last: StreamId, now_ms: u64) -> Result<StreamId, StreamError> {
        let lowest = last.next().ok_or(StreamError::IdsExhausted)?;
        let id = match self {
            Self::Auto => lowest.max(StreamId::new(now_ms, 0)),
            Self::AtMs(ms) if ms == lowest.ms => lowest,
            Self::AtMs(ms) => StreamId::new(ms, 0),
            Self::Exact(id) => id,
        };
        if id < lowest { Err(StreamError::IdTooSmall) } else { Ok(id) }
    }
}
