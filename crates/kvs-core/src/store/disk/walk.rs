//! Reads all rows of an engine page by page, and steps over those that are damaged.
//!
//! An iterator stops at a damaged block, and can't tell where that block ends. So the walk searches for the next key at which a
//! scan can begin.

use std::time::Duration;

use super::Monitor;
use super::damage::add_bounded;
use super::spans::{Spans, bounds, span};
use crate::dba::StoredRow;
use crate::engine::{Engine, EngineResult, Io, Wait};
use crate::scan::{Order, prefix_end};
use crate::store::stored_rows::StoredPage;

/// The limits of a page. Writes wait while a rebuild copies one.
const PAGE_ROWS: usize = 2_048;
const PAGE_BYTES: usize = 256 << 10;
/// The limits of a search: the length of its keys, and how often it may try all values of a byte in vain. Beyond them, a few
/// readable rows count as damaged.
const SEARCHED_BYTES_MAX: usize = 256;
const EXHAUSTED_BYTES_MAX: usize = 8;
/// The time limit of a search, because each read of a bad sector can take seconds.
const SEARCH_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Walk {
    /// The starts and ends of the ranges that are left, the next one last.
    left: Vec<(Vec<u8>, Vec<u8>)>,
    pub(super) unreadable: Spans,
}

impl Walk {
    pub(super) fn new(spans: &Spans) -> Self {
        Self { left: spans.iter().rev().map(|range| bounds(&range)).collect(), ..Self::default() }
    }

    /// Returns the next rows, or `None` at the end. It reports damage to the `monitor` of the `engine`.
    pub(super) fn next(
        &mut self,
        monitor: &Monitor,
        engine: &dyn Engine,
    ) -> EngineResult<Option<Vec<StoredRow>>> {
        let Some((start, end)) = self.left.pop() else { return Ok(None) };
        let scan = |start: &[u8], rows| {
            let (_running, mut page) =
                (monitor.activity.begin(Io::Read), StoredPage::new(rows, PAGE_BYTES));
            let visit = &mut |key: &[u8], value: &[u8]| page.visit(key, value);
            let read = match *start < *end {
                true => {
                    engine.scan_once(&span(start, &end), Order::Ascending, Wait::Allowed, visit)
                }
                false => Ok(()),
            };
            (page.rows, read)
        };
        let (rows, read) = scan(&start, PAGE_ROWS);
        let next = match (rows.last(), read) {
            // After an error, the next page begins with the damage.
            (Some(last), _) => [&last.key[..], &[0]].concat(),
            (None, Ok(())) => return Ok(Some(rows)),
            (None, Err(error)) if error.is_damage() => {
                let now = || monitor.activity.clock.monotonic();
                let until = now() + SEARCH_MAX;
                let readable =
                    next_readable(&start, &end, |key| now() < until && scan(key, 1).1.is_ok());
                // A row's key names the end of the damage better than the one that the search has made up.
                let next = scan(&readable, 1).0.pop().map_or(readable, |row| row.key);
                add_bounded(&mut self.unreadable, &span(&start, &next));
                monitor.damages.found(error, Some(span(&start, &next)));
                next
            }
            (None, Err(error)) => return Err(error),
        };
        self.left.push((next, end));
        Ok(Some(rows))
    }
}

/// Returns the first key after `damaged` that `is_readable`, or else `end`.
///
/// It first drops bytes from the key until the damage ends among the keys with that prefix. It then extends the prefix byte by
/// byte to the last unreadable key. Each byte is searched from below, so that further damage doesn't hide the rows in between.
fn next_readable(damaged: &[u8], end: &[u8], is_readable: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    let is_beyond = |key: &[u8]| key >= end || key > damaged && is_readable(key);
    let mut prefix = damaged.to_vec();
    while prefix_end(&prefix).is_some_and(|after| !is_beyond(&after)) {
        prefix.pop();
    }
    let mut found = prefix_end(&prefix).unwrap_or_else(|| end.to_vec());
    let mut exhausted = 0;
    while prefix.len() < SEARCHED_BYTES_MAX && exhausted < EXHAUSTED_BYTES_MAX {
        let with = |byte: u8| [&prefix[..], &[byte]].concat();
        let Some(byte) = (0..=u8::MAX).find(|byte| is_beyond(&with(*byte))) else {
            exhausted += 1;
            prefix.push(u8::MAX);
            continue;
        };
        found = with(byte);
        let Some(before) = byte.checked_sub(1) else { break };
        prefix.push(before);
    }
    found.min(end.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_finds_the_end_of_the_nearest_damage() {
        let is_readable =
            |key: &[u8]| key > &b"\x02k19"[..] && !(&b"\x02k5"[..]..b"\x02k7").contains(&key);
        for damaged in [&b"\x02"[..], b"\x02a", b"\x02k12\0"] {
            assert_eq!(next_readable(damaged, b"\x03", is_readable), b"\x02k19\0");
        }
        assert_eq!(next_readable(b"\x02k5", b"\x03", is_readable), b"\x02k7");
        assert_eq!(next_readable(b"\x02k", b"\x03", |_| false), b"\x03");
    }
}
