//! Finds the erasures that a continuous backup has after the time of a replay or a promotion, so that those repeat them.
//!
//! The log of erasures only grows. So its newest state has them all: that of the newest base, plus the segments after it.

use std::io::ErrorKind;

use futures_util::TryStreamExt;
use kvs_consistency::internal::{ERASURES, Erasure};
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{CallOptions, RowKind, Snapshot, Store, StoredRow};
use kvs_macros::boxed;
use kvs_rng::hash::{Bucket, Hashing};
use kvs_rng::log::shipping::Offsets;

use super::entries::{Cut, Selected};
use super::error::{Result, ShippingError};
use super::format::{BaseId, Checksum, SegmentId};
use super::locate::{RestorePoint, Selector};
use super::repository::{Repository, intact};
use crate::archive::erasures::{LogRows, read_log};
use crate::kvs::Kvs;

/// The result of the search.
#[derive(Default)]
pub(super) struct LaterErasures {
    /// The rows of a log that has them. It may have earlier ones too.
    pub(super) rows: LogRows,
    /// Why a part of the backup could not be searched.
    pub(super) problem: Option<String>,
}

/// A base that the replay has read, and the rows of its log.
pub(super) type KnownBase = (BaseId, LogRows);

/// Adds a row of an archive to `log`, if it belongs to the log of erasures.
fn collect(log: &mut LogRows, row: &StoredRow) -> kvs_core::Result<()> {
    if let (RowKind::Entity, key) = stored_key::decode(&row.key)?
        && key.partition() == ERASURES
    {
        log.insert(key.clustering().to_vec(), row.value.clone());
    }
    Ok(())
}

impl Repository {
    /// Searches the rest of the backup of `point`, and those of the clusters that have replaced its cluster. Damage only ends
    /// the search, because an earlier time must stay restorable.
    #[boxed]
    pub(super) async fn later_erasures(
        &self,
        point: &RestorePoint,
        known: &KnownBase,
    ) -> Result<LaterErasures> {
        let SegmentId { cluster, chain, .. } = &point.last;
        let mut clusters = vec![(cluster.clone(), Some(*chain))];
        if point.replaced_ms.is_some() {
            let history = self.history(None).await?;
            clusters.extend(history.successors(cluster).map(|id| (id.to_owned(), None)));
        }
        let (store, mut found) = (Store::memory(), LaterErasures::default());
        let merged = Kvs::new(store.clone());
        for (cluster, chain) in clusters {
            let selector = Selector { cluster: Some(cluster), chain, target: None };
            let mut rows = LogRows::new();
            let read = self.read_newest_log(&selector, point.time_ms, Some(known), &mut rows).await;
            found.problem = lasting_problem(read)?.or(found.problem);
            let log = read_log(&rows).await?;
            Erasure::record(merged.entities(), &log, &CallOptions::default()).await?;
        }
        let mut pages = store.save();
        while let Some(page) = pages.try_next().await? {
            page.iter().try_for_each(|row| collect(&mut found.rows, row))?;
        }
        Ok(found)
    }

    /// Reads the last state of a cluster's log into `rows`, if that is later than `time_ms`. After an error, they have the last
    /// state before the damage.
    #[boxed]
    async fn read_newest_log(
        &self,
        selector: &Selector,
        time_ms: u64,
        known: Option<&KnownBase>,
        rows: &mut LogRows,
    ) -> Result<()> {
        let chains = self.select(selector, u64::MAX, None).await?.chains;
        let mut damage = None;
        for chain in chains.into_iter().rev() {
            damage = damage.or(chain.damage);
            if chain.span.until_ms <= time_ms {
                break;
            }
            for id in chain.bases.into_iter().rev() {
                let known = known.filter(|(known, _)| *known == id).map(|(_, rows)| rows);
                match self.read_log_from(&id, known, chain.last.number, rows).await {
                    Ok(()) => return damage.map_or(Ok(()), Err),
                    // An older base may be intact. It would lead to the same damaged segment, though.
                    Err(error @ ShippingError::Unusable { .. })
                        if rows.is_empty() && known.is_none() =>
                    {
                        damage = Some(error);
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        damage.map_or(Ok(()), Err)
    }

    /// Reads the log of the base `id` unless it is `known`, and applies the segments up to the number `last`.
    #[boxed]
    async fn read_log_from(
        &self,
        id: &BaseId,
        known: Option<&LogRows>,
        last: u64,
        rows: &mut LogRows,
    ) -> Result<()> {
        let base = self.base(id).await?.header;
        if let Some(known) = known {
            rows.clone_from(known);
        } else {
            let (_file, (archive, ())) = self.archive(&base, ()).await?;
            let mut pages = archive.all_pages(|_| {});
            while let Some(page) = pages.try_next().await? {
                page.iter().try_for_each(|row| collect(rows, row))?;
            }
        }
        let (bucket, cut) = (base.hashing.bucket(ERASURES), Cut::new(base.offsets, u64::MAX));
        self.apply_segments((base.id.after, last), Some(base.previous), bucket, cut, rows).await
    }

    /// Brings the `rows` of a standby's log from the segment `reached` and `time_ms` to the end of the backup. Returns why a part
    /// of that can't be read.
    #[boxed]
    pub(super) async fn advance_log(
        &self,
        (reached, time_ms): (SegmentId, u64),
        hashing: Hashing,
        rows: &mut LogRows,
    ) -> Result<Option<String>> {
        let advance = async {
            let later = self.segments_after(&reached).await?;
            let last = later.iter().rfind(|it| it.is_in_chain_of(&reached));
            // The standby may have only a part of its last round. Applying an entry again does no harm.
            let mut after = reached.clone();
            while after.number > 0
                && let Some(segment) = intact(self.existing_segment(&after).await)?
                && (after == reached || !segment.header.ends_round)
            {
                after.number -= 1;
            }
            let (range, all) = ((after, last.unwrap_or(&reached).number), Offsets::default());
            let (bucket, cut) = (hashing.bucket(ERASURES), Cut::new(all, u64::MAX));
            self.apply_segments(range, None, bucket, cut, rows).await?;
            if later.last() == last {
                return Ok(());
            }
            // After a gap, only a base has the whole log.
            let (cluster, chain) = (Some(reached.cluster.clone()), Some(reached.chain));
            let (selector, mut newest) =
                (Selector { cluster, chain, target: None }, LogRows::new());
            let read = self.read_newest_log(&selector, time_ms, None, &mut newest).await;
            if !newest.is_empty() {
                *rows = newest;
            }
            read
        };
        lasting_problem(advance.await)
    }

    /// Applies the entries that `cut` selects from the log's `bucket`, in the segments after `after` up to the number `last`.
    #[boxed]
    async fn apply_segments(
        &self,
        (after, last): (SegmentId, u64),
        previous: Option<Checksum>,
        bucket: Bucket,
        mut cut: Cut,
        rows: &mut LogRows,
    ) -> Result<()> {
        let mut segments = self.segments(after, last, previous);
        while let Some((_, runs)) = segments.try_next().await? {
            for run in runs.into_iter().filter(|run| run.bucket == bucket) {
                for Selected { writes, .. } in cut.select(run) {
                    for part in writes.parts() {
                        if part.entity()? == ERASURES {
                            part.for_each(|clustering, value| apply(rows, clustering, value))?;
                        }
                    }
                }
            }
        }
        Ok(())
    }
}

/// Separates the problems that no retry overcomes: damage, a missing key, and a full disk.
fn lasting_problem(read: Result<()>) -> Result<Option<String>> {
    let Err(error) = read else { return Ok(None) };
    let is_lasting = match &error {
        _ if error.is_bad_sector() => true,
        ShippingError::Storage { cause, .. } => {
            matches!(cause.kind(), ErrorKind::PermissionDenied | ErrorKind::StorageFull)
        }
        ShippingError::Store(_) => false,
        _ => true,
    };
    if is_lasting { Ok(Some(error.to_string())) } else { Err(error) }
}

/// Applies a write of a row, with `None` for a delete.
pub(super) fn apply(rows: &mut LogRows, clustering: &[u8], value: Option<&[u8]>) {
    match value {
        Some(value) => {
            rows.insert(clustering.to_vec(), Envelope::of_entity(clustering, value).encode())
        }
        None => rows.remove(clustering),
    };
}
