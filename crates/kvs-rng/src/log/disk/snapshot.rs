//! Rows as of one entry: an entity's, for who reads it page by page; or a bucket's, for a replica of the first release
//! that has missed what was trimmed. Others get [fuzzy](super::fuzzy_snapshot) ones.
//!
//! The rows go on changing while their pages are read. So what a write is about to replace is kept
//! aside first (copy on write), and a page is made of the rows as they are and of what was kept.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_core::store::StoredRows;
use kvs_core::{Order, Range, Result, StoredRow};
use tokio::time::Instant;

use super::changes::Changes;
use super::rows;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::BucketLog;
use crate::log::entry::Position;

/// A page ends once it has this many bytes.
pub(super) const PAGE_BYTES: usize = 1 << 20;
/// Most rows of a page.
pub(super) const PAGE_ROWS: usize = 10_000;
/// A snapshot for which more than this would have to be kept aside is given up, and begun anew.
const KEPT_BYTES_MAX: usize = 64 << 20;
/// What a row that is kept aside takes beside its bytes, roughly.
pub(super) const OVERHEAD: usize = 64;
/// A snapshot of which no page was wanted for so long is over.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(60);
/// Most snapshots for replicas at once; others begin when one is over, or rests.
pub(super) const REPLICAS_MAX: usize = 16;
/// A snapshot for a replica rests if no page of it was wanted for so long.
pub(super) const REST: Duration = Duration::from_secs(2);
/// Most for readers; for more the one that was used least lately ends.
const READERS_MAX: usize = 1_024;
/// The most that is kept aside for all readers together; beyond that one ends, too.
const READERS_BYTES_MAX: usize = 256 << 20;

/// Whom a snapshot is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum For {
    Replica(NodeId),
    /// Named by a number.
    Reader(u64),
}

impl For {
    fn is_reader(self) -> bool {
        matches!(self, Self::Reader(_))
    }
}

/// All snapshots that are being read.
pub(crate) struct Snapshots {
    rows: StoredRows,
    running: Mutex<BTreeMap<(Bucket, For), Snapshot>>,
}

struct Snapshot {
    position: Position,
    generation: u8,
    /// With which the rows' own stored keys begin.
    prefix: Vec<u8>,
    /// What was replaced since, by the rows' own stored keys; `None`: there was no such row.
    kept: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    kept_bytes: usize,
    /// The last key of each page that was made.
    ends: Vec<Vec<u8>>,
    used: Instant,
}

impl Snapshot {
    /// Whether a row is to be kept that is about to be replaced.
    fn wants(&self, inner: &[u8]) -> bool {
        inner.starts_with(&self.prefix) && !self.kept.contains_key(inner)
    }
}

/// Ends the snapshot that was used least lately, of those for some; `false` if it was used within `rest`.
fn end_one(
    running: &mut BTreeMap<(Bucket, For), Snapshot>,
    of: impl Fn(For) -> bool,
    rest: Duration,
) -> bool {
    let some = running.iter().filter(|((_, to), it)| of(*to) && it.used.elapsed() >= rest);
    let oldest = some.min_by_key(|(_, it)| it.used).map(|(key, _)| *key);
    oldest.and_then(|oldest| running.remove(&oldest)).is_some()
}

/// Rows by their own stored keys, and whether they are the last.
pub(crate) type Page = (Vec<StoredRow>, bool);

impl Snapshots {
    /// Those of what `rows` holds.
    pub(crate) fn new(rows: StoredRows) -> Self {
        Self { rows, running: Mutex::default() }
    }

    /// Begins one of the rows whose own stored keys begin with `prefix`, in place of an earlier one for the
    /// same. There is none if there are too many others.
    pub(crate) fn begin(&self, bucket: &BucketLog, to: For, position: Position, prefix: Vec<u8>) {
        let generation = bucket.now().generation;
        let snapshot = Snapshot {
            position,
            generation,
            prefix,
            kept: BTreeMap::new(),
            kept_bytes: 0,
            ends: Vec::new(),
            used: Instant::now(),
        };
        let mut running = self.lock();
        running.remove(&(bucket.id, to));
        let is_alike = |other: For| other.is_reader() == to.is_reader();
        let (most, rest) =
            if to.is_reader() { (READERS_MAX, Duration::ZERO) } else { (REPLICAS_MAX, REST) };
        let others = running.keys().filter(|(_, other)| is_alike(*other)).count();
        if others < most || end_one(&mut running, is_alike, rest) {
            running.insert((bucket.id, to), snapshot);
        }
    }

    /// Ends all of a bucket, whose rows go.
    pub(crate) fn end(&self, bucket: Bucket) {
        self.lock().retain(|(of, _), _| *of != bucket);
    }

    /// Whether there is one for this replica.
    pub(crate) fn has(&self, of: Bucket, to: NodeId, position: Position) -> bool {
        let running = self.lock();
        running.get(&(of, For::Replica(to))).is_some_and(|it| it.position == position)
    }

    /// Keeps what `changes` are about to replace.
    pub(crate) async fn keep(&self, changes: &Changes) -> Result<()> {
        let bucket = changes.bucket.id;
        if changes.install.as_ref().is_some_and(|(install, _)| install.last) {
            // The rows that they read are about to be replaced, all of them.
            self.lock().retain(|(of, to), _| *of != bucket || !to.is_reader());
        }
        if changes.apply.is_empty() || !self.is_running(bucket) {
            return Ok(());
        }
        for (entity, clustering) in changes.rows()?.into_keys() {
            let key = rows::key(bucket, changes.head.generation, entity, clustering);
            let inner = rows::inner(&key).to_vec();
            if self.wants(bucket, &inner) {
                let before = self.rows.get(key).await?;
                self.put_aside(bucket, &inner, before.as_ref());
            }
        }
        Ok(())
    }

    /// Whether there is one of this bucket.
    pub(crate) fn is_running(&self, bucket: Bucket) -> bool {
        let mut running = self.lock();
        running.retain(|_, it| it.used.elapsed() < IDLE_MAX);
        running.keys().any(|(of, _)| *of == bucket)
    }

    fn wants(&self, bucket: Bucket, inner: &[u8]) -> bool {
        self.lock().iter().any(|((of, _), it)| *of == bucket && it.wants(inner))
    }

    fn put_aside(&self, bucket: Bucket, inner: &[u8], before: Option<&Vec<u8>>) {
        let mut running = self.lock();
        running.retain(|(of, _), it| {
            if *of == bucket && it.wants(inner) {
                it.kept_bytes += inner.len() + before.map_or(0, Vec::len) + OVERHEAD;
                it.kept.insert(inner.to_vec(), before.cloned());
            }
            it.kept_bytes <= KEPT_BYTES_MAX
        });
        let readers = running.iter().filter(|((_, to), _)| to.is_reader());
        if readers.map(|(_, it)| it.kept_bytes).sum::<usize>() > READERS_BYTES_MAX {
            end_one(&mut running, For::is_reader, Duration::ZERO);
        }
    }

    /// Keeps a row aside for a reader that has just begun, as some go by themselves once they are over. It is `now`,
    /// unless it was replaced since then; one that is over by now was none.
    pub(crate) fn keep_for(
        &self,
        bucket: Bucket,
        reader: u64,
        (inner, now): (Vec<u8>, Option<Vec<u8>>),
        is_over: impl FnOnce(&[u8]) -> bool,
    ) {
        let mut running = self.lock();
        let Some(it) = running.get_mut(&(bucket, For::Reader(reader))) else { return };
        if it.wants(&inner) {
            it.kept_bytes += inner.len() + now.as_ref().map_or(0, Vec::len) + OVERHEAD;
        }
        let row = it.kept.entry(inner).or_insert(now);
        row.take_if(|row| is_over(row));
    }

    /// What was replaced of `range` since the snapshot for `reader` began, by the rows' own stored keys:
    /// `None` where there was no row. Nothing at all if that is known no longer.
    pub(crate) fn replaced(
        &self,
        bucket: &BucketLog,
        reader: u64,
        range: Range,
    ) -> Option<BTreeMap<Vec<u8>, Option<Vec<u8>>>> {
        let mut running = self.lock();
        let it = running.get_mut(&(bucket.id, For::Reader(reader)))?;
        it.used = Instant::now();
        let rows = it.kept.range::<Vec<u8>, _>(range);
        let rows = rows.map(|(key, value)| (key.clone(), value.clone())).collect();
        (bucket.now().generation == it.generation).then_some(rows)
    }

    /// A page of the snapshot of `position` for `to`; `None` if there is no such snapshot any more.
    pub(crate) async fn page(
        &self,
        bucket: &BucketLog,
        to: NodeId,
        position: Position,
        page: u64,
    ) -> Result<Option<Page>> {
        let place = usize::try_from(page).unwrap_or(usize::MAX);
        let (generation, after, known_end) = {
            let mut running = self.lock();
            let Some(it) = running.get_mut(&(bucket.id, For::Replica(to))) else {
                return Ok(None);
            };
            if it.position != position || place > it.ends.len() {
                return Ok(None);
            }
            it.used = Instant::now();
            let before = place.checked_sub(1).and_then(|before| it.ends.get(before).cloned());
            (it.generation, before, it.ends.get(place).cloned())
        };
        let mut range = rows::bucket_range(bucket.id, generation, after.as_deref());
        // A page that is sent again ends where it ended before: the next one may be there already.
        let (most_rows, most_bytes) = match &known_end {
            Some(end) => {
                range.1 = Bound::Included(rows::in_generation(bucket.id, generation, end));
                (usize::MAX, usize::MAX)
            }
            None => (PAGE_ROWS, PAGE_BYTES),
        };
        let found = self.rows.scan(range, Order::Ascending, most_rows, most_bytes).await?;
        let bytes: usize = found.iter().map(|row| row.key.len() + row.value.len()).sum();
        let is_last = known_end.is_none() && found.len() < PAGE_ROWS && bytes < PAGE_BYTES;
        let last = found.last().filter(|_| !is_last).map(|row| rows::inner(&row.key).to_vec());
        let end = known_end.or(last);

        let now = found.into_iter();
        let mut page: BTreeMap<Vec<u8>, Vec<u8>> =
            now.map(|row| (rows::inner(&row.key).to_vec(), row.value)).collect();
        let mut running = self.lock();
        let Some(it) = running.get_mut(&(bucket.id, For::Replica(to))) else { return Ok(None) };
        if it.position != position || bucket.now().generation != generation {
            return Ok(None);
        }
        // What was kept lies over what is there: it is what was there before.
        for (key, before) in &it.kept {
            let is_in = after.as_ref().is_none_or(|after| key > after)
                && end.as_ref().is_none_or(|end| key <= end);
            match before {
                _ if !is_in => {}
                Some(value) => drop(page.insert(key.clone(), value.clone())),
                None => drop(page.remove(key)),
            }
        }
        if let Some(end) = end
            && place == it.ends.len()
        {
            it.ends.push(end);
        }
        let rows = page.into_iter().map(|(key, value)| StoredRow { key, value }).collect();
        Ok(Some((rows, is_last)))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(Bucket, For), Snapshot>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::engine::WriteSet;
    use kvs_core::{Batch, Store};
    use tokio::time::advance;

    use super::super::fixtures::bucket;
    use super::super::format::Head;
    use super::super::writes::Writes;
    use super::*;
    use crate::log::entry::Epoch;

    fn position() -> Position {
        Position::new(Epoch::none(), 1)
    }

    #[tokio::test]
    async fn a_page_has_the_rows_as_they_were() {
        let (snapshots, bucket) = (Snapshots::new(Store::memory().raw()), bucket(1));
        let apply = async |batch: Batch| {
            let apply = vec![Writes::new(b"cup", &batch).unwrap()];
            let changes = Changes { apply, ..Changes::new(&bucket, Head::default()) };
            snapshots.keep(&changes).await.unwrap();
            let mut writes = WriteSet::default();
            changes.add_to(&mut writes).unwrap();
            snapshots.rows.write(writes).await.unwrap();
        };
        let to = NodeId::from_bytes([2; 16]);
        let begin = || snapshots.begin(&bucket, For::Replica(to), position(), Vec::new());
        let page = async || snapshots.page(&bucket, to, position(), 0).await.unwrap().unwrap().0;

        apply(Batch::new().put("a", "1").put("b", "1")).await;
        begin();
        let before = page().await;
        assert_eq!(before.len(), 2);
        for value in ["2", "3"] {
            apply(Batch::new().put("a", value).delete("b").put("c", value)).await;
            assert_eq!(page().await, before);
        }
        begin();
        assert_ne!(page().await, before);
    }

    #[tokio::test(start_paused = true)]
    async fn one_more_replica_waits_until_another_rests() {
        let snapshots = Snapshots::new(Store::memory().raw());
        let (to, most) = (NodeId::from_bytes([2; 16]), REPLICAS_MAX as u32);
        let begins = |id| {
            snapshots.begin(&bucket(id), For::Replica(to), position(), Vec::new());
            snapshots.is_running(Bucket(id))
        };
        assert!((0..most).all(begins) && !begins(most));
        advance(REST).await;
        assert!(begins(most));
        advance(IDLE_MAX).await;
        assert!(!snapshots.is_running(Bucket(most)));
    }
}
