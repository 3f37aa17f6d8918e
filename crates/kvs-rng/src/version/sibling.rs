//! One version of a key.

use super::dot::Dot;
use super::timestamp::Timestamp;

/// A write of a key that hasn't been superseded.
///
/// Siblings are ordered by dot. The other fields affect the order only if two writes share a dot, which must not
/// happen. A join then keeps the greater one, so that replicas still converge.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sibling {
    /// The write's unique id.
    pub dot: Dot,
    /// When the write was versioned.
    pub timestamp: Timestamp,
    /// The expiry time, in milliseconds since 1970 UTC.
    pub expires_at_ms: Option<u64>,
    /// The value, or `None` for a tombstone.
    pub value: Option<Vec<u8>>,
}

impl Sibling {
    /// Creates a value without expiry.
    pub fn new(dot: Dot, timestamp: Timestamp, value: impl Into<Vec<u8>>) -> Self {
        Self { dot, timestamp, expires_at_ms: None, value: Some(value.into()) }
    }

    /// Creates a tombstone.
    pub fn tombstone(dot: Dot, timestamp: Timestamp) -> Self {
        Self { dot, timestamp, expires_at_ms: None, value: None }
    }

    /// Returns whether this is a tombstone.
    pub fn is_tombstone(&self) -> bool {
        self.value.is_none()
    }

    /// Returns the value, unless it is a tombstone or has expired by `now_ms`.
    pub fn live_value(&self, now_ms: u64) -> Option<&[u8]> {
        let is_expired = self.expires_at_ms.is_some_and(|at| at <= now_ms);
        self.value.as_deref().filter(|_| !is_expired)
    }

    /// Returns the value's length in bytes, or 0 for a tombstone.
    pub fn value_len(&self) -> usize {
        self.value.as_ref().map_or(0, Vec::len)
    }
}

#[cfg(test)]
mod tests {
    use super::super::samples::dot;
    use super::*;

    #[test]
    fn expired_values_read_as_absent() {
        let stamp = Timestamp::from_ms(1);
        let lasting = Sibling::new(dot(1, 1), stamp, "a");
        let fleeting = Sibling { expires_at_ms: Some(10), ..lasting.clone() };
        assert_eq!(lasting.live_value(u64::MAX), Some(&b"a"[..]));
        assert_eq!((fleeting.live_value(9), fleeting.live_value(10)), (Some(&b"a"[..]), None));
        assert_eq!(Sibling::tombstone(dot(1, 2), stamp).live_value(0), None);
    }
}
