//! Turns a base and its segments into an ordinary archive.
//!
//! All rows go through an external sort that keeps the last write of each key, so the memory doesn't depend on their number. A row
//! carries the number of flushes that its bucket has had, and counts only if no other has followed.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use futures_util::TryStreamExt;
use kvs_consistency::internal::{ERASURES, Sorter};
use kvs_core::env::ManualClock;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::internal::two_phase;
use kvs_core::memory::Pool;
use kvs_core::store::ReserveGuard;
use kvs_core::{RowKind, StoredRow};
use kvs_macros::boxed;
use kvs_rng::hash::{Bucket, Hashing};
use kvs_rng::log::Writes;
use kvs_rng::log::shipping::Run;
use serde::Serialize;

use super::entries::{Cut, Selected};
use super::error::{Result, ShippingError};
use super::format::{Base, Object};
use super::intents::{Intents, steps_in};
use super::locate::RestorePoint;
use super::repository::Repository;
use super::storage::LocalFile;
use super::unfinished::{Unfinished, markers_in};
use crate::archive::cluster::{archive_key, ring_key, to_save, without_old_results};
use crate::archive::erasures::{LATER_ERASURES, LogRows};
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
    /// It has all writes of records before this time, and may have later ones. In version 1, that is the time of the base.
    pub records_ms: u64,
    /// The short id of the cluster.
    pub cluster: String,
    /// The number of the chain.
    pub chain: u64,
    /// What is wrong with each newer base that could not be used.
    pub skipped_bases: Vec<String>,
    /// Why the archive may lack erasures that came after its time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unread_erasures: Option<String>,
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
    /// temporary directory for twice the uncompressed base and segments. A time inside a restore or a flush is refused,
    /// and so is one at which the entries have only a part of a transaction.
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
        let (base, file, archive) = self.first_intact_base(point, &mut skipped_bases).await?;
        let (base_records_ms, Object { header: base, extension, .. }) = (base.records_ms(), base);
        let base_ms = base.id.time_ms;
        let mut report = Replayed {
            time_ms,
            cluster: point.last.cluster.clone(),
            chain: point.last.chain,
            skipped_bases,
            base: self.storage.describe(&base.archive),
            ..Replayed::default()
        };
        let (mut rows, mut known) = (Rows::new(), (base.id.clone(), LogRows::new()));

        let (mut pages, mut count) = (archive.all_pages(|_| {}), 0);
        while let Some(page) = pages.try_next().await? {
            rows.check_space(reserve)?;
            count += page.len() as u64;
            for StoredRow { key, value } in page {
                let (kind, decoded) = ring_key(&key)?;
                let (name, clustering) = (decoded.partition(), decoded.clustering());
                let bucket = base.hashing.bucket(name);
                if kind == RowKind::Entity && two_phase::Row::is_key(name, clustering) {
                    let payload = Envelope::decode(&value)?.payload;
                    rows.intents.add_base_row(name, clustering, payload)?;
                }
                if kind == RowKind::Entity && name == ERASURES {
                    known.1.insert(clustering.to_vec(), value.clone());
                }
                rows.add(prefixed(bucket.0, &key), prefixed(0, &value)).await?;
            }
            progress(ReplayProgress::Base(count));
        }
        drop((pages, file));
        rows.intents.end_base();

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
                for Selected { time_ms, writes, .. } in cut.select(run) {
                    rows.intents.add(steps_in(&writes)?, time_ms);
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
        report.records_ms = records_ms.map_or(0, |ms| ms.min(time_ms)).max(base_records_ms);
        unfinished.note_records(report.records_ms, time_ms);
        if let Some(refusal) = unfinished.refusal(time_ms) {
            return Err(refusal);
        }
        rows.finish_intents(base.hashing).await?;
        let later = self.later_erasures(point, &known).await?;
        report.unread_erasures = later.problem;
        for (clustering, envelope) in later.rows {
            let key = stored_key::encode(RowKind::Entity, LATER_ERASURES, &clustering);
            rows.put(base.hashing.bucket(LATER_ERASURES).0, &key, Some(envelope)).await?;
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
    intents: Intents,
    /// The size of all that was added.
    bytes: u64,
}

impl Rows {
    fn new() -> Self {
        let (flushes, intents) = Default::default();
        Self { sorter: Sorter::keeping_last(), flushes, intents, bytes: 0 }
    }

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
        *self.flushes.entry(bucket).or_default() += u32::from(writes.is_flush());
        let mut records = Vec::new();
        for_each_record(writes, |key, it| {
            records.push((archive_key(&key), it.map(|it| it.encode())))
        })?;
        for (key, envelope) in records {
            self.put(bucket, &key, envelope).await?;
        }
        for part in writes.parts() {
            let (name, mut rows) = (part.entity()?, Vec::new());
            part.for_each(|clustering, value| rows.push((clustering, value)))?;
            for (clustering, value) in rows {
                self.put_entity_row(bucket, name, clustering, value).await?;
            }
        }
        Ok(())
    }

    /// Adds a write of a row after the bucket's last flush, with `None` for a delete.
    async fn put(&mut self, bucket: u32, key: &[u8], envelope: Option<Vec<u8>>) -> Result<()> {
        let flushes = self.flushes.get(&bucket).copied().unwrap_or_default();
        self.add(prefixed(bucket, key), prefixed(flushes, &envelope.unwrap_or_default())).await
    }

    async fn put_entity_row(
        &mut self,
        bucket: u32,
        name: &[u8],
        clustering: &[u8],
        value: Option<&[u8]>,
    ) -> Result<()> {
        let envelope = value.map(|value| Envelope::of_entity(clustering, value).encode());
        self.put(bucket, &stored_key::encode(RowKind::Entity, name, clustering), envelope).await
    }

    /// Applies the intents of the transactions that have committed.
    async fn finish_intents(&mut self, hashing: Hashing) -> Result<()> {
        for (branch, intent) in std::mem::take(&mut self.intents).committed()? {
            let Bucket(bucket) = hashing.bucket(&branch.log.0);
            for entity in &intent.entities {
                for (clustering, value) in entity.rows() {
                    self.put_entity_row(bucket, &entity.name.0, clustering, value).await?;
                }
            }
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
                if !is_flushed && !row.value.is_empty() && live.is_saved(&row)? {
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
