//! Selects the newest entries of many feeds in a few rounds of reads. It performs no I/O.
//!
//! Each feed has a *bound*: all of its entries that haven't been read are older than that position. A round reads a few
//! entries from the feeds whose bounds are newer than the oldest entry of the page so far, which lowers those bounds.
//! When no such feed is left, the page is complete. This is the threshold algorithm of Fagin, Lotem and Naor.
//!
//! For a page of 20 from 200 feeds, the first round reads 3 entries from each of the 20 feeds with the newest bounds.
//! That usually completes the page. If one of those feeds is much busier than the others, a second round reads only it.

use std::collections::{BTreeMap, BinaryHeap};

use kvs_core::codec::Bytes;
use kvs_core::limits::VALUE_BYTES_MAX;
use kvs_feed::{Eid, EntryStamp, FeedItem, ItemPage};

/// A round reads about this many times the entries of a page. A higher factor saves rounds and wastes more reads.
const OVERREAD: usize = 3;

/// A [`TimelineCursor`](kvs_feed::timeline::TimelineCursor) whose feed is an index into a sorted list of names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    time_ms: u64,
    pub(super) feed: usize,
    eid: Eid,
}

impl Position {
    pub(super) fn new(feed: usize, EntryStamp { time_ms, eid }: EntryStamp) -> Self {
        Self { time_ms, feed, eid }
    }

    pub(super) fn stamp(self) -> EntryStamp {
        EntryStamp { time_ms: self.time_ms, eid: self.eid }
    }
}

/// A page that is being selected.
pub(super) struct Selection {
    /// The requested number of entries; at least 1.
    count: usize,
    /// The newest entries so far: at most `count`, and at most 16 MiB unless there is only one.
    entries: BTreeMap<Position, FeedItem<Bytes>>,
    bytes: usize,
    /// The newest entry that didn't fit.
    dropped: Option<Position>,
    /// The bounds of the feeds that have more entries.
    bounds: BinaryHeap<Position>,
    /// The maximum number of feeds in the next round. It grows, so that loose bounds can't cause many rounds.
    width: usize,
}

impl Selection {
    pub(super) fn new(count: usize, bounds: Vec<Position>) -> Self {
        let (entries, bounds) = (BTreeMap::new(), bounds.into());
        Self { count, entries, bytes: 0, dropped: None, bounds, width: count }
    }

    /// Returns the bounds to read below, and the number of entries to read from each; `None` if the page is complete.
    pub(super) fn next_round(&mut self) -> Option<(Vec<Position>, usize)> {
        let oldest = self.entries.keys().next().filter(|_| self.entries.len() == self.count);
        let threshold = oldest.copied().or(self.dropped);
        let mut bounds = Vec::new();
        while bounds.len() < self.width && self.bounds.peek().copied() > threshold {
            bounds.extend(self.bounds.pop());
        }
        if bounds.is_empty() {
            return None;
        }
        self.width = self.width.saturating_mul(4);
        let limit = (OVERREAD * self.count).div_ceil(bounds.len()).min(self.count);
        Some((bounds, limit))
    }

    /// Adds the entries that a round has read from `feed`, newest first.
    pub(super) fn add(&mut self, feed: usize, page: ItemPage<Bytes>) {
        let last = page.items.last().filter(|_| page.next.is_some());
        self.bounds.extend(last.map(|last| Position::new(feed, last.stamp())));
        for item in page.items {
            let position = Position::new(feed, item.stamp());
            if Some(position) < self.dropped {
                break;
            }
            self.bytes += item.value.0.len();
            self.entries.insert(position, item);
            while self.is_overfull()
                && let Some((position, item)) = self.entries.pop_first()
            {
                self.bytes -= item.value.0.len();
                self.dropped = Some(position);
            }
        }
    }

    fn is_overfull(&self) -> bool {
        self.entries.len() > self.count || (self.bytes > VALUE_BYTES_MAX && self.entries.len() > 1)
    }

    /// Returns whether older entries may follow this page.
    pub(super) fn has_more(&self) -> bool {
        self.dropped.is_some() || !self.bounds.is_empty()
    }

    /// Returns the entries with their feeds, newest first.
    pub(super) fn into_entries(self) -> impl Iterator<Item = (usize, FeedItem<Bytes>)> {
        self.entries.into_iter().rev().map(|(position, item)| (position.feed, item))
    }
}
