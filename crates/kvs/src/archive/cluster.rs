//! What is in a cluster, as the rows of an embedded store, and back.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, select};
use futures_util::stream::{FuturesUnordered, iter};
use futures_util::{StreamExt, TryStreamExt};
use kvs_consistency::EntityLoader;
use kvs_core::entity::{EntityName, Names, Place};
use kvs_core::env::uncancelled;
use kvs_core::file::Files;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{
    BoxStream, CallOptions, Dba, DbaError, Key, RecordPage, RecordPlace, RecordRow, Result,
    RowKind, StoredRow, stream,
};

use super::directories;
use crate::chunks::{self, Chunks};
use crate::kvs::{Kvs, Mode};

/// How many names are asked for at a time.
const NAMES: u32 = 1_024;
/// How many entities are read side by side, those of one page.
const READ_AT_ONCE: usize = 16;
/// How many records and entities are written side by side.
const WRITTEN_AT_ONCE: usize = 64;
/// How many bytes of records are, beside one of any size: a slow disk has to take them before their replicas give up.
const BYTES_AT_ONCE: usize = 8 << 20;

/// Rows, and the bucket that they are in.
pub(super) type RowsOfBucket = (u32, Vec<StoredRow>);
/// The clustering key and the value of an entity's row.
pub(super) type Row = (Vec<u8>, Vec<u8>);

impl Kvs {
    /// A page of all records of a cluster from `place` on, bucket by bucket; chunks of files are among them.
    pub async fn record_page(
        &self,
        place: RecordPlace,
        options: &CallOptions,
    ) -> Result<RecordPage> {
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

    /// Reads a cluster without a snapshot: first each entity at a point in time of its own, then the records. If writes
    /// continue (`is_online`), the chunks of files are read with their directory instead of with the records.
    pub(super) fn rows_of_cluster(&self, is_online: bool) -> BoxStream<'static, RowsOfBucket> {
        let this = self.clone();
        let records = stream::pages(RecordPlace::default(), move |place| {
            let this = this.clone();
            Box::pin(async move {
                let bucket = place.part;
                let mut page = this.record_page(place, &CallOptions::default()).await?;
                page.records
                    .retain(|row| !is_online || chunks::name(row.key.partition()).is_none());
                let rows = page.records.into_iter().map(stored_record).collect();
                Ok((vec![(bucket, rows)], page.next))
            })
        });
        Box::pin(self.rows_of_entities(is_online).chain(records))
    }

    fn rows_of_entities(&self, is_online: bool) -> BoxStream<'static, RowsOfBucket> {
        let entities = self.entities().clone();
        let names: BoxStream<'static, (u32, EntityName)> =
            stream::pages(Place::default(), move |place| {
                let entities = entities.clone();
                Box::pin(async move {
                    let Names { part, names, next } =
                        entities.names_from(b"", place, NAMES).await?;
                    Ok((names.into_iter().map(|found| (part, found)).collect(), next))
                })
            });
        let entities = self.entities().clone();
        let begun = names.map_ok(move |(bucket, found)| {
            let mut pages = entities.rows_of(found.name.clone());
            // This holds the entity's lock, so it must continue while another entity is being written out.
            uncancelled(async move {
                let first = pages.try_next().await?;
                let is_whole = pages.try_next().await?.is_none();
                Ok((bucket, found, first.filter(|_| is_whole)))
            })
        });
        let this = self.clone();
        let rows = begun.try_buffered(READ_AT_ONCE).map_ok(move |(bucket, found, whole)| {
            let EntityName { name, kind } = found;
            let pages: BoxStream<'static, Vec<StoredRow>> = if is_online && kind == Files::TYPE {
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
            pages.map_ok(move |rows| (bucket, rows))
        });
        Box::pin(rows.try_flatten())
    }

    /// Puts rows of an embedded store into a cluster: records as new writes, entities in the place of those that have
    /// their names. Gives how many rows.
    pub(super) async fn load_into_cluster(
        &self,
        mut pages: BoxStream<'static, Vec<StoredRow>>,
    ) -> Result<u64> {
        let (records, mut under_way, mut count) = (self.records(), UnderWay::default(), 0);
        let files: Arc<dyn Dba> = Arc::new(Chunks(records.clone()));
        let mut entity: Option<(Vec<u8>, EntityLoader)> = None;
        // The next page may take a look at what is there.
        while let Some(page) = under_way.beside(pages.try_next()).await? {
            count += page.len() as u64;
            for row in page {
                let (kind, key) = stored_key::decode(&row.key)?;
                let Envelope { expires_at_ms, payload } = Envelope::decode(&row.value)?;
                let left = expires_at_ms.map(|end| end.saturating_sub(self.env.clock.now_ms()));
                if left == Some(0) {
                    continue;
                }
                let value = payload.to_vec();
                let rows = match kind {
                    RowKind::Entity => {
                        if entity.as_ref().is_none_or(|(name, _)| *name != key.partition()) {
                            let loader = self.entities().load(key.partition());
                            let before = entity.replace((key.partition().to_vec(), loader));
                            finish(before, &mut under_way).await?;
                        }
                        if let Some((_, loader)) = &mut entity {
                            let add = loader.add(key.clustering().to_vec(), value);
                            under_way.beside(add).await?;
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
                under_way.add(bytes, put).await?;
            }
        }
        finish(entity, &mut under_way).await?;
        while under_way.ends_one().await? {}
        Ok(count)
    }
}

/// What is being written.
#[derive(Default)]
struct UnderWay {
    /// Each gives its bytes.
    writes: FuturesUnordered<BoxFuture<'static, Result<usize>>>,
    bytes: usize,
}

impl UnderWay {
    /// Adds a write of so many bytes, as soon as there is room for it.
    async fn add(
        &mut self,
        bytes: usize,
        write: impl Future<Output = Result<()>> + Send + 'static,
    ) -> Result<()> {
        while self.writes.len() >= WRITTEN_AT_ONCE || self.bytes + bytes > BYTES_AT_ONCE {
            if !self.ends_one().await? {
                break;
            }
        }
        self.bytes += bytes;
        self.writes.push(Box::pin(async move { write.await.map(|()| bytes) }));
        Ok(())
    }

    /// Waits for something else while they go on: it may need what they hold.
    async fn beside<T>(&mut self, other: impl Future<Output = Result<T>>) -> Result<T> {
        let mut other = pin!(other);
        while !self.writes.is_empty() {
            match select(other.as_mut(), pin!(self.ends_one())).await {
                Either::Left((done, _)) => return done,
                Either::Right((ended, _)) => drop(ended?),
            }
        }
        other.await
    }

    /// Waits until one of them ends; `false` if there is none.
    async fn ends_one(&mut self) -> Result<bool> {
        let ended = self.writes.try_next().await?;
        self.bytes -= ended.unwrap_or(0);
        Ok(ended.is_some())
    }
}

async fn finish(entity: Option<(Vec<u8>, EntityLoader)>, under_way: &mut UnderWay) -> Result<()> {
    match entity {
        Some((_, loader)) => under_way.add(0, async move { loader.finish().await }).await,
        None => Ok(()),
    }
}

/// A row of the entity `name`, as an embedded store has it.
pub(super) fn stored_entity(name: &[u8], (clustering, value): Row) -> StoredRow {
    StoredRow {
        key: stored_key::encode(RowKind::Entity, name, &clustering),
        value: Envelope::of_entity(&clustering, &value).encode(),
    }
}

/// A record as an embedded store has it.
fn stored_record(RecordRow { key, value, expires_at_ms }: RecordRow) -> StoredRow {
    StoredRow {
        key: archive_key(&key),
        value: Envelope { expires_at_ms, payload: &value }.encode(),
    }
}

/// The stored key of a ring's record in an embedded store, which keeps the chunks of files apart.
pub(super) fn archive_key(key: &Key) -> Vec<u8> {
    let (kind, partition) = match chunks::name(key.partition()) {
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
    async fn writes_go_on_beside_what_waits_for_them() {
        let (turns, mut under_way) = (Arc::new(Semaphore::new(1)), UnderWay::default());
        for _ in 0..3 {
            let turns = turns.clone();
            let write = async move {
                let _turn = turns.acquire().await;
                tokio::task::yield_now().await;
                Ok(())
            };
            under_way.add(0, write).await.unwrap();
        }
        // The next one has its turn now, and nobody polls it.
        assert!(under_way.ends_one().await.unwrap());
        let turn = async { Ok(turns.acquire().await.is_ok()) };
        assert!(under_way.beside(turn).await.unwrap());
    }

    #[tokio::test]
    async fn a_bounded_number_of_bytes_is_written_at_once() {
        let now = Arc::new(AtomicUsize::new(0));
        let mut under_way = UnderWay::default();
        // The last one is larger than the bound, and goes alone.
        for bytes in [vec![1 << 20; 30], vec![2 * BYTES_AT_ONCE]].concat() {
            let now = now.clone();
            let write = async move {
                let others = now.fetch_add(bytes, Ordering::SeqCst);
                assert!(others == 0 || others + bytes <= BYTES_AT_ONCE, "{others} and {bytes}");
                tokio::task::yield_now().await;
                now.fetch_sub(bytes, Ordering::SeqCst);
                Ok(())
            };
            under_way.add(bytes, write).await.unwrap();
        }
        while under_way.ends_one().await.unwrap() {}
        assert_eq!((under_way.bytes, now.load(Ordering::SeqCst)), (0, 0));
    }
}
