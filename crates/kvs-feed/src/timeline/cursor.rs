//! Positions in a timeline.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kvs_core::codec::Bytes;
use kvs_core::limits::check_partition;
use kvs_core::{DbaError, Result};
use serde::{Deserialize, Serialize};

use crate::entry::Eid;

/// The position of an entry among the entries of all feeds. It serves as a page cursor and as a read marker.
///
/// Positions are ordered by time, then feed name, then number, and a greater one is newer. An entry without a time has
/// time 0. A position stays valid when its entry is removed or its feed is unfollowed. Its text form is safe in a URL.
///
/// ```
/// use kvs_feed::Eid;
/// use kvs_feed::timeline::TimelineCursor;
///
/// let cursor = TimelineCursor::new(1_700_000_000_000, "match/7", Eid(3));
/// assert_eq!(cursor.to_string(), "1700000000000.3.bWF0Y2gvNw");
/// assert_eq!("1700000000000.3.bWF0Y2gvNw".parse::<TimelineCursor>()?, cursor);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TimelineCursor {
    // The order of the fields is the order of positions.
    time_ms: u64,
    feed: Bytes,
    eid: Eid,
}

impl TimelineCursor {
    /// Returns the position of the entry `eid` of `feed`, which was added at `time_ms`.
    pub fn new(time_ms: u64, feed: impl Into<Vec<u8>>, eid: Eid) -> Self {
        Self { time_ms, feed: Bytes(feed.into()), eid }
    }

    /// Returns the entry's time in milliseconds since 1970 UTC, or 0 if it has none.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Returns the name of the entry's feed.
    pub fn feed(&self) -> &[u8] {
        &self.feed.0
    }

    /// Returns the entry's number in its feed.
    pub fn eid(&self) -> Eid {
        self.eid
    }
}

impl fmt::Display for TimelineCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.time_ms, self.eid, URL_SAFE_NO_PAD.encode(self.feed()))
    }
}

impl FromStr for TimelineCursor {
    type Err = DbaError;

    fn from_str(text: &str) -> Result<Self> {
        let parse = || {
            let (time_ms, rest) = text.split_once('.')?;
            let (eid, feed) = rest.split_once('.')?;
            let feed = URL_SAFE_NO_PAD.decode(feed).ok()?;
            check_partition(&feed).ok()?;
            Some(Self::new(time_ms.parse().ok()?, feed, Eid(eid.parse().ok()?)))
        };
        let advice = "pass the cursor of an entry, or the `next` value of a page";
        parse().ok_or_else(|| DbaError::decode("timeline cursor", advice))
    }
}
