//! Turns a base and its segments into an ordinary archive.
//!
//! All rows go through an external sort that keeps the last write of each key, so the memory doesn't depend on their number. A row
//! carries the number of flushes that its bucket has had, and counts only if no other has followed.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use futures_util::TryStreamExt;
use kvs_consistency::internal::Sorter;
use kvs_core::env::ManualClock;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::memory::Pool;
use kvs_core::store::ReserveGuard;
use kvs_core::{RowKind, StoredRow};
use kvs_macros::boxed;
use kvs_rng::hash::Bucket;
use kvs_rng::log::Writes;
use kvs_rng::log::shipping::Run;
use serde::Serialize;

use super::entries::Cut;
use super::error::{Result, ShippingError};
use super::format::{Base, Object};
use super::locate::RestorePoint;
use super::repository::Repository;
use super::storage::LocalFile;
use super::unfinished::{Unfinished, markers_in};
use crate::archive::cluster::{archive_key, ring_key, to_save, without_old_results};
use crate::archive::live_rows::LiveRows;
use crate::archive::read::ArchiveReader;
use crate::archive::write::ArchiveWriter;
use crate::shipped_records::for_each_record;

/// The progress of a replay, whose stages come in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayProgress {
    /// This many rows of the base have been read.
    Base(u64),
    /// The segments up to this time have been read.
    Segments(u64),
    /// This many rows have been written.
    Archive(u64),
}

/// What a replay did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Replayed {
    /// The time of the archive's entities and files.
    pub time_ms: u64,
    /// It has all writes of records before this time, and may have later ones. Below feature level 5, that is the time of the base.
    pub records_ms: u64,
    /// The short id of the cluster.
    pub cluster: String,
    /// The number of the chain.
    pub chain: u64,
    /// What is wrong with each newer base that could not be used.
    pub skipped_bases: Vec<String>,
    /// The path or URL of the base's archive.
    pub base: String,
    /// The number of segments that were read.
    pub segments: u64,
    /// The number of log entries that were applied.
    pub entries: u64,
    /// The number of rows in the archive.
    pub rows: u64,
}

type OnProgress<'a> = &'a mut (dyn FnMut(ReplayProgress) + Send);

impl Repository {
    /// Writes the state at `point` to the archive `path`, which appears only if all segments are intact. It needs space in the
    /// temporary directory for twice the uncompressed base and segments. A time inside a replacing restore or a flush is refused.
    #[boxed]
    pub async fn replay(
        &self,
        point: &RestorePoint,
        path: &Path,
        reserve: ReserveGuard,
        progress: OnProgress<'_>,
    ) -> Result<Replayed> {
        let (time_ms, mut skipped_bases) = (point.time_ms, Vec::new());
        let mut writer = ArchiveWriter::create(path, reserve).await?;
        let (Object { header: base, extension, .. }, file, archive) =
            self.first_intact_base(point, &mut skipped_bases).await?;
        let base_ms = base.id.time_ms;
        let mut report = Replayed {
            time_ms,
            records_ms: base_ms,
            cluster: point.last.cluster.clone(),
            chain: point.last.chain,
            skipped_bases,
            base: self.storage.describe(&base.archive),
            ..Replayed::default()
        };
        let mut rows = Rows { sorter: Sorter::keeping_last(), flushes: BTreeMap::new(), bytes: 0 };

        writer.cluster_id.clone_from(&archive.cluster_id);
        let (mut pages, mut count) = (archive.all_pages(|_| {}), 0);
        while let Some(page) = pages.try_next().await? {
            rows.check_space(reserve)?;
            count += page.len() as u64;
            for StoredRow { key, value } in page {
                let bucket = base.hashing.bucket(ring_key(&key)?.1.partition());
                rows.add(prefixed(bucket.0, &key), prefixed(0, &value)).await?;
            }
            progress(ReplayProgress::Base(count));
        }
        drop((pages, file));

        let mut segments = self.segments(base.id.after, point.last.number, Some(base.previous));
        let (mut cut, mut unfinished) = (Cut::new(base.offsets, time_ms), Unfinished::default());
        let (mut records_ms, mut watermark_ms, mut omitted_ms) = (None, point.records_ms, u64::MAX);
        while let Some((segment, runs)) = segments.try_next().await? {
            let header = &segment.header;
            rows.check_space(reserve)?;
            unfinished.add(markers_in(&runs)?);
            unfinished.forget_before(header.complete_ms.min(time_ms));
            omitted_ms = omitted_ms.min(first_copy_after(&runs, time_ms));
            // The time of a round's records holds only if none of its copies is left out.
            let applied_ms =
                if header.complete_ms < omitted_ms { header.complete_ms } else { time_ms };
            records_ms = records_ms.max(segment.records_at(applied_ms));
            for run in runs {
                let bucket = run.bucket;
                for (_, writes) in cut.select(run) {
                    rows.apply(bucket, &writes).await?;
                    report.entries += 1;
                }
            }
            report.segments += 1;
            progress(ReplayProgress::Segments(header.complete_ms.clamp(base_ms, time_ms)));
            if header.complete_ms >= time_ms {
                watermark_ms = None;
                break;
            }
        }
        drop(segments);
        // The log has all later writes of records only if it had them when the base was saved.
        let records_ms = extension.and(records_ms.max(watermark_ms));
        report.records_ms = records_ms.map_or(base_ms, |ms| ms.min(time_ms).max(base_ms));
        unfinished.note_records(report.records_ms, time_ms);
        if let Some(refusal) = unfinished.refusal(time_ms) {
            return Err(refusal);
        }
        (writer.began_ms, writer.records_ms) = (time_ms, Some(report.records_ms));
        Ok(Replayed { rows: rows.write(writer, time_ms, progress).await?, ..report })
    }

    /// Opens the newest base of `point` that is intact, and adds the problems of the newer ones to `skipped`. If none is intact,
    /// the error is that of the newest.
    async fn first_intact_base(
        &self,
        point: &RestorePoint,
        skipped: &mut Vec<String>,
    ) -> Result<(Object<Base>, LocalFile, ArchiveReader)> {
        let open = async |id| {
            let base = self.base(id).await?;
            let (file, (archive, ())) = self.archive(&base.header, ()).await?;
            Ok((base, file, archive))
        };
        let newest = open(&point.base).await;
        let Err(ShippingError::Unusable { name, problem }) = &newest else { return newest };
        skipped.push(format!("{name} {problem}"));
        for id in point.older_bases.iter().rev() {
            match open(id).await {
                Err(ShippingError::Unusable { name, problem }) => {
                    skipped.push(format!("{name} {problem}"))
                }
                opened => return opened,
            }
        }
        newest
    }
}

/// The rows of a replay. A key starts with its bucket, and a value with the bucket's number of flushes. Nothing follows that in a
/// deleted row.
struct Rows {
    sorter: Sorter,
    flushes: BTreeMap<u32, u32>,
    /// The size of all that was added.
    bytes: u64,
}

impl Rows {
    async fn add(&mut self, key: Vec<u8>, value: Vec<u8>) -> Result<()> {
        self.bytes += (key.len() + value.len()) as u64;
        Ok(self.sorter.add(key, value).await?)
    }

    /// Fails if the sort's next file could use disk space that a store needs. That file may be a merge of all earlier ones.
    fn check_space(&self, reserve: ReserveGuard) -> Result<()> {
        let (dir, bytes) = (std::env::temp_dir(), self.bytes + Pool::Sorting.bytes() as u64);
        let checked = File::open(&dir).and_then(|dir| reserve.guard(dir).check_space(bytes));
        checked.map_err(|cause| ShippingError::Storage {
            name: format!("{} (TMPDIR) for up to {bytes} more bytes", dir.display()),
            cause,
        })
    }

    async fn apply(&mut self, Bucket(bucket): Bucket, writes: &Writes) -> Result<()> {
        let flushes = self.flushes.entry(bucket).or_default();
        *flushes += u32::from(writes.is_flush());
        let mut rows = Vec::new();
        let mut add = |key: Vec<u8>, envelope: Option<Envelope<'_>>| {
            let value = envelope.map(|envelope| envelope.encode()).unwrap_or_default();
            rows.push((prefixed(bucket, &key), prefixed(*flushes, &value)));
        };
        for_each_record(writes, |key, envelope| add(archive_key(&key), envelope))?;
        for part in writes.parts() {
            let name = part.entity()?;
            part.for_each(|clustering, value| {
                let envelope = value.map(|value| Envelope::of_entity(clustering, value));
                add(stored_key::encode(RowKind::Entity, name, clustering), envelope);
            })?;
        }
        for (key, value) in rows {
            self.add(key, value).await?;
        }
        Ok(())
    }

    /// Writes the rows that a backup at `time_ms` would have had, and returns their number.
    async fn write(
        self,
        mut writer: Box<ArchiveWriter>,
        time_ms: u64,
        progress: OnProgress<'_>,
    ) -> Result<u64> {
        let (mut sorted, mut live) =
            (self.sorter.finish().await?, LiveRows::new(Arc::new(ManualClock::new(time_ms))));
        while let Some(page) = sorted.next_page().await? {
            let mut by_bucket = BTreeMap::<_, Vec<_>>::new();
            for (key, value) in page {
                let ((bucket, key), (flushes, value)) = (split(key), split(value));
                let is_flushed = RowKind::of(&key)? == RowKind::Entity
                    && self.flushes.get(&bucket) > Some(&flushes);
                let row = StoredRow { key, value };
                if !is_flushed && !row.value.is_empty() && live.accepts_with_replies(&row)? {
                    by_bucket.entry(bucket).or_default().push(row);
                }
            }
            for (bucket, rows) in by_bucket.into_iter().map(to_save) {
                let count;
                (writer, count) = writer.add(bucket, without_old_results(rows, time_ms)).await?;
                progress(ReplayProgress::Archive(count));
            }
        }
        Ok(writer.finish().await?)
    }
}

/// Returns the time of the first copy of records after `time_ms`, or `u64::MAX`.
fn first_copy_after(runs: &[Run], time_ms: u64) -> u64 {
    let later = runs.iter().flat_map(|run| &run.entries).filter(|entry| entry.time_ms > time_ms);
    let copies = later.filter(|entry| entry.writes.as_ref().and_then(Writes::records).is_some());
    copies.map(|entry| entry.time_ms).min().unwrap_or(u64::MAX)
}

fn prefixed(number: u32, bytes: &[u8]) -> Vec<u8> {
    [&number.to_be_bytes(), bytes].concat()
}

/// The inverse of [`prefixed`].
fn split(mut bytes: Vec<u8>) -> (u32, Vec<u8>) {
    let Some(number) = bytes.first_chunk().copied() else { return (0, bytes) };
    bytes.drain(..number.len());
    (u32::from_be_bytes(number), bytes)
}
