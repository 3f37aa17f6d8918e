//! Reads the entries of a chain in order.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use futures_util::FutureExt;
use futures_util::stream::{self, BoxStream, FuturesOrdered, StreamExt};
use kvs_core::env::blocking;
use kvs_rng::hash::Bucket;
use kvs_rng::log::Writes;
use kvs_rng::log::shipping::{Offsets, Run};

use super::error::Result;
use super::format::{Checksum, Segment, SegmentId};
use super::repository::Repository;

/// The limits for the number of concurrent downloads. Within them, about [`READ_AHEAD_BYTES`] are in flight.
const READ_AHEAD: RangeInclusive<usize> = 4..=32;
const READ_AHEAD_BYTES: usize = 16 << 20;

impl Repository {
    /// Downloads segments concurrently, and returns them in order.
    pub(super) fn download<'a>(
        &'a self,
        ids: impl Iterator<Item = SegmentId> + Send + 'a,
    ) -> BoxStream<'a, Result<Segment>> {
        let read = move |id| async move { self.existing_segment(&id).await }.boxed();
        let start = (ids.map(read), FuturesOrdered::new(), READ_AHEAD_BYTES);
        let stream = stream::unfold(start, |(mut reads, mut running, recent_bytes)| async move {
            let wanted =
                (READ_AHEAD_BYTES / recent_bytes).clamp(*READ_AHEAD.start(), *READ_AHEAD.end());
            running.extend(reads.by_ref().take(wanted.saturating_sub(running.len())));
            let segment: Result<Segment> = running.next().await?;
            let bytes = segment.as_ref().map_or(0, Segment::size).max(recent_bytes / 2).max(1);
            Some((segment, (reads, running, bytes)))
        });
        stream.boxed()
    }

    /// Streams the segments that follow `after` up to the number `last`. `previous` is the checksum of `after`, if that is known.
    pub(super) fn segments(
        &self,
        after: SegmentId,
        last: u64,
        mut previous: Option<Checksum>,
    ) -> BoxStream<'_, Result<(Segment, Vec<Run>)>> {
        let ids = (after.next().number..=last).map(move |number| after.at(number));
        let linked = self.download(ids).map(move |segment| {
            let segment = segment?;
            self.check_link(&mut previous, &segment).map(|()| segment)
        });
        linked.then(move |segment| async move { self.entries(segment?).await }).boxed()
    }

    /// Checks that `segment` follows the one with the checksum `previous`, and advances that.
    pub(super) fn check_link(
        &self,
        previous: &mut Option<Checksum>,
        segment: &Segment,
    ) -> Result<()> {
        if previous.is_some_and(|previous| previous != segment.header.previous) {
            return Err(
                self.unusable(&segment.header.id.name(), "doesn't continue the segment before it")
            );
        }
        *previous = Some(segment.checksum);
        Ok(())
    }

    /// Decodes the entries of a segment.
    pub(super) async fn entries(&self, segment: Segment) -> Result<(Segment, Vec<Run>)> {
        let (runs, segment) = blocking(move || (segment.runs(), segment)).await;
        let runs = runs.map_err(|problem| self.unusable(&segment.header.id.name(), problem))?;
        Ok((segment, runs))
    }
}

/// Selects the entries that lead from a base to a time. For each bucket, those are a prefix of the rest of its log.
pub(super) struct Cut {
    base: Offsets,
    until_ms: u64,
    /// The buckets that have had a later entry.
    ended: BTreeSet<Bucket>,
}

/// An entry that a [`Cut`] includes.
pub(super) struct Selected {
    pub(super) seq: u64,
    pub(super) time_ms: u64,
    pub(super) writes: Writes,
}

impl Cut {
    pub(super) fn new(base: Offsets, until_ms: u64) -> Self {
        Self { base, until_ms, ended: BTreeSet::new() }
    }

    /// Returns the selected entries of the next run.
    pub(super) fn select(
        &mut self,
        Run { bucket, mut entries }: Run,
    ) -> impl Iterator<Item = Selected> + use<> {
        let included = self.base.get(bucket).seq;
        entries.retain(|entry| entry.offset.seq > included);
        if self.ended.contains(&bucket) {
            entries.clear();
        } else if let Some(end) = entries.iter().position(|entry| entry.time_ms > self.until_ms) {
            entries.truncate(end);
            self.ended.insert(bucket);
        }
        entries.into_iter().filter_map(|entry| {
            Some(Selected { seq: entry.offset.seq, time_ms: entry.time_ms, writes: entry.writes? })
        })
    }
}
