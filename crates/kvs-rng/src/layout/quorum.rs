//! The replication factor and the read and write quorums.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The maximum number of replicas per key.
pub const REPLICAS_MAX: u8 = 9;

/// Each key has N replicas. A write is acknowledged once W of them have it, and a read queries R of them.
///
/// Written as `N,W,R`. A strict quorum satisfies two rules. With **R + W > N**, every read overlaps every acknowledged
/// write in at least one replica. With **W > N/2**, so do any two writes. Unless an operator fixes it, a ring's
/// quorum [follows its members](Self::for_members).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    /// Replicas of each key, 1 to 9.
    pub n: u8,
    /// Replicas that must have a write before it is acknowledged, 1 to N.
    pub w: u8,
    /// Replicas that must answer a read, 1 to N.
    pub r: u8,
}

impl Quorum {
    /// Returns the automatic quorum of a ring with this many members.
    ///
    /// ```
    /// let quorums = [1, 2, 3, 9].map(|members| kvs_rng::layout::Quorum::for_members(members).to_string());
    /// assert_eq!(quorums, ["1,1,1", "2,2,1", "3,2,2", "3,2,2"]);
    /// ```
    pub fn for_members(members: usize) -> Self {
        match members {
            0 | 1 => Self { n: 1, w: 1, r: 1 },
            2 => Self { n: 2, w: 2, r: 1 },
            _ => Self { n: 3, w: 2, r: 2 },
        }
    }

    /// Checks that the numbers are in range and, unless `allow_weak` is set, satisfy both rules.
    pub fn check(&self, allow_weak: bool) -> Result<(), QuorumError> {
        let Self { n, w, r } = *self;
        if !(1..=REPLICAS_MAX).contains(&n) {
            return Err(QuorumError::Replicas { quorum: *self });
        }
        if !(1..=n).contains(&w) {
            return Err(QuorumError::Writes { quorum: *self });
        }
        if !(1..=n).contains(&r) {
            return Err(QuorumError::Reads { quorum: *self });
        }
        if allow_weak {
            return Ok(());
        }
        if r + w <= n {
            return Err(QuorumError::ReadsMissWrites { quorum: *self });
        }
        if 2 * w <= n {
            return Err(QuorumError::WritesMissWrites { quorum: *self });
        }
        Ok(())
    }

    /// Returns a quorum that is safe for buckets written under either quorum. Its W and R are at least those of both,
    /// and so is the number of replicas needed to find every acknowledged write. Returns `None` if N would exceed the
    /// limit.
    pub(super) fn covering(self, other: Self) -> Option<Self> {
        let (w, r) = (self.w.max(other.w), self.r.max(other.r));
        let lacking = (self.n - self.w).max(other.n - other.w);
        let n = self.n.max(other.n).max(w + lacking);
        (n <= REPLICAS_MAX).then_some(Self { n, w, r })
    }
}

impl Default for Quorum {
    /// `1,1,1`.
    fn default() -> Self {
        Self::for_members(1)
    }
}

impl fmt::Display for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{},{}", self.n, self.w, self.r)
    }
}

impl FromStr for Quorum {
    type Err = QuorumError;

    /// Parses `N,W,R`. Use [`check`](Quorum::check) to validate the numbers.
    fn from_str(text: &str) -> Result<Self, QuorumError> {
        let syntax = || QuorumError::Syntax { text: text.chars().take(40).collect() };
        let numbers: Option<Vec<u8>> =
            text.splitn(4, ',').map(|number| number.trim().parse().ok()).collect();
        match numbers.as_deref() {
            Some(&[n, w, r]) => Ok(Self { n, w, r }),
            _ => Err(syntax()),
        }
    }
}

/// A quorum is invalid. Nothing changed; not retryable.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum QuorumError {
    /// Not three numbers.
    #[error("{text:?} is not a valid quorum: it takes three numbers N,W,R, like 3,2,2")]
    Syntax {
        /// The start of the input.
        text: String,
    },

    /// N out of range.
    #[error("quorum {quorum}: N must be 1 to {REPLICAS_MAX}")]
    Replicas {
        /// The given quorum.
        quorum: Quorum,
    },

    /// W out of range.
    #[error("quorum {quorum}: W must be 1 to N")]
    Writes {
        /// The given quorum.
        quorum: Quorum,
    },

    /// R out of range.
    #[error("quorum {quorum}: R must be 1 to N")]
    Reads {
        /// The given quorum.
        quorum: Quorum,
    },

    /// A read could miss an acknowledged write.
    #[error("quorum {quorum} is weak: without R + W > N a read may miss an acknowledged write")]
    ReadsMissWrites {
        /// The given quorum.
        quorum: Quorum,
    },

    /// Two writes could miss each other.
    #[error("quorum {quorum} is weak: without W > N/2 two writes may miss each other")]
    WritesMissWrites {
        /// The given quorum.
        quorum: Quorum,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_checked_by_name() {
        let cases = [
            ("1,1,1", ""),
            ("2,2,1", ""),
            (" 3, 2, 2 ", ""),
            ("9,9,9", ""),
            ("0,0,0", "N must be 1 to 9"),
            ("10,6,6", "N must be 1 to 9"),
            ("3,0,2", "W must be 1 to N"),
            ("3,4,2", "W must be 1 to N"),
            ("3,2,0", "R must be 1 to N"),
            ("3,2,4", "R must be 1 to N"),
            ("3,2,1", "R + W > N"),
            ("4,2,3", "W > N/2"),
        ];
        for (text, expected) in cases {
            let quorum: Quorum = text.parse().unwrap();
            let said = quorum.check(false).err().map(|error| error.to_string());
            let said = said.unwrap_or_default();
            assert!(said.contains(expected) && said.is_empty() == expected.is_empty(), "{said:?}");
            assert_eq!(quorum.check(true).is_ok(), !expected.contains("must"), "{text}");
            assert_eq!(quorum.to_string().parse(), Ok(quorum));
        }
    }

    #[test]
    fn invalid_quorums_are_rejected() {
        for text in ["", "3", "3,2", "3,2,2,2", "3,2,2,", "a,b,c", "-1,1,1", "256,1,1", "3;2;2"] {
            assert!(text.parse::<Quorum>().is_err(), "{text}");
        }
    }
}
