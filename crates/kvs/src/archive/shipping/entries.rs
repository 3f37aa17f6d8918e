//! Reads the entries of a chain in order.

use std::collections::BTreeSet;

use futures_util::stream::{self, BoxStream, StreamExt};
use kvs_core::env::blocking;
use kvs_core::{Key, Result as DbaResult};
use kvs_rng::hash::Bucket;
use kvs_rng::log::Writes;
use kvs_rng::log::shipping::{Offsets, Run};

use super::error::Result;
use super::format::{Checksum, Header, Segment, SegmentId};
use super::repository::Repository;
use super::unfinished::{Markers, markers_in};
use crate::chunks;

/// The number of segments that are downloaded concurrently.
const READ_AHEAD: usize = 4;

impl Repository {
    /// Streams the segments that follow `after`, which has the checksum `previous` if that is known. The caller decides where to
    /// stop, so the end of the chain is reported as a missing segment.
    pub(super) fn segments(
        &self,
        after: SegmentId,
        mut previous: Option<Checksum>,
    ) -> BoxStream<'_, Result<(Header, Vec<Run>)>> {
        let read = stream::iter(after.next().number..u64::MAX).map(move |number| {
            let id = after.at(number);
            async move { self.existing_segment(&id).await }
        });
        let linked = read.buffered(READ_AHEAD).map(move |segment| {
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

    /// Returns a segment with its markers.
    pub(super) async fn markers(&self, segment: Segment) -> Result<(Segment, Markers)> {
        let (runs, segment) = blocking(move || (segment.runs(), segment)).await;
        let runs = runs.map_err(|problem| self.unusable(&segment.header.id.name(), problem))?;
        Ok((segment, markers_in(&runs)?))
    }

    /// Decodes the entries of a segment.
    pub(super) async fn entries(&self, segment: Segment) -> Result<(Header, Vec<Run>)> {
        let (runs, header) = blocking(move || (segment.runs(), segment.header)).await;
        let runs = runs.map_err(|problem| self.unusable(&header.id.name(), problem))?;
        Ok((header, runs))
    }
}

/// Selects the entries that lead from a base to a time. For each bucket, those are a prefix of the rest of its log.
pub(super) struct Cut {
    base: Offsets,
    until_ms: u64,
    /// The buckets that have had a later entry.
    ended: BTreeSet<Bucket>,
}

impl Cut {
    pub(super) fn new(base: Offsets, until_ms: u64) -> Self {
        Self { base, until_ms, ended: BTreeSet::new() }
    }

    /// Returns the seqs and writes of the selected entries of the next run.
    pub(super) fn select(
        &mut self,
        Run { bucket, mut entries }: Run,
    ) -> impl Iterator<Item = (u64, Writes)> + use<> {
        let included = self.base.get(bucket).seq;
        entries.retain(|entry| entry.offset.seq > included);
        if self.ended.contains(&bucket) {
            entries.clear();
        } else if let Some(end) = entries.iter().position(|entry| entry.time_ms > self.until_ms) {
            entries.truncate(end);
            self.ended.insert(bucket);
        }
        entries.into_iter().filter_map(|entry| Some((entry.offset.seq, entry.writes?)))
    }
}

/// Calls `each` with the key and the value of each chunk that `writes` store or delete.
pub(super) fn for_each_chunk(
    writes: &Writes,
    mut each: impl FnMut(Key, Option<&[u8]>),
) -> DbaResult<()> {
    let Some(records) = writes.records() else { return Ok(()) };
    let partition = records.entity()?;
    records.for_each(|clustering, value| {
        let key = Key::new(partition, clustering);
        if chunks::name(&key).is_some() {
            each(key, value);
        }
    })
}
