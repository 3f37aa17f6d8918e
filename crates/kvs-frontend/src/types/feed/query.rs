//! Selects the entries of a feed by time and id.

use kvs::{Eid, FeedRange};

use crate::parse::time::Time;

/// Returns the range from `since` (inclusive) to `until` (exclusive) that starts at the entry `from`, and a warning if a time
/// may not mean what its author thinks.
pub fn range(
    since: Option<Time>,
    until: Option<Time>,
    from: Option<u64>,
    is_oldest_first: bool,
) -> (FeedRange, Option<String>) {
    // No entry is older than 1970.
    let ms = |time: Time| time.unix_ms().unwrap_or(0);
    let range = FeedRange { from: from.map(Eid), is_oldest_first, ..FeedRange::default() };
    let range = since.map_or(range, |time| range.since_ms(ms(time)));
    let range = until.map_or(range, |time| range.until_ms(ms(time)));
    let warnings = since.into_iter().chain(until).filter_map(Time::warning);
    (range, warnings.reduce(|first, second| format!("{first}. {second}")))
}
