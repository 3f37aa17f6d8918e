//! Positions in a feed's stream of changes.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use kvs_core::DbaError;
use serde::{Deserialize, Serialize};

use crate::changes::{FeedChange, FeedEvent};

/// How much of a feed's history a reader has seen. It is valid on every node, and across restarts and failovers.
///
/// The text form consists of hexadecimal digits and `-`, and has at most 67 characters. The default is the position of
/// a feed that doesn't exist yet.
///
/// ```
/// use kvs_feed::FeedPosition;
///
/// let (earlier, later): (FeedPosition, FeedPosition) = ("9f3-7-0-0".parse()?, "9f3-8-1-0".parse()?);
/// assert!(earlier < later);
/// assert_eq!(later.to_string(), "9f3-8-1-0");
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
///
/// # Comparing positions
/// `a <= b` means that a reader at `b` has seen everything up to `a`. The order is partial: for example, the positions
/// of a deleted feed and of its successor are not comparable.
///
/// Many readers can share one stream. A reader first reads its own pages, until one has no
/// [`more`](crate::ChangePage::more) and the shared stream's position is `<=` that page's. It then takes the shared
/// stream's changes, except those that the page's position [`includes`](Self::includes).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FeedPosition {
    /// A 28-bit number that distinguishes the feed from others that had its name. 0 if there is no feed.
    pub epoch: u64,
    /// The id of the last add.
    pub added: u64,
    /// The number of the last edit or removal.
    pub logged: u64,
    /// The id up to which the last trim removed entries.
    pub trimmed: u64,
}

impl FeedPosition {
    /// Returns whether a reader at this position has already seen the effect of `change`, and should skip it. No
    /// position includes a [`Reset`](FeedEvent::Reset), and after one the reader must skip nothing.
    pub fn includes<T>(&self, change: &FeedChange<T>) -> bool {
        let other = change.position;
        self.epoch == other.epoch
            && match change.event {
                FeedEvent::Trimmed { .. } => other.trimmed <= self.trimmed,
                FeedEvent::Reset(_) => false,
                _ => other.added <= self.added && other.logged <= self.logged,
            }
    }

    fn is_at_most(&self, other: &Self) -> bool {
        self.epoch == other.epoch
            && self.added <= other.added
            && self.logged <= other.logged
            && self.trimmed <= other.trimmed
    }
}

impl PartialOrd for FeedPosition {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        match (self.is_at_most(other), other.is_at_most(self)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Less),
            (false, true) => Some(Ordering::Greater),
            (false, false) => None,
        }
    }
}

impl fmt::Display for FeedPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { epoch, added, logged, trimmed } = self;
        write!(f, "{epoch:x}-{added:x}-{logged:x}-{trimmed:x}")
    }
}

impl FromStr for FeedPosition {
    type Err = DbaError;

    fn from_str(text: &str) -> Result<Self, DbaError> {
        let number = |part: &str| {
            let is_plain = part.len() <= 16 && !part.starts_with('+');
            u64::from_str_radix(part, 16).ok().filter(|_| is_plain)
        };
        match text.splitn(5, '-').map(number).collect::<Vec<_>>()[..] {
            [Some(epoch), Some(added), Some(logged), Some(trimmed)] if trimmed <= added => {
                Ok(Self { epoch, added, logged, trimmed })
            }
            _ => Err(DbaError::decode("feed position", "it isn't the position of a change")),
        }
    }
}
