//! Reads, verifies and writes the objects of the continuous backups in one storage.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::DbaError;
use kvs_core::env::blocking;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::error::{Result, ShippingError};
use super::format::{
    self, BASES, BYTES_MAX, Base, BaseId, Object, Segment, SegmentId, damaged, short_id,
};
use super::history::Origin;
use super::storage::{LocalFile, Storage};
use crate::archive::ArchiveError;
use crate::archive::read::{ArchiveReader, Visitor, seal};

/// The time limit for reading or writing a segment, and for a listing.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum size of an object that holds JSON.
const JSON_BYTES_MAX: u64 = 64 << 10;

pub(super) const MISSING: &str = "is missing";

/// The continuous backups in one storage. Clones share it.
#[derive(Clone)]
pub struct Repository {
    pub(super) storage: Arc<dyn Storage>,
    /// The origins of chains that have been read, by file. They never change.
    pub(super) origins: Arc<Mutex<BTreeMap<String, Origin>>>,
}

impl Repository {
    /// Wraps a storage, without using it.
    pub fn new(storage: Arc<dyn Storage>) -> Self {
        Self { storage, origins: Arc::default() }
    }

    /// Returns the path or URL of the storage.
    pub(super) fn location(&self) -> String {
        self.storage.describe("")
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
        let files =
            self.timed(&dir, self.storage.list_until(&dir, &id.file(), &end.file())).await?;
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

    /// Reads the watermark of the chain of `id`, whichever segment it follows.
    pub(super) async fn last_watermark(&self, id: &SegmentId) -> Result<Option<Segment>> {
        self.read(&id.watermark_name()).await
    }

    /// Returns the segment after `last` that the watermark proves to have been stored, if it is gone.
    pub(super) async fn lost_after(&self, last: &SegmentId) -> Result<Option<SegmentId>> {
        let named = intact(self.last_watermark(last).await)?.flatten().map(|it| it.header.id);
        let Some(named) = named.filter(|it| it.is_in_chain_of(last) && it > last) else {
            return Ok(None);
        };
        // The chain may have grown since `last` was listed.
        Ok((!self.exists(&named.name()).await?).then_some(named))
    }

    /// Reads the chain's watermark, if it follows the segment `id`. A damaged one only shortens the span.
    pub(super) async fn watermark(&self, id: &SegmentId) -> Result<Option<Segment>> {
        let watermark = intact(self.last_watermark(id).await)?.flatten();
        Ok(watermark.filter(|it| it.header.id == *id))
    }

    /// Reads the watermark that extends `segment`, if there is one.
    pub(super) async fn watermark_of(&self, segment: &Segment) -> Result<Option<Segment>> {
        if segment.extension.is_none() {
            return Ok(None);
        }
        Ok(self.watermark(&segment.header.id).await?.filter(|it| {
            it.header.previous == segment.checksum
                && it.header.complete_ms > segment.header.complete_ms
        }))
    }

    /// Returns the time up to which the chain of the segment `known` is complete, if its last segment is intact.
    pub(super) async fn end_ms(&self, known: &SegmentId) -> Result<Option<u64>> {
        let last = self.last_after(known).await?.unwrap_or_else(|| known.clone());
        let Some(last) = intact(self.existing_segment(&last).await)? else { return Ok(None) };
        Ok(Some(self.watermark_of(&last).await?.unwrap_or(last).header.complete_ms))
    }

    pub(super) async fn base(&self, id: &BaseId) -> Result<Object<Base>> {
        let base: Object<Base> =
            self.read(&id.name()).await?.ok_or_else(|| self.unusable(&id.name(), MISSING))?;
        self.check_id(&id.name(), &id.after, &base.header.id.after)?;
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
        let file = self.storage.fetch(name).await.map_err(failed)?;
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
        let Some(bytes) = self.timed(name, self.storage.read(name, BYTES_MAX)).await? else {
            return Ok(None);
        };
        blocking(move || format::decode(&bytes))
            .await
            .map(Some)
            .map_err(|problem| self.unusable(name, problem))
    }

    /// Reads an object that holds JSON.
    pub(super) async fn read_json<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let bytes = self.timed(name, self.storage.read(name, JSON_BYTES_MAX)).await?;
        let parsed = bytes.map(|bytes| serde_json::from_slice(&bytes)).transpose();
        parsed.map_err(|problem| self.unusable(name, damaged(problem)))
    }

    /// Overwrites an object, and returns whether the storage keeps its earlier versions.
    pub(super) async fn replace(&self, name: &str, bytes: Vec<u8>) -> Result<bool> {
        self.timed(name, self.storage.replace(name, bytes)).await
    }

    /// Deletes files. That may take minutes, so the caller sets the time limit.
    pub(super) async fn delete(&self, dir: &str, files: Vec<String>) -> Result<()> {
        if files.is_empty() {
            return Ok(());
        }
        self.storage.delete(dir, files).await.map_err(|cause| self.failed(dir, cause))
    }

    /// Lists all segments of the cluster of `id` in order. That may take minutes, so the caller sets the time limit.
    pub(super) async fn all_segments(&self, id: &SegmentId) -> Result<Vec<SegmentId>> {
        let dir = id.dir();
        let files = self.storage.list(&dir, "").await.map_err(|cause| self.failed(&dir, cause))?;
        let mut segments = Vec::from_iter(files.iter().filter_map(|file| id.sibling(file)));
        segments.sort();
        Ok(segments)
    }

    pub(super) async fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool> {
        self.timed(name, self.storage.create(name, bytes)).await
    }

    pub(super) async fn exists(&self, name: &str) -> Result<bool> {
        self.timed(name, self.storage.exists(name)).await
    }

    pub(super) async fn list(&self, dir: &str, after: &str) -> Result<Vec<String>> {
        self.timed(dir, self.storage.list(dir, after)).await
    }

    async fn timed<T>(&self, name: &str, call: impl Future<Output = io::Result<T>>) -> Result<T> {
        let result = timeout(TIMEOUT, call).await.unwrap_or_else(|late| Err(late.into()));
        result.map_err(|cause| self.failed(name, cause))
    }

    pub(super) fn failed(&self, name: &str, cause: io::Error) -> ShippingError {
        match cause.kind() {
            ErrorKind::InvalidData => self.unusable(name, damaged(cause)),
            _ => ShippingError::Storage { name: self.storage.describe(name), cause },
        }
    }

    pub(super) fn unusable(&self, name: &str, problem: impl Into<String>) -> ShippingError {
        ShippingError::Unusable { name: self.storage.describe(name), problem: problem.into() }
    }
}

/// Returns the checksum at the end of an archive, or nothing if it has none.
pub(super) async fn seal_of(archive: &Path) -> io::Result<Vec<u8>> {
    let archive = archive.to_owned();
    blocking(move || Ok(seal(&mut File::open(archive)?)?.map(Vec::from).unwrap_or_default())).await
}

/// Returns `None` for an object that is missing or damaged.
pub(super) fn intact<T>(read: Result<T>) -> Result<Option<T>> {
    match read {
        Err(ShippingError::Unusable { .. }) => Ok(None),
        read => read.map(Some),
    }
}

/// Separates the problem of an unusable object from the failures of the storage.
pub(super) fn damage<T>(read: Result<T>) -> Result<Result<T, String>> {
    match read {
        Err(ShippingError::Unusable { name, problem }) => Ok(Err(format!("{name} {problem}"))),
        read => read.map(Ok),
    }
}

pub(super) fn json(value: &impl Serialize) -> Result<Vec<u8>> {
    Ok(serde_json::to_vec(value)
        .map_err(|error| DbaError::encode("state of log shipping", error))?)
}
