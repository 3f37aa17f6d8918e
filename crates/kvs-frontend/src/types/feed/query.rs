//! Selects the entries of a feed by time and id.

use kvs::{Eid, FeedRange};

use crate::parse::time::Time;

/// Returns the range from `since` (inclusive) to `until` (exclusive) that starts at the entry `from`.
pub fn range(
    since: Option<Time>,
    until: Option<Time>,
    from: Option<u64>,
    is_oldest_first: bool,
) -> FeedRange {
    // No entry is older than 1970.
    let ms = |time: Time| time.unix_ms().unwrap_or(0);
    let range = FeedRange { from: from.map(Eid), is_oldest_first, ..FeedRange::default() };
    let range = since.map_or(range, |time| range.since_ms(ms(time)));
    until.map_or(range, |time| range.until_ms(ms(time)))
}
