//! Saves an archive that segments can be applied to.
//!
//! An ordinary archive leaves out unfinished builds, timers, old replies and the rows of expired keys. Later entries may depend on
//! any of those, so a base has every row.

use std::path::Path;
use std::time::Duration;

use futures_util::future::join;
use kvs_core::SnapshotPage;
use kvs_macros::boxed;
use kvs_rng::log::shipping::Offsets;
use tokio::time::{Instant, sleep};

use super::peers::Request;
use super::shipper::Shipper;
use crate::archive::ArchiveError;
use crate::archive::cluster::to_save;
use crate::archive::shipping::error::{Result, refused};
use crate::archive::shipping::format::{self, Base, BaseId, Extension, Segment, SegmentId};
use crate::archive::shipping::repository::{intact, seal_of};
use crate::archive::snapshot::{ClusterSnapshot, archived, retried};
use crate::archive::write::ArchiveWriter;

/// How long a base waits for each segment, and the pause between two looks.
const WAIT_MAX: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(250);
/// An entry that isn't shipped this long after the snapshot was never committed.
const COMMIT_MAX_MS: u64 = 10_000;

/// An archive that becomes a base once it is stored and [published](Shipper::publish_base).
#[derive(Debug)]
pub struct SavedBase {
    /// The number of rows.
    pub rows: u64,
    /// The keys that are left out because they can't be read.
    pub unreadable: Option<String>,
    base: Base,
    extension: Option<Extension>,
}

impl Shipper {
    /// Saves a snapshot of the ring to the local file `path`. It can also be restored like any other archive.
    #[boxed]
    pub async fn save_base(&self, path: &Path) -> Result<SavedBase> {
        let (kvs, (node, layout)) = (&self.task.kvs, self.task.ring()?);
        let last = self.tail(&SegmentId::start_of(&layout)).await?;
        let last = last.ok_or_else(|| {
            refused("the destination has no segment yet; all nodes must reach the same one")
        })?;
        // All writes of records that the snapshot lacks are in the log only if that had them before.
        let extension = last.records_ms.map(|ms| self.extension(0, ms, 0));
        let mut writer = ArchiveWriter::create(path, kvs.reserve_guard().await?).await?;
        writer.is_base = true;
        let snapshot = ClusterSnapshot::take(kvs).await?;
        let snapshot = snapshot.ok_or_else(|| {
            refused("a continuous backup needs a backend with snapshots on all nodes")
        })?;
        let id = BaseId {
            after: last.header.id,
            time_ms: kvs.env.clock.agreed_ms().max(last.header.complete_ms),
        };

        let (mut offsets, mut cursor) = (Offsets::default(), Some(Vec::new()));
        while let Some(at) = cursor {
            let (SnapshotPage { bucket, rows, next }, chosen) =
                retried(|| node.read_base(snapshot.id, &at)).await?;
            let (bucket, rows) =
                to_save((bucket, rows.into_iter().map(archived).collect::<Result<_, _>>()?));
            (writer, _) = writer.add(bucket, rows).await?;
            offsets.0.extend(chosen.0);
            cursor = next;
        }
        snapshot.release().await;
        let (rows, unreadable) = match writer.finish().await {
            Err(crate::Error::Archive(ArchiveError::Incomplete { rows, keys, .. })) => {
                (rows, Some(keys))
            }
            rows => (rows?, None),
        };
        let seal = seal_of(path).await;
        let seal = seal.map_err(|source| {
            crate::Error::from(ArchiveError::Io { path: path.to_owned(), source })
        })?;
        let base = Base {
            id,
            previous: last.checksum,
            archive: String::new(),
            seal,
            hashing: layout.hashing(),
            offsets,
        };
        Ok(SavedBase { rows, unreadable, base, extension })
    }

    /// Makes the stored archive with the name `archive` a base. Waits until the entries that it includes are shipped.
    #[boxed]
    pub async fn publish_base(&self, saved: SavedBase, archive: &str) -> Result<()> {
        let mut base = Base { archive: archive.to_owned(), ..saved.base };
        base.id.time_ms = self.confirm(&base).await?;
        self.repository()?
            .create(&base.id.name(), format::encode(&base, saved.extension, &[])?.0)
            .await
            .map(drop)
    }

    /// Returns the names of the archives of this cluster's intact bases.
    #[boxed]
    pub async fn base_archives(&self) -> Result<Vec<String>> {
        let (repository, current) = (self.repository()?, SegmentId::start_of(&self.task.ring()?.1));
        let mut archives = Vec::new();
        for id in repository.bases(Some(&current.cluster)).await? {
            archives.extend(intact(repository.base(&id).await)?.map(|base| base.header.archive));
        }
        Ok(archives)
    }

    /// Waits for a segment. A short outage of the storage must not waste an archive that is already stored.
    /// An idle ring stores a segment only on request, and that one must be complete up to `time_ms`.
    async fn await_segment(&self, id: &SegmentId, time_ms: u64) -> Result<Segment> {
        let until = Instant::now() + WAIT_MAX;
        loop {
            let error = match self.repository()?.segment(id).await {
                Ok(Some(segment)) => return Ok(segment),
                Ok(None) => {
                    refused("the archive can't be a base, because log shipping has stopped")
                }
                Err(error) => error,
            };
            if Instant::now() >= until || self.task.ring()?.1.shipping().chain != id.chain {
                return Err(error);
            }
            join(self.peers.ask::<()>(Request::Hurry(time_ms)), sleep(PAUSE)).await;
        }
    }

    /// Finds the last entries of `base` in the chain, and returns a time that includes them all. A snapshot that was taken during a
    /// failover may have an entry that the next owner discards.
    async fn confirm(&self, base: &Base) -> Result<u64> {
        let repository = self.repository()?;
        let mut last = self.await_segment(&base.id.after, 0).await?.header;
        let buckets = base.offsets.0.keys().chain(last.offsets.0.keys());
        let mut unseen =
            Offsets(buckets.map(|bucket| (*bucket, base.offsets.get(*bucket))).collect());
        unseen.0.retain(|bucket, offset| last.offsets.get(*bucket) != *offset);
        let mut time_ms = base.id.time_ms;
        // If a round was in progress, the base includes entries up to its end.
        let mut is_in_round = !last.ends_round;
        loop {
            let next =
                self.await_segment(&last.id.next(), time_ms.max(last.complete_ms + 1)).await?;
            let runs;
            (Segment { header: last, .. }, runs) = repository.entries(next).await?;
            for run in runs {
                let wanted = unseen.get(run.bucket);
                if let Some(entry) = run.entries.iter().find(|entry| entry.offset == wanted) {
                    time_ms = time_ms.max(entry.time_ms);
                    unseen.0.remove(&run.bucket);
                }
            }
            if last.ends_round && std::mem::take(&mut is_in_round) {
                time_ms = time_ms.max(last.complete_ms);
            }
            if unseen.0.is_empty() && last.ends_round && last.complete_ms >= time_ms {
                return Ok(time_ms);
            }
            if last.complete_ms > time_ms + COMMIT_MAX_MS {
                return Err(refused(
                    "the archive can't be a base, because it has a write that a failover has discarded",
                ));
            }
        }
    }
}
