//! Finds, reads and verifies the objects of the continuous backups in one storage.

use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::blocking;
use kvs_macros::boxed;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::error::{Result, ShippingError, time};
use super::format::{self, BASES, BYTES_MAX, Base, BaseId, Object, Segment, SegmentId, short_id};
use super::storage::{LocalFile, Storage};
use crate::archive::ArchiveError;
use crate::archive::read::{ArchiveReader, Visitor, seal};

/// The time limit for reading or writing a segment, and for a listing.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) const MISSING: &str = "is missing";

/// The continuous backups in one storage. Clones share it.
#[derive(Clone)]
pub struct Repository(pub(super) Arc<dyn Storage>);

/// The time to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Until {
    /// The end of the latest chain that has a base.
    Latest,
    /// Milliseconds since 1970 UTC. Changes at exactly that time are included.
    Time(u64),
}

/// The times that one chain can restore, including both ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Span {
    /// The short id of the cluster.
    pub cluster: String,
    /// The time of the oldest base.
    pub from_ms: u64,
    /// The time up to which the last intact segment is complete.
    pub until_ms: u64,
}

impl fmt::Display for Span {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{} to {} of cluster {}", time(self.from_ms), time(self.until_ms), self.cluster)
    }
}

/// A time that can be restored, and the base to start from.
#[derive(Clone, Debug)]
pub struct RestorePoint {
    /// The time of the entities and files.
    pub time_ms: u64,
    pub(super) base: BaseId,
}

impl RestorePoint {
    /// Returns the time of the records.
    pub fn records_ms(&self) -> u64 {
        self.base.time_ms
    }
}

/// A chain that has a base.
pub(super) struct Chain {
    pub(super) span: Span,
    /// Oldest first.
    pub(super) bases: Vec<BaseId>,
    /// The last intact segment.
    pub(super) last: SegmentId,
    /// What is wrong with the segment after it, if there is one.
    damage: Option<ShippingError>,
}

impl Repository {
    /// Wraps a storage, without using it.
    pub fn new(storage: Arc<dyn Storage>) -> Self {
        Self(storage)
    }

    /// Returns the spans of all clusters. It reads only the end of each chain, so a replay may still find damage.
    #[boxed]
    pub async fn spans(&self) -> Result<Vec<Span>> {
        match self.chains(None, None).await {
            Err(ShippingError::NoBackup { .. }) => Ok(Vec::new()),
            chains => Ok(chains?.into_iter().map(|chain| chain.span).collect()),
        }
    }

    /// Checks that a time can be restored. `cluster` is needed if the backups of several clusters have that time.
    pub async fn locate(&self, cluster: Option<&str>, until: Until) -> Result<RestorePoint> {
        self.locate_from(cluster, until, None).await
    }

    /// Like [`locate`](Self::locate). A segment that is `known` to have been stored shortens the listing, and excludes
    /// earlier chains.
    #[boxed]
    pub(super) async fn locate_from(
        &self,
        cluster: Option<&str>,
        until: Until,
        known: Option<&SegmentId>,
    ) -> Result<RestorePoint> {
        let mut chains = self.chains(cluster, known).await?;
        let (spans, wanted) =
            (describe(&chains), if let Until::Time(ms) = until { Some(ms) } else { None });
        if let Some(ms) = wanted {
            let is_covered =
                chains.iter().any(|it| (it.span.from_ms..=it.span.until_ms).contains(&ms));
            chains.retain(|it| {
                it.span.from_ms <= ms
                    && (ms <= it.span.until_ms || !is_covered && it.damage.is_some())
            });
        }
        check_one_cluster(&chains)?;
        let outside = ShippingError::OutsideSpan { time_ms: wanted.unwrap_or_default(), spans };
        let Some(Chain { span, bases, damage, .. }) = chains.pop() else { return Err(outside) };
        if let Some(damage) = damage.filter(|_| wanted.is_none_or(|ms| ms > span.until_ms)) {
            return Err(damage);
        }
        let time_ms = wanted.unwrap_or(span.until_ms);
        let base = bases.into_iter().rfind(|base| base.time_ms <= time_ms).ok_or(outside)?;
        Ok(RestorePoint { time_ms, base })
    }

    /// Returns the chains of one cluster or of all, oldest first. There is at least one.
    pub(super) async fn chains(
        &self,
        cluster: Option<&str>,
        known: Option<&SegmentId>,
    ) -> Result<Vec<Chain>> {
        let (bases, mut chains) = (self.bases(cluster).await?, Vec::new());
        for bases in bases.chunk_by(|one, next| one.after.is_in_chain_of(&next.after)) {
            let (Some(oldest), Some(newest)) = (bases.first(), bases.last()) else { continue };
            if known.is_some_and(|it| {
                it.cluster == newest.after.cluster && it.chain > newest.after.chain
            }) {
                continue;
            }
            let known =
                known.filter(|it| it.is_in_chain_of(&newest.after)).map_or(0, |it| it.number);
            // A base is published only after the segment that follows it.
            let first = newest.after.next();
            let from = first.at(first.number.max(known));
            let mut last = self.last_after(&from).await?.unwrap_or(from);
            let (mut until_ms, mut damage) = (newest.time_ms, None);
            while last >= first {
                match self.existing_segment(&last).await {
                    Ok(segment) => {
                        until_ms = until_ms.max(segment.header.complete_ms);
                        break;
                    }
                    Err(error @ ShippingError::Unusable { .. }) => damage = Some(error),
                    Err(error) => return Err(error),
                }
                let earlier =
                    self.segments_after(&newest.after).await?.into_iter().rfind(|it| *it < last);
                last = earlier.unwrap_or_else(|| newest.after.clone());
            }
            let span = Span { cluster: last.cluster.clone(), from_ms: oldest.time_ms, until_ms };
            chains.push(Chain { span, bases: bases.to_vec(), last, damage });
        }
        if chains.is_empty() {
            return Err(ShippingError::NoBackup {
                location: self.0.describe(""),
                cluster: cluster.map(str::to_owned),
            });
        }
        Ok(chains)
    }

    /// Lists the bases of one cluster or of all, in order.
    pub(super) async fn bases(&self, cluster: Option<&str>) -> Result<Vec<BaseId>> {
        let (files, cluster) = (self.list(BASES, "").await?, short_id(cluster.unwrap_or_default()));
        let mut bases = Vec::from_iter(files.iter().filter_map(|file| BaseId::parse(file)));
        bases.retain(|base| base.after.cluster.starts_with(&cluster));
        bases.sort();
        Ok(bases)
    }

    /// Returns the last segment of a chain, if it comes after `id`.
    pub(super) async fn last_after(&self, id: &SegmentId) -> Result<Option<SegmentId>> {
        let (dir, end) = (id.dir(), id.at(u64::MAX));
        let files = self.timed(&dir, self.0.list_until(&dir, &id.file(), &end.file())).await?;
        Ok(files.iter().filter_map(|file| id.sibling(file)).max())
    }

    /// Lists a cluster's segments after `id` in order, including those of later chains.
    pub(super) async fn segments_after(&self, id: &SegmentId) -> Result<Vec<SegmentId>> {
        let files = self.list(&id.dir(), &id.file()).await?;
        let mut segments = Vec::from_iter(files.iter().filter_map(|file| id.sibling(file)));
        segments.sort();
        Ok(segments)
    }

    /// Reads a segment, and checks that it is the one that its name says.
    pub(super) async fn segment(&self, id: &SegmentId) -> Result<Option<Segment>> {
        let segment: Option<Segment> = self.read(&id.name()).await?;
        segment.iter().try_for_each(|it| self.check_id(&id.name(), id, &it.header.id))?;
        Ok(segment)
    }

    pub(super) async fn existing_segment(&self, id: &SegmentId) -> Result<Segment> {
        self.segment(id).await?.ok_or_else(|| self.unusable(&id.name(), MISSING))
    }

    pub(super) async fn base(&self, id: &BaseId) -> Result<Base> {
        let base: Base =
            self.read(&id.name()).await?.ok_or_else(|| self.unusable(&id.name(), MISSING))?.header;
        self.check_id(&id.name(), &id.after, &base.id.after)?;
        Ok(base)
    }

    fn check_id(&self, name: &str, expected: &SegmentId, found: &SegmentId) -> Result<()> {
        if found.cluster != expected.cluster {
            let problem = format!("belongs to another cluster, {}", found.cluster.escape_default());
            return Err(self.unusable(name, problem));
        }
        if found != expected {
            return Err(
                self.unusable(name, format!("is misplaced: it was stored as {}", found.file()))
            );
        }
        Ok(())
    }

    /// Fetches and verifies the archive of a base. The file must be kept while the reader is used.
    pub(super) async fn archive<V: Visitor>(
        &self,
        base: &Base,
        visitor: V,
    ) -> Result<(LocalFile, (ArchiveReader, V))> {
        let name = &base.archive;
        let failed = |cause: io::Error| match cause.kind() {
            ErrorKind::NotFound => self.unusable(name, MISSING),
            _ => self.failed(name, cause),
        };
        let file = self.0.fetch(name).await.map_err(failed)?;
        if seal_of((*file).as_ref()).await.map_err(failed)? != base.seal {
            return Err(self.unusable(name, "is truncated, or is another archive"));
        }
        match ArchiveReader::open((*file).as_ref(), visitor).await {
            Err(crate::Error::Archive(ArchiveError::Refused { problem, .. })) => {
                Err(self.unusable(name, format!("is damaged: {problem}")))
            }
            opened => Ok((file, opened?)),
        }
    }

    async fn read<H: DeserializeOwned + Send + 'static>(
        &self,
        name: &str,
    ) -> Result<Option<Object<H>>> {
        let Some(bytes) = self.timed(name, self.0.read(name, BYTES_MAX)).await? else {
            return Ok(None);
        };
        blocking(move || format::decode(&bytes))
            .await
            .map(Some)
            .map_err(|problem| self.unusable(name, problem))
    }

    pub(super) async fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool> {
        self.timed(name, self.0.create(name, bytes)).await
    }

    pub(super) async fn exists(&self, name: &str) -> Result<bool> {
        self.timed(name, self.0.exists(name)).await
    }

    pub(super) async fn list(&self, dir: &str, after: &str) -> Result<Vec<String>> {
        self.timed(dir, self.0.list(dir, after)).await
    }

    async fn timed<T>(&self, name: &str, call: impl Future<Output = io::Result<T>>) -> Result<T> {
        let result = timeout(TIMEOUT, call).await.unwrap_or_else(|late| Err(late.into()));
        result.map_err(|cause| self.failed(name, cause))
    }

    pub(super) fn failed(&self, name: &str, cause: io::Error) -> ShippingError {
        ShippingError::Storage { name: self.0.describe(name), cause }
    }

    pub(super) fn unusable(&self, name: &str, problem: impl Into<String>) -> ShippingError {
        ShippingError::Unusable { name: self.0.describe(name), problem: problem.into() }
    }
}

/// Returns the checksum at the end of an archive, or nothing if it has none.
pub(super) async fn seal_of(archive: &Path) -> io::Result<Vec<u8>> {
    let archive = archive.to_owned();
    blocking(move || Ok(seal(&mut File::open(archive)?)?.map(Vec::from).unwrap_or_default())).await
}

pub(super) fn check_one_cluster(chains: &[Chain]) -> Result<()> {
    if chains.is_sorted_by(|one, next| one.span.cluster == next.span.cluster) {
        return Ok(());
    }
    Err(ShippingError::SeveralClusters { spans: describe(chains) })
}

pub(super) fn describe(chains: &[Chain]) -> String {
    Vec::from_iter(chains.iter().map(|chain| chain.span.to_string())).join(", ")
}
