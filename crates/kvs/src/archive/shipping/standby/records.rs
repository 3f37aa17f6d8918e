//! Writes the records of a standby.

use std::collections::VecDeque;
use std::time::Duration;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use kvs_core::format::envelope::Envelope;
use kvs_core::{CallOptions, Key, RecordPlace, RecordRow};
use kvs_macros::boxed;
use kvs_rng::hash::Hashing;

use crate::archive::shipping::error::Result;
use crate::archive::shipping::format::SEGMENT_BYTES;
use crate::archive::snapshot::retried;
use crate::chunks;
use crate::kvs::Kvs;

/// The number of concurrent writes.
const AT_ONCE: usize = 64;
/// The number of writes that are collected before they start.
const WRITES_MAX: usize = 1_024;

/// Keys, each with its new envelope or `None` for a deletion.
type RecordWrites = Vec<(Key, Option<Vec<u8>>)>;

/// Writes records with the id `writer`.
#[boxed]
pub(super) async fn write_records(kvs: &Kvs, writer: u64, writes: RecordWrites) -> Result<()> {
    let write = |(key, envelope): (Key, Option<Vec<u8>>)| async move {
        let (envelope, mut options) =
            (envelope.as_deref().map(Envelope::decode).transpose()?, CallOptions::default());
        let ttl_ms = envelope
            .as_ref()
            .and_then(|it| it.expires_at_ms)
            .map(|at_ms| at_ms.saturating_sub(kvs.now_ms()));
        (options.restore, options.lasting) = (Some(writer), ttl_ms.map(Duration::from_millis));
        match envelope.filter(|_| ttl_ms != Some(0)) {
            Some(envelope) => {
                retried(|| kvs.records.put_with(&key, envelope.payload.to_vec(), &options)).await
            }
            None => retried(|| kvs.records.delete_with(&key, &options)).await,
        }
    };
    Ok(stream::iter(writes).map(Ok).try_for_each_concurrent(AT_ONCE, write).await?)
}

/// Makes the ring's records equal to those of a base. Both are ordered by bucket and key, so a merge finds the differences.
pub(super) struct RecordSync<'a> {
    kvs: &'a Kvs,
    writer: u64,
    hashing: Hashing,
    has_chunks: bool,
    /// The next existing records, and the cursor of those after them.
    existing: VecDeque<RecordRow>,
    cursor: Option<RecordPlace>,
    writes: RecordWrites,
    bytes: usize,
}

impl<'a> RecordSync<'a> {
    /// Without `has_chunks`, the existing chunks of files stay.
    pub(super) fn new(kvs: &'a Kvs, writer: u64, hashing: Hashing, has_chunks: bool) -> Self {
        let (existing, cursor) = (VecDeque::new(), Some(RecordPlace::default()));
        Self { kvs, writer, hashing, has_chunks, existing, cursor, writes: Vec::new(), bytes: 0 }
    }

    /// Takes the base's next record.
    pub(super) async fn add(&mut self, key: Key, envelope: Vec<u8>) -> Result<()> {
        self.delete_before(Some(&key)).await?;
        let existing = self.existing.pop_front_if(|it| it.key == key);
        if existing.is_some_and(|it| {
            Envelope { expires_at_ms: it.expires_at_ms, payload: &it.value }.encode() == envelope
        }) {
            return Ok(());
        }
        self.write(key, Some(envelope)).await
    }

    pub(super) async fn finish(mut self) -> Result<()> {
        self.delete_before(None).await?;
        write_records(self.kvs, self.writer, self.writes).await
    }

    /// Deletes the existing records before `end`, or all that are left.
    async fn delete_before(&mut self, end: Option<&Key>) -> Result<()> {
        let (kvs, hashing, mut options) = (self.kvs, self.hashing, CallOptions::default());
        options.restore = Some(self.writer);
        let is_before = |key: &Key| {
            end.is_none_or(|end| {
                (hashing.bucket(key.partition()), key) < (hashing.bucket(end.partition()), end)
            })
        };
        loop {
            while let Some(record) = self.existing.pop_front_if(|it| is_before(&it.key)) {
                self.write(record.key, None).await?;
            }
            let Some(cursor) = self.cursor.take_if(|_| self.existing.is_empty()) else {
                return Ok(());
            };
            let mut page = retried(|| kvs.record_page(cursor.clone(), &options)).await?;
            page.records.retain(|it| self.has_chunks || chunks::name(&it.key).is_none());
            (self.existing, self.cursor) = (page.records.into(), page.next);
        }
    }

    async fn write(&mut self, key: Key, envelope: Option<Vec<u8>>) -> Result<()> {
        self.bytes += envelope.as_ref().map_or(0, Vec::len);
        self.writes.push((key, envelope));
        if self.bytes < SEGMENT_BYTES && self.writes.len() < WRITES_MAX {
            return Ok(());
        }
        self.bytes = 0;
        write_records(self.kvs, self.writer, std::mem::take(&mut self.writes)).await
    }
}
