//! Reads the entities of a bucket from an engine snapshot.
//!
//! The stored rows lag behind the log, and a replica may not know how much of its log is committed. So the reader
//! names a log position, and gets the stored rows with all entries up to that position applied. Every replica that
//! holds the position returns the same rows.

use std::collections::BTreeMap;
use std::ops::Bound;

use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::internal::two_phase::{Intent, KEYS, Row};
use kvs_core::store::EngineSnapshot;
use kvs_core::{Order, Result, StoredRow};

use super::format::{self, Head};
use super::rows;
use crate::hash::Bucket;
use crate::log::{Entry, Logs, Position, Writes, error};

/// The maximum number of rows in a page. A page also ends once it has `PAGE_BYTES`.
const PAGE_ROWS: usize = 10_000;
const PAGE_BYTES: usize = 1 << 20;
const ENTRY: &str = "entry of a log";

impl Logs {
    /// Returns whether this node may have lost entries of the bucket that it acknowledged.
    pub(crate) fn may_have_lost(&self, bucket: Bucket) -> bool {
        self.driver.buckets.doubts.is_in_doubt(bucket)
    }

    /// Returns the last position of a bucket's log in a snapshot.
    pub(crate) async fn tail_in(snapshot: &EngineSnapshot, bucket: Bucket) -> Result<Position> {
        StoredBucket::open(snapshot, bucket).await?.tail().await
    }

    /// Reads a page of a bucket's rows in a snapshot as of entry `upto`, starting after the key `after`. Also returns
    /// the key after which the next page starts. The page includes the rows of the intents that are `committed`.
    pub(crate) async fn page_in(
        &self,
        snapshot: &EngineSnapshot,
        (bucket, upto): (Bucket, Position),
        after: Option<&[u8]>,
        committed: &[u64],
    ) -> Result<(Vec<StoredRow>, Option<Vec<u8>>)> {
        let rows = match committed {
            [] => Vec::new(),
            _ => self.two_phase_rows_in(snapshot, bucket, upto).await?,
        };
        let intents = Vec::from_iter(rows.into_iter().filter_map(|row| match row {
            Row::Intent(id, intent) => intent.filter(|_| committed.contains(&id)),
            Row::Decision(..) => None,
        }));
        StoredBucket::open(snapshot, bucket).await?.page(upto, after, &intents).await
    }

    /// Reads a bucket's intents and decisions in a snapshot as of entry `upto`.
    pub(crate) async fn two_phase_rows_in(
        &self,
        snapshot: &EngineSnapshot,
        bucket: Bucket,
        upto: Position,
    ) -> Result<Vec<Row>> {
        let log = self.driver.change_log(bucket)?;
        StoredBucket::open(snapshot, bucket).await?.two_phase_rows(upto, &log).await
    }
}

/// One bucket's log and rows in a snapshot.
struct StoredBucket<'a> {
    snapshot: &'a EngineSnapshot,
    bucket: Bucket,
    head: Head,
}

impl<'a> StoredBucket<'a> {
    async fn open(snapshot: &'a EngineSnapshot, bucket: Bucket) -> Result<Self> {
        let head = snapshot.get(format::head_key(bucket)).await?;
        let head = head.map(|bytes| format::decode("head of a log", &bytes)).transpose()?;
        Ok(Self { snapshot, bucket, head: head.unwrap_or_default() })
    }

    async fn tail(&self) -> Result<Position> {
        let entries = format::entries_after(self.bucket, self.head.floor.seq);
        let last = self.snapshot.scan(entries, Order::Descending, 1, 1).await?.pop();
        last.map_or(Ok(self.head.floor), |row| position(&row.value))
    }

    async fn two_phase_rows(&self, upto: Position, log: &[u8]) -> Result<Vec<Row>> {
        let Unapplied { rows: changed, is_flushed } = self.unapplied(upto, None).await?;
        let [start, end] = [KEYS.start, KEYS.end]
            .map(|key| rows::key(self.bucket, self.head.generation, log, &key));
        let inner = rows::inner(&start).to_vec()..rows::inner(&end).to_vec();
        let range = (Bound::Included(start), Bound::Excluded(end));
        let wanted = if is_flushed { 0 } else { usize::MAX };
        let stored = self.snapshot.scan(range, Order::Ascending, wanted, usize::MAX).await?;
        let mut all: BTreeMap<_, _> =
            stored.into_iter().map(|row| (rows::inner(&row.key).to_vec(), row.value)).collect();
        all.extend(changed.into_iter().filter(|(key, _)| inner.contains(key)));
        let mut decoded = Vec::new();
        for (key, envelope) in all.iter().filter(|(_, envelope)| !envelope.is_empty()) {
            let (key, value) = (stored_key::decode(key)?.1, Envelope::decode(envelope)?.payload);
            decoded.extend(Row::decode(log, key.clustering(), Some(value))?);
        }
        Ok(decoded)
    }

    async fn page(
        &self,
        upto: Position,
        after: Option<&[u8]>,
        committed: &[Intent],
    ) -> Result<(Vec<StoredRow>, Option<Vec<u8>>)> {
        let Unapplied { rows: mut changed, is_flushed } = self.unapplied(upto, after).await?;
        for entity in committed.iter().flat_map(|intent| &intent.entities) {
            let written =
                entity.rows().map(|(key, value)| rows::inner_row(&entity.name.0, key, value));
            changed.extend(written.filter(|(key, _)| after.is_none_or(|after| **key > *after)));
        }
        let range = rows::bucket_range(self.bucket, self.head.generation, after);
        let wanted = if is_flushed { 0 } else { PAGE_ROWS };
        let stored = self.snapshot.scan(range, Order::Ascending, wanted, PAGE_BYTES).await?;
        let bytes: usize = stored.iter().map(|row| row.key.len() + row.value.len()).sum();
        let is_full = stored.len() == PAGE_ROWS || bytes >= PAGE_BYTES;
        let end = stored.last().filter(|_| is_full).map(|row| rows::inner(&row.key).to_vec());
        let mut page: BTreeMap<_, _> =
            stored.into_iter().map(|row| (rows::inner(&row.key).to_vec(), row.value)).collect();
        page.extend(
            changed.into_iter().filter(|(key, _)| end.as_ref().is_none_or(|end| key <= end)),
        );
        page.retain(|_, envelope| !envelope.is_empty());

        // The entries may have made the page much larger.
        let (mut rows, mut bytes) = (Vec::<StoredRow>::new(), 0);
        for (key, value) in page {
            if bytes >= PAGE_BYTES {
                let end = rows.last().map(|row| row.key.clone());
                return Ok((rows, end));
            }
            bytes += key.len() + value.len();
            rows.push(StoredRow { key, value });
        }
        Ok((rows, end))
    }

    /// Returns whether the log contains this position, and no later entry is applied to the rows.
    async fn can_serve(&self, upto: Position) -> Result<bool> {
        if self.head.commit > upto.seq {
            return Ok(false);
        }
        if self.head.floor == upto {
            return Ok(true);
        }
        let entry = self.snapshot.get(format::entry_key(self.bucket, upto.seq).to_vec()).await?;
        Ok(entry.map(|entry| position(&entry)).transpose()? == Some(upto))
    }

    /// Returns the effect of the entries up to `upto` on the rows after the key `after`.
    async fn unapplied(&self, upto: Position, after: Option<&[u8]>) -> Result<Unapplied> {
        if !self.can_serve(upto).await? {
            return Err(error::unavailable(
                "its snapshot has a different state of the bucket's log",
            ));
        }
        let (mut unapplied, mut applied, upto) = (Unapplied::default(), self.head.commit, upto.seq);
        while applied < upto {
            let (start, _) = format::entries_after(self.bucket, applied);
            let range = (start, Bound::Included(format::entry_key(self.bucket, upto).to_vec()));
            let found = self.snapshot.scan(range, Order::Ascending, PAGE_ROWS, PAGE_BYTES).await?;
            if found.is_empty() {
                return Err(error::unavailable("entries are missing from its snapshot"));
            }
            for row in found {
                let entry: Entry<Writes> = format::decode(ENTRY, &row.value)?;
                if entry.payload.as_ref().is_some_and(Writes::is_flush) {
                    unapplied = Unapplied { is_flushed: true, ..Unapplied::default() };
                }
                for part in entry.payload.iter().flat_map(Writes::parts) {
                    let entity = part.entity()?;
                    part.for_each(|clustering, value| {
                        let (key, envelope) = rows::inner_row(entity, clustering, value);
                        if after.is_none_or(|after| *key > *after) {
                            unapplied.rows.insert(key, envelope);
                        }
                    })?;
                }
                applied = entry.position.seq;
            }
        }
        Ok(unapplied)
    }
}

/// The effect of log entries that the stored rows lack.
#[derive(Default)]
struct Unapplied {
    /// Envelopes by stored key. A deleted row has an empty envelope.
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    /// All stored rows are deleted.
    is_flushed: bool,
}

fn position(entry: &[u8]) -> Result<Position> {
    Ok(format::decode::<Entry<Writes>>(ENTRY, entry)?.position)
}

#[cfg(test)]
mod tests {
    use kvs_core::engine::WriteSet;
    use kvs_core::{Batch, Store};

    use super::*;
    use crate::log::Epoch;

    const BUCKET: Bucket = Bucket(3);

    fn at(seq: u64) -> Position {
        Position::new(Epoch::none(), seq)
    }

    /// A snapshot with the rows `a` and `b` as of entry 1, and these entries after that.
    async fn snapshot(entries: Vec<Writes>) -> EngineSnapshot {
        let (store, mut writes) = (Store::memory(), WriteSet::default());
        let head = Head { floor: at(1), commit: 1, generation: 1, ..Head::default() };
        writes.stored(&format::head_key(BUCKET), Some(&format::encode("head", &head).unwrap()));
        for row in [b"a", b"b"] {
            rows::write(&mut writes, BUCKET, 1, b"cup", row, Some(b"1"));
        }
        rows::write(&mut writes, BUCKET, 0, b"cup", b"other generation", Some(b"1"));
        for (seq, writes_of_entry) in (2..).zip(entries) {
            let payload = Some(writes_of_entry);
            let entry = Entry { layout: 1, position: at(seq), prev: at(seq - 1), payload };
            let entry = format::encode(ENTRY, &entry).unwrap();
            writes.stored(&format::entry_key(BUCKET, seq), Some(&entry));
        }
        store.raw().write(writes).await.unwrap();
        store.engine_snapshot().await.unwrap().unwrap()
    }

    /// Each page, as the name and the first byte of each row.
    async fn pages(stored: &StoredBucket<'_>, upto: Position) -> Result<Vec<String>> {
        let (mut pages, mut after) = (Vec::new(), None);
        loop {
            let (rows, next) = stored.page(upto, after.as_deref(), &[]).await?;
            let rows = rows.iter().flat_map(|row| {
                let name = stored_key::decode(&row.key).unwrap().1.clustering()[0];
                [name, Envelope::decode(&row.value).unwrap().payload[0]].map(char::from)
            });
            pages.push(rows.collect());
            after = next;
            if after.is_none() {
                return Ok(pages);
            }
        }
    }

    #[tokio::test]
    async fn rows_reflect_the_requested_position() {
        let large = vec![b'3'; PAGE_BYTES];
        let writes = |batch| Writes::new(b"cup", &batch).unwrap();
        let snapshot = snapshot(vec![
            writes(Batch::new().delete("a").put("c", "2")),
            writes(Batch::new().put("b", large)),
            Writes::flush(),
            writes(Batch::new().put("d", "5")),
        ])
        .await;
        let stored = StoredBucket::open(&snapshot, BUCKET).await.unwrap();
        assert_eq!(stored.tail().await.unwrap(), at(5));
        assert_eq!(pages(&stored, at(1)).await.unwrap(), ["a1b1"]);
        assert_eq!(pages(&stored, at(2)).await.unwrap(), ["b1c2"]);
        assert_eq!(pages(&stored, at(3)).await.unwrap(), ["b3", "c2"]);
        assert_eq!(pages(&stored, at(5)).await.unwrap(), ["d5"]);
        let other_owner = Position::new(Epoch { counter: 1, ..Epoch::none() }, 3);
        for absent in [at(0), at(6), other_owner] {
            assert!(pages(&stored, absent).await.is_err(), "{absent:?}");
        }
    }
}
