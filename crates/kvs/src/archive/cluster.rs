//! Converts between a cluster's data and the rows of an embedded store, which archives contain.

use std::future::ready;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, select};
use futures_util::stream::{FuturesUnordered, iter};
use futures_util::{StreamExt, TryStreamExt};
use kvs_consistency::EntityLoader;
use kvs_consistency::internal::StoredReplies;
use kvs_core::entity::{EntityName, Names, Place};
use kvs_core::env::uncancelled;
use kvs_core::file::Files;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::internal::replies::evict_if_old;
use kvs_core::{
    BoxStream, CallOptions, Dba, DbaError, Key, RecordPage, RecordPlace, RecordRow, Result,
    RowKind, StoredRow, stream,
};
use kvs_macros::boxed;

use super::batches::{REQUESTS_MAX, SINGLES_AT_ONCE};
use super::directories;
use super::live_rows::is_reply;
use super::plan::Row;
use crate::chunks::{self, Chunks};
use crate::kvs::{Kvs, Mode};

/// The number of names per listing request.
const NAMES: u32 = 1_024;
/// The number of entities whose first page is read concurrently.
const READ_AT_ONCE: usize = 16;
/// The maximum bytes in flight, although a single write may be larger. A slow disk must be able to write
/// them before the replicas time out.
const BYTES_AT_ONCE: usize = 8 << 20;

/// A bucket's number, and some of its rows.
pub(super) type BucketRows = (u32, Vec<StoredRow>);

impl Kvs {
    /// Returns one page of a cluster's records, starting at the cursor `place` and going bucket by bucket. File chunks
    /// are included.
    #[boxed]
    pub async fn record_page(
        &self,
        place: RecordPlace,
        options: &CallOptions,
    ) -> Result<RecordPage> {
        self.check_records()?;
        match &self.mode {
            Mode::Embedded { .. } => {
                let operation = "reading records by bucket";
                Err(DbaError::Unsupported { operation, on: "in an embedded store" })
            }
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => node.ring().records(place, options).await,
            #[cfg(feature = "client")]
            Mode::Client(servers) => servers.records(&place, options).await,
        }
    }

    /// Reads a cluster without a snapshot: first each entity, consistently but at its own time, then the records. If
    /// writes continue (`is_online`), file chunks are read with their directory instead of with the records.
    pub(super) fn rows_of_cluster(
        &self,
        is_online: bool,
        replies: Option<StoredReplies>,
    ) -> BoxStream<'static, BucketRows> {
        let this = self.clone();
        let records = stream::pages(RecordPlace::default(), move |place| {
            let this = this.clone();
            Box::pin(async move {
                let bucket = place.part;
                let mut page = this.record_page(place, &CallOptions::default()).await?;
                page.records.retain(|row| !is_online || chunks::name(&row.key).is_none());
                let rows = page.records.into_iter().map(stored_record).collect();
                Ok((vec![(bucket, rows)], page.next))
            })
        });
        let deleted = iter(replies.clone().map(replies_of_deleted)).flatten();
        let (entities, now_ms) = (self.rows_of_entities(is_online, replies), self.now_ms());
        let entities = entities
            .chain(deleted)
            .map_ok(move |(bucket, rows)| (bucket, without_old_results(rows, now_ms)));
        Box::pin(entities.chain(records))
    }

    fn rows_of_entities(
        &self,
        is_online: bool,
        replies: Option<StoredReplies>,
    ) -> BoxStream<'static, BucketRows> {
        let entities = self.entities().all_databases();
        let names: BoxStream<'static, (u32, EntityName)> =
            stream::pages(Place::default(), move |place| {
                let entities = entities.clone();
                Box::pin(async move {
                    let Names { part, names, next } =
                        entities.names_from(b"", place, NAMES).await?;
                    Ok((names.into_iter().map(|found| (part, found)).collect(), next))
                })
            });
        let entities = self.entities().all_databases();
        let begun = names.map_ok(move |(bucket, found)| {
            let mut pages = entities.rows_of(found.name.clone());
            let replies = replies.clone();
            // This holds the entity's lock, so it must continue while another entity is being written out.
            uncancelled(async move {
                let replies = begin_replies(replies, found.name.clone()).await?;
                let first = match pages.try_next().await {
                    // An empty header makes the writer name the key, and leave it out.
                    Err(DbaError::Decode { .. }) => {
                        return Ok((bucket, found, Some(vec![Row::default()]), replies));
                    }
                    first => first?,
                };
                let is_single_page = pages.try_next().await?.is_none();
                Ok((bucket, found, first.filter(|_| is_single_page), replies))
            })
        });
        let this = self.clone();
        let rows =
            begun.try_buffered(READ_AT_ONCE).map_ok(move |(bucket, found, whole, replies)| {
                let EntityName { name, kind } = found;
                let pages: BoxStream<'static, Vec<StoredRow>> = if is_online && kind == Files::TYPE
                {
                    directories::with_chunks(this.clone(), name)
                } else {
                    // A large entity is read only now, because its owner keeps an unread snapshot for just a minute.
                    let pages = match whole {
                        Some(rows) => Box::pin(iter([Ok(rows)])),
                        None => this.entities().rows_of(name.clone()),
                    };
                    Box::pin(pages.map_ok(move |rows| {
                        rows.into_iter().map(|row| stored_entity(&name, row)).collect()
                    }))
                };
                pages.chain(replies).map_ok(move |rows| (bucket, rows))
            });
        Box::pin(rows.try_flatten())
    }

    /// Loads rows into a cluster, and returns their number. Records become new writes, and entities replace those with
    /// the same names. So do their stored `replies`, unless the caller has deleted the existing ones (`is_cleared`).
    /// `is_batched` says whether this is a [restoring](Self::restoring) handle.
    pub(super) async fn load_into_cluster(
        &self,
        mut pages: BoxStream<'static, Vec<StoredRow>>,
        replies: Option<StoredReplies>,
        is_cleared: bool,
        is_batched: bool,
    ) -> Result<u64> {
        let mut in_flight = InFlight { is_batched, ..InFlight::default() };
        let (records, mut count) = (self.records(), 0);
        let files: Arc<dyn Dba> = Arc::new(Chunks(records.clone()));
        let mut entity: Option<Loading> = None;
        // Producing the next page may read entities that pending writes have locked.
        while let Some(page) = in_flight.drive_while(pages.try_next()).await? {
            count += page.len() as u64;
            for row in page {
                let (kind, key) = stored_key::decode(&row.key)?;
                let Envelope { expires_at_ms, payload } = Envelope::decode(&row.value)?;
                let left = expires_at_ms.map(|end| end.saturating_sub(self.env.clock.now_ms()));
                // A board that has only just expired needs its header, or its undelivered closings would be lost.
                if left == Some(0) && kind != RowKind::Entity {
                    continue;
                }
                let value = payload.to_vec();
                let rows = match kind {
                    RowKind::Entity => {
                        if entity.as_ref().is_none_or(|it| it.name != key.partition()) {
                            // Without a header in the archive, an existing entity stays, and needs its replies.
                            let replaces = !is_cleared && key.clustering().is_empty();
                            let loader = match &replies {
                                Some(replies) => replies.load(key.partition(), replaces),
                                None => self.entities().load(key.partition()),
                            };
                            let name = key.partition().to_vec();
                            let before = entity.replace(Loading { name, loader, bytes: 0 });
                            finish(before, &mut in_flight).await?;
                        }
                        if let Some(Loading { loader, bytes, .. }) = &mut entity {
                            *bytes += row.key.len() + value.len();
                            let add = loader.add(key.clustering().to_vec(), value);
                            in_flight.drive_while(add).await?;
                        }
                        continue;
                    }
                    RowKind::Chunk => files.clone(),
                    _ => records.clone(),
                };
                let options = match left {
                    Some(ms) => CallOptions::default().lasting(Duration::from_millis(ms)),
                    None => CallOptions::default(),
                };
                let bytes = value.len();
                let put = async move { rows.put_with(&key, value, &options).await };
                in_flight.add(bytes, put).await?;
            }
        }
        finish(entity, &mut in_flight).await?;
        while in_flight.finish_one().await? {}
        Ok(count)
    }
}

/// Reads the first page of the stored replies of `name`, and returns a stream of all pages.
async fn begin_replies(
    replies: Option<StoredReplies>,
    name: Vec<u8>,
) -> Result<BoxStream<'static, Vec<StoredRow>>> {
    let Some(replies) = replies else { return Ok(futures_util::stream::empty().boxed()) };
    let mut pages = replies.rows_of(name.clone()).fuse();
    let first = pages.try_next().await?;
    let stored = move |rows: Vec<Row>| -> Vec<StoredRow> {
        rows.into_iter().map(|row| stored_entity(&name, row)).collect()
    };
    Ok(iter(first.map(Ok)).chain(pages).map_ok(stored).boxed())
}

/// Reads the stored replies of deleted and expired entities.
fn replies_of_deleted(replies: StoredReplies) -> BoxStream<'static, BucketRows> {
    let names = replies.names(Vec::new()).try_filter(|(_, found)| ready(found.kind.is_empty()));
    let begun = names.map_ok(move |(bucket, found)| {
        let begun = begin_replies(Some(replies.clone()), found.name);
        uncancelled(async move { Ok::<_, DbaError>((bucket, begun.await?)) })
    });
    let rows = begun
        .try_buffered(READ_AT_ONCE)
        .map_ok(|(bucket, pages)| pages.map_ok(move |rows| (bucket, rows)));
    Box::pin(rows.try_flatten())
}

/// Evicts the old command results that directly follow their summary. A counter may have a thousand of them.
pub(super) fn without_old_results(mut rows: Vec<StoredRow>, now_ms: u64) -> Vec<StoredRow> {
    let evict = |row: &StoredRow, summary: &mut StoredRow| {
        let length = stored_key::partition_length(&summary.key)?;
        if !is_reply(&row.key) || row.key.get(..=length)? != summary.key.as_slice() {
            return None;
        }
        let before = Envelope::decode(&summary.value).ok()?.payload;
        let after = evict_if_old(before, row.key.get(length..)?, now_ms)?;
        summary.value = Envelope::new(&after).encode();
        Some(())
    };
    rows.dedup_by(|row, previous| evict(row, previous).is_some());
    rows
}

/// The entity whose rows are being read.
struct Loading {
    name: Vec<u8>,
    loader: EntityLoader,
    bytes: usize,
}

/// The writes in flight.
#[derive(Default)]
struct InFlight {
    /// Each future returns its size in bytes.
    writes: FuturesUnordered<BoxFuture<'static, Result<usize>>>,
    bytes: usize,
    /// Whether a write has succeeded. Until then there is only one, so that a cluster that refuses writes can say why. Further
    /// writes would just time out waiting for a connection.
    has_succeeded: bool,
    /// Whether the writes go out in batches, so that more may be in flight.
    is_batched: bool,
}

impl InFlight {
    /// Starts a write of `bytes` bytes, after waiting for capacity.
    async fn add(
        &mut self,
        bytes: usize,
        write: impl Future<Output = Result<()>> + Send + 'static,
    ) -> Result<()> {
        let writes_max = if self.is_batched { REQUESTS_MAX } else { SINGLES_AT_ONCE };
        while !self.has_succeeded
            || self.writes.len() >= writes_max
            || self.bytes + bytes > BYTES_AT_ONCE
        {
            if !self.finish_one().await? {
                break;
            }
        }
        self.bytes += bytes;
        self.writes.push(Box::pin(async move { write.await.map(|()| bytes) }));
        Ok(())
    }

    /// Awaits `other` while polling the writes, because it may need locks that they hold.
    async fn drive_while<T>(&mut self, other: impl Future<Output = Result<T>>) -> Result<T> {
        let mut other = pin!(other);
        while !self.writes.is_empty() {
            match select(other.as_mut(), pin!(self.finish_one())).await {
                Either::Left((done, _)) => return done,
                Either::Right((ended, _)) => drop(ended?),
            }
        }
        other.await
    }

    /// Waits for one write to finish. Returns `false` if there is none.
    async fn finish_one(&mut self) -> Result<bool> {
        let ended = self.writes.try_next().await?;
        self.bytes -= ended.unwrap_or(0);
        self.has_succeeded |= ended.is_some();
        Ok(ended.is_some())
    }
}

async fn finish(entity: Option<Loading>, in_flight: &mut InFlight) -> Result<()> {
    let Some(Loading { loader, bytes, .. }) = entity else { return Ok(()) };
    // A large entity has already written most of its rows.
    in_flight.add(bytes.min(BYTES_AT_ONCE / 2), loader.finish()).await
}

/// Returns a page's bucket, and its rows without the state of scheduled backups, which a restore must not bring back.
pub(super) fn to_save((bucket, mut rows): BucketRows) -> (Option<u32>, Vec<StoredRow>) {
    let state = stored_key::encode(RowKind::Entity, crate::internal::BACKUP_STATE, b"");
    rows.retain(|row| !row.key.starts_with(&state));
    (Some(bucket), rows)
}

/// Encodes a row of the entity `name` as an embedded store does.
pub(super) fn stored_entity(name: &[u8], (clustering, value): Row) -> StoredRow {
    StoredRow {
        key: stored_key::encode(RowKind::Entity, name, &clustering),
        value: Envelope::of_entity(&clustering, &value).encode(),
    }
}

/// Encodes a record as an embedded store does.
fn stored_record(RecordRow { key, value, expires_at_ms }: RecordRow) -> StoredRow {
    StoredRow {
        key: archive_key(&key),
        value: Envelope { expires_at_ms, payload: &value }.encode(),
    }
}

/// Decodes a key of an archive, and converts that of a chunk to a ring key.
#[cfg(feature = "cluster")]
pub(super) fn ring_key(stored: &[u8]) -> Result<(RowKind, Key)> {
    let (kind, key) = stored_key::decode(stored)?;
    Ok((kind, if kind == RowKind::Chunk { chunks::key(&key) } else { key }))
}

/// Converts a ring key to an embedded store's key, which has a separate row kind for file chunks.
pub(super) fn archive_key(key: &Key) -> Vec<u8> {
    let (kind, partition) = match chunks::name(key) {
        Some(partition) => (RowKind::Chunk, partition),
        None => (RowKind::Plain, key.partition()),
    };
    stored_key::encode(kind, partition, key.clustering())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::sync::Semaphore;

    use super::*;

    #[tokio::test]
    async fn a_command_whose_old_result_is_left_out_is_refused() {
        use kvs_core::entity::history;
        use kvs_core::env::Env;
        use kvs_core::{Batch, CommandId, Snapshot, Store};

        let (store, now_ms) = (Store::memory(), 3_600_000);
        let rows = store.rows(RowKind::Entity);
        let [old, recent] = [1, now_ms].map(|ms| CommandId::new(&Env::manual(ms, 7).0));
        for id in [old, recent] {
            let mut writes = Batch::new();
            history::record(&rows, b"n", id, vec![1], &mut writes).await.unwrap();
            rows.write(b"n", writes).await.unwrap();
        }
        let saved = without_old_results(store.save().try_concat().await.unwrap(), now_ms);
        store.load(Box::pin(iter([Ok(saved)]))).await.unwrap();
        assert_eq!(history::find(&rows, b"n", recent).await.unwrap(), Some(vec![1]));
        let refused = history::find(&rows, b"n", old).await;
        assert!(matches!(refused, Err(DbaError::CommandForgotten { .. })));
    }

    #[tokio::test]
    async fn writes_progress_while_another_future_waits_for_them() {
        let (lock, mut in_flight) = (Arc::new(Semaphore::new(1)), InFlight::default());
        for _ in 0..3 {
            let lock = lock.clone();
            let write = async move {
                let _guard = lock.acquire().await;
                tokio::task::yield_now().await;
                Ok(())
            };
            in_flight.add(0, write).await.unwrap();
        }
        // After this, the last write holds the lock, and isn't being polled.
        assert!(in_flight.finish_one().await.unwrap());
        let acquire = async { Ok(lock.acquire().await.is_ok()) };
        assert!(in_flight.drive_while(acquire).await.unwrap());
    }

    #[tokio::test]
    async fn no_write_follows_a_refused_first_one() {
        let mut in_flight = InFlight::default();
        let refused = || async { Err::<(), _>(DbaError::Deadline { operation: "put" }) };
        in_flight.add(0, refused()).await.unwrap();
        assert!(in_flight.add(0, refused()).await.is_err());
    }

    #[tokio::test]
    async fn a_bounded_number_of_bytes_is_written_at_once() {
        let now = Arc::new(AtomicUsize::new(0));
        let mut in_flight = InFlight::default();
        // The last write exceeds the limit, so it runs alone.
        for bytes in [vec![1 << 20; 30], vec![2 * BYTES_AT_ONCE]].concat() {
            let now = now.clone();
            let write = async move {
                let others = now.fetch_add(bytes, Ordering::SeqCst);
                assert!(others == 0 || others + bytes <= BYTES_AT_ONCE, "{others} and {bytes}");
                tokio::task::yield_now().await;
                now.fetch_sub(bytes, Ordering::SeqCst);
                Ok(())
            };
            in_flight.add(bytes, write).await.unwrap();
        }
        while in_flight.finish_one().await.unwrap() {}
        assert_eq!((in_flight.bytes, now.load(Ordering::SeqCst)), (0, 0));
    }
}
