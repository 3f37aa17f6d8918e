//! The rows of entities, and what is kept of them in memory: the headers that were changed lately, and counts.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use async_trait::async_trait;

use super::ranks::{Counts, Writing};
use super::{Changes, HeaderCache, header};
use crate::batch::Batch;
use crate::dba::Dba;
use crate::env::Clock;
use crate::error::Result;
use crate::heads::Heads;
use crate::key::Key;
use crate::lock::Locks;
use crate::options::CallOptions;
use crate::page::Page;
use crate::rank::Ranks;
use crate::scan::Scan;

/// Bytes of headers that are kept, with their names.
const BYTES_MAX: u64 = 1 << 20;
/// Longer headers are not kept.
const LONGEST: usize = 256;

/// The rows of entities, with the headers that were written last in memory: every command begins
/// with its entity's header.
pub(super) struct CachedRows {
    rows: Arc<dyn Dba>,
    kept: HeaderCache,
    counts: Counts,
    locks: Arc<Locks>,
    changes: Arc<Changes>,
    clock: Arc<dyn Clock>,
}

impl CachedRows {
    /// `rows` whose writers hold the entity's lock of `locks`.
    pub(super) fn new(rows: Arc<dyn Dba>, locks: Arc<Locks>, clock: Arc<dyn Clock>) -> Self {
        let counts = Counts::new(rows.clone(), locks.clone());
        let kept = HeaderCache::new(BYTES_MAX, LONGEST);
        Self { rows, kept, counts, locks, changes: Arc::default(), clock }
    }

    /// The same rows by another clock.
    pub(super) fn by_clock(&self, clock: Arc<dyn Clock>) -> Self {
        Self::new(self.rows.clone(), self.locks.clone(), clock)
    }

    /// The header of the entity `name`, if it is kept and has not ended.
    pub(super) fn kept(&self, name: &[u8]) -> Option<Vec<u8>> {
        header::unless_expired(self.kept.get(name)?, || self.clock.now_ms())
    }

    /// Writes to the entity `name`, whose lock the caller holds.
    pub(super) async fn write(&self, name: &Arc<[u8]>, writes: Batch) -> Result<()> {
        let header = header_in(&writes).map(|header| header.map(<[u8]>::to_vec));
        let counting = self.counts.writing(name, &writes).await;
        let options = CallOptions::default();
        let mut writing = self.rows.write_with(name, writes, &options);
        let at_once = poll_fn(|context| Poll::Ready(writing.as_mut().poll(context))).await;
        let result = match at_once {
            Poll::Ready(result) => result,
            Poll::Pending => {
                // Who reads meanwhile may see the other rows already.
                self.kept.forget(name);
                writing.await
            }
        };
        if let (Some(counting), Ok(())) = (counting, &result) {
            counting.finish();
        }
        self.wrote(name, header.as_ref().map(Option::as_deref), &result);
        result
    }

    /// The same without waiting; `None` if that can't be done, and nothing was.
    pub(super) fn try_write_in_turn(&self, name: &[u8], writes: &Batch) -> Option<Result<()>> {
        if self.counts.has(name) {
            return None;
        }
        let result = self.rows.try_write(name, writes)?;
        self.wrote(name, header_in(writes), &result);
        Some(result)
    }

    /// Takes note of a write that did [this](header_in) to the header.
    fn wrote(&self, name: &[u8], header: Option<Option<&[u8]>>, result: &Result<()>) {
        match (header, result) {
            (None, Ok(())) => {}
            (Some(header @ Some(_)), Ok(())) => self.kept.keep(name, header),
            _ => self.kept.forget(name),
        }
        self.changes.notify(name);
    }

    /// Writes to several entities, whose locks the caller holds, all or nothing.
    pub(super) async fn write_all(&self, writes: Vec<(Arc<[u8]>, Batch)>) -> Result<()> {
        let mut countings = Vec::new();
        for (name, batch) in &writes {
            countings.extend(self.counts.writing(name, batch).await);
            self.kept.forget(name);
        }
        let names: Vec<_> = writes.iter().map(|(name, _)| name.clone()).collect();
        let written = self.rows.write_all_with(writes, &CallOptions::default()).await;
        names.iter().for_each(|name| self.changes.notify(name));
        written?;
        countings.into_iter().for_each(Writing::finish);
        Ok(())
    }

    /// Forgets all that is kept, as somebody else has written to the rows.
    pub(super) fn forget(&self) {
        self.kept.forget_all();
        self.counts.forget();
        self.changes.notify_all();
    }

    /// The same for one entity.
    fn forget_one(&self, name: &[u8]) {
        self.kept.forget(name);
        self.counts.forget_one(name);
        self.changes.notify(name);
    }
}

/// The header that a batch leaves, if it changes that; `Some(None)` if it is deleted, or too long to be kept.
fn header_in(writes: &Batch) -> Option<Option<&[u8]>> {
    let last = writes.ops().iter().rfind(|op| *op.clustering() == header::CLUSTERING)?;
    Some(last.value().filter(|header| header.len() <= LONGEST))
}

#[async_trait]
impl Dba for CachedRows {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        if *key.clustering() != header::CLUSTERING {
            return self.rows.get_with(key, options).await;
        }
        if let Some(kept) = self.kept(key.partition()) {
            return Ok(Some(kept));
        }
        // Also after the end of one that is kept: an archive that is being loaded may have put another one there.
        let found = self.rows.get_with(key, options).await?;
        Ok(header::unless_expired(found, || self.clock.now_ms()))
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        let put = self.rows.put_with(key, value, options).await;
        self.forget_one(key.partition());
        put
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        let deleted = self.rows.delete_with(key, options).await;
        self.forget_one(key.partition());
        deleted
    }

    async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
        let written = self.rows.write_with(name, batch, options).await;
        self.forget_one(name);
        written
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        self.rows.scan_with(name, scan, options).await
    }

    async fn heads(&self, prefix: &[u8], after: &[u8], limit: usize) -> Result<Heads> {
        self.rows.heads(prefix, after, limit).await
    }

    fn locks(&self) -> Option<&Arc<Locks>> {
        Some(&self.locks)
    }

    fn ranks(&self) -> Option<&dyn Ranks> {
        Some(&self.counts)
    }

    fn changes(&self) -> Option<&Arc<Changes>> {
        Some(&self.changes)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::entity::{self, LocalEntities};
    use crate::env::{Env, SystemClock};
    use crate::{DbaError, RowKind, Store};

    /// Adds one to the number in the header and gives it.
    async fn add(entities: &LocalEntities) -> u64 {
        let options = CallOptions::default();
        let command = entity::run(entities, *b"e", &options, |scope| async move {
            let number: Option<u64> =
                header::load(&*scope, b"e", "counter", &CallOptions::default()).await?;
            let number = number.unwrap_or(0) + 1;
            let header = header::encode("counter", &number)?;
            scope.write(b"e", Batch::new().put(header::CLUSTERING, header)).await?;
            Ok::<u64, DbaError>(number)
        });
        command.await.unwrap()
    }

    #[tokio::test]
    async fn what_others_write_is_seen_after_forgetting() {
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let entities = LocalEntities::new(rows.clone());
        assert_eq!((add(&entities).await, add(&entities).await), (1, 2));
        let loaded = header::encode("counter", &7_u64).unwrap();
        rows.write(b"e", Batch::new().put(header::CLUSTERING, loaded)).await.unwrap();
        entities.forget();
        assert_eq!(add(&entities).await, 8);
        rows.write(b"e", Batch::new().delete(header::CLUSTERING)).await.unwrap();
        entities.forget();
        assert_eq!(add(&entities).await, 1);
    }

    #[tokio::test]
    async fn what_is_loaded_after_an_end_is_seen_at_once() {
        let (env, clock) = Env::manual(0, 7);
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let headers = CachedRows::new(rows.clone(), Arc::default(), env.clock);
        let name: Arc<[u8]> = b"e".as_slice().into();
        let key = Key::new("e", header::CLUSTERING);
        let ending = header::ending(&[1], 1);
        headers.write(&name, Batch::new().put(header::CLUSTERING, ending)).await.unwrap();
        clock.advance(Duration::from_millis(1));
        assert_eq!(headers.get(&key).await.unwrap(), None);
        rows.put(&key, vec![2]).await.unwrap();
        assert_eq!(headers.get(&key).await.unwrap(), Some(vec![2]));
    }

    #[tokio::test]
    async fn a_deleted_or_a_long_header_is_not_kept() {
        let headers = CachedRows::new(
            Arc::new(Store::memory().rows(RowKind::Entity)),
            Arc::default(),
            Arc::<SystemClock>::default(),
        );
        let name: Arc<[u8]> = b"e".as_slice().into();
        let key = Key::new("e", header::CLUSTERING);
        for (value, kept) in [(vec![1; 8], true), (vec![1; LONGEST + 1], false), (vec![2], true)] {
            let batch = Batch::new().put(header::CLUSTERING, value.clone());
            headers.write(&name, batch).await.unwrap();
            assert_eq!(headers.kept(&name).is_some(), kept);
            assert_eq!(headers.get(&key).await.unwrap(), Some(value));
        }
        headers.write(&name, Batch::new().delete(header::CLUSTERING)).await.unwrap();
        assert_eq!(headers.get(&key).await.unwrap(), None);
        assert_eq!(headers.kept(&name), None);
    }
}
