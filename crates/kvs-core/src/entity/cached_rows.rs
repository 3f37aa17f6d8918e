//! Entity rows with a header cache, rank counts and change notifications.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use async_trait::async_trait;

use super::pinned_rows::{PinnedRows, save, save_row};
use super::ranks::{CountedRows, Counts, CountsUpdate};
use super::{Changes, HeaderCache, header};
use crate::batch::Batch;
use crate::codec::SHAPES_BYTES_MAX;
use crate::dba::Dba;
use crate::env::{Clock, ManualClock};
use crate::error::Result;
use crate::format::typed;
use crate::heads::Heads;
use crate::key::Key;
use crate::key_events::Topic;
use crate::lock::{Held, Locks};
use crate::options::CallOptions;
use crate::page::Page;
use crate::pins::Pins;
use crate::prefetch::Prefetch;
use crate::rank::Ranks;
use crate::scan::Scan;

/// The header cache's size in bytes, including names.
const BYTES_MAX: u64 = 1 << 20;
/// The longest header that is cached, not counting its shapes.
const LONGEST: usize = 256;

/// A wrapper around entity rows that caches recently written headers, because every command starts by reading one.
#[derive(Clone)]
pub(super) struct CachedRows {
    rows: Arc<dyn Dba>,
    headers: Arc<HeaderCache>,
    counts: Arc<Counts>,
    locks: Arc<Locks>,
    pub(super) pins: Arc<Pins>,
    changes: Arc<Changes>,
    clock: Arc<dyn Clock>,
}

impl CachedRows {
    /// Wraps `rows`. Writers must hold the entity's lock in `locks`.
    pub(super) fn new(rows: Arc<dyn Dba>, locks: Arc<Locks>, clock: Arc<dyn Clock>) -> Self {
        let counts = Counts::new(Arc::default());
        let headers = Arc::new(HeaderCache::new(BYTES_MAX, LONGEST + SHAPES_BYTES_MAX));
        let pins = Arc::new(Pins::new(clock.clone()));
        Self { rows, headers, counts, locks, pins, changes: Arc::default(), clock }
    }

    /// Returns a wrapper around the same rows that uses another clock.
    pub(super) fn by_clock(&self, clock: Arc<dyn Clock>) -> Self {
        Self::new(self.rows.clone(), self.locks.clone(), clock)
    }

    /// Returns a view with the same caches, in which expiry sees the fixed time `now_ms`.
    pub(super) fn at(&self, now_ms: u64) -> Self {
        Self { clock: Arc::new(ManualClock::new(now_ms)), ..self.clone() }
    }

    /// Returns the rows as they were at the pin `id`.
    pub(super) fn pinned(&self, id: u64) -> PinnedRows {
        PinnedRows { rows: self.rows.clone(), pins: self.pins.clone(), id, _retained: None }
    }

    /// Returns the cached header of `name`, unless it has expired.
    pub(super) fn cached_header(&self, name: &[u8]) -> Option<Vec<u8>> {
        header::unless_expired(self.headers.get(name)?, || self.clock.now_ms())
    }

    /// Writes to the entity `name`, whose lock the caller holds.
    pub(super) async fn write(&self, name: &Arc<[u8]>, writes: Batch) -> Result<()> {
        let header = header_in(&writes).map(|header| header.map(<[u8]>::to_vec));
        save(&self.pins, &*self.rows, name, &writes).await;
        let counting = self.counts.prepare(&*self.rows, name, &writes).await;
        let options = CallOptions::default();
        let mut writing = self.rows.write_with(name, writes, &options);
        let first_poll = poll_fn(|context| Poll::Ready(writing.as_mut().poll(context))).await;
        let result = match first_poll {
            Poll::Ready(result) => result,
            Poll::Pending => {
                // Concurrent readers may already see the batch's other rows, so drop the old header.
                self.headers.forget(name);
                writing.await
            }
        };
        if let (Some(counting), Ok(())) = (counting, &result) {
            counting.apply();
        }
        self.wrote(name, header.as_ref().map(Option::as_deref), &result);
        result
    }

    /// Like `write`, without waiting. Returns `None`, having written nothing, if that is not possible.
    pub(super) fn try_write_locked(&self, name: &[u8], writes: &Batch) -> Option<Result<()>> {
        if self.counts.is_changed_by(name, writes) || self.pins.is_pinned(name) {
            return None;
        }
        let result = self.rows.try_write(name, writes)?;
        self.wrote(name, header_in(writes), &result);
        Some(result)
    }

    /// Updates the cache and notifies waiters after a write. `header` comes from [`header_in`].
    fn wrote(&self, name: &[u8], header: Option<Option<&[u8]>>, result: &Result<()>) {
        match (header, result) {
            (None, Ok(())) => {}
            (Some(header @ Some(_)), Ok(())) => self.headers.keep(name, header),
            _ => self.headers.forget(name),
        }
        self.notify(name);
    }

    /// Atomically writes to several entities, whose locks the caller holds.
    pub(super) async fn write_all(&self, writes: Vec<(Arc<[u8]>, Batch)>) -> Result<()> {
        let mut countings = Vec::new();
        for (name, batch) in &writes {
            save(&self.pins, &*self.rows, name, batch).await;
            countings.extend(self.counts.prepare(&*self.rows, name, batch).await);
            self.headers.forget(name);
        }
        let names: Vec<_> = writes.iter().map(|(name, _)| name.clone()).collect();
        let written = self.rows.write_all_with(writes, &CallOptions::default()).await;
        names.iter().for_each(|name| self.notify(name));
        written?;
        countings.into_iter().for_each(CountsUpdate::apply);
        Ok(())
    }

    /// Invalidates all caches after an external write.
    pub(super) fn forget(&self) {
        self.pins.release_all();
        self.headers.forget_all();
        self.counts.forget();
        self.changes.notify_all();
        self.changes.key_events().all_changed();
    }

    fn notify(&self, name: &[u8]) {
        self.changes.notify(name);
        self.changes.key_events().publish(Topic::Commits, name, "");
    }

    /// Invalidates the caches of one entity.
    fn forget_one(&self, name: &[u8]) {
        self.headers.forget(name);
        self.counts.forget_one(name);
        self.notify(name);
    }
}

/// Returns the header that a batch writes, if any. `Some(None)` means that it is deleted or too long to cache.
fn header_in(writes: &Batch) -> Option<Option<&[u8]>> {
    let last = writes.ops().iter().rfind(|op| *op.clustering() == header::CLUSTERING)?;
    let shapes = |header: &[u8]| typed::shapes(header).map_or(0, <[u8]>::len);
    Some(last.value().filter(|header| header.len() - shapes(header) <= LONGEST))
}

#[async_trait]
impl Dba for CachedRows {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        if *key.clustering() != header::CLUSTERING {
            return self.rows.get_with(key, options).await;
        }
        if let Some(cached) = self.cached_header(key.partition()) {
            return Ok(Some(cached));
        }
        // Also read through if the cached header has expired, because an archive load may have replaced it.
        let found = self.rows.get_with(key, options).await?;
        Ok(header::unless_expired(found, || self.clock.now_ms()))
    }

    fn try_get(&self, name: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        if *clustering != header::CLUSTERING {
            return self.rows.try_get(name, clustering);
        }
        if let Some(cached) = self.cached_header(name) {
            return Some(Ok(Some(cached)));
        }
        let found = self.rows.try_get(name, clustering)?;
        Some(found.map(|found| header::unless_expired(found, || self.clock.now_ms())))
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        save_row(&self.pins, &*self.rows, key.partition(), key.clustering()).await;
        let put = self.rows.put_with(key, value, options).await;
        self.forget_one(key.partition());
        put
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        save_row(&self.pins, &*self.rows, key.partition(), key.clustering()).await;
        let deleted = self.rows.delete_with(key, options).await;
        self.forget_one(key.partition());
        deleted
    }

    async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
        save(&self.pins, &*self.rows, name, &batch).await;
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

    fn pins(&self) -> Option<&Arc<Pins>> {
        Some(&self.pins)
    }

    fn prefetch(&self) -> Option<&Prefetch> {
        self.rows.prefetch()
    }

    fn ranks(&self) -> Option<&dyn Ranks> {
        Some(self)
    }

    fn changes(&self) -> Option<&Arc<Changes>> {
        Some(&self.changes)
    }
}

#[async_trait]
impl CountedRows for CachedRows {
    fn counts(&self, _name: &[u8]) -> Option<Arc<Counts>> {
        Some(self.counts.clone())
    }

    async fn lock_to_load(&self, name: &Arc<[u8]>, options: &CallOptions) -> Result<Option<Held>> {
        self.locks.lock_with(name, options).await.map(Some)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::entity::{self, LocalEntities};
    use crate::env::{Env, SystemClock};
    use crate::error::DbaError;
    use crate::format::stored_key::RowKind;
    use crate::store::Store;

    /// Increments the number in the header and returns it.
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
    async fn external_writes_are_seen_after_invalidation() {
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
    async fn a_header_loaded_after_expiry_is_seen_immediately() {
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
    async fn deleted_and_long_headers_are_not_cached() {
        let headers = CachedRows::new(
            Arc::new(Store::memory().rows(RowKind::Entity)),
            Arc::default(),
            Arc::<SystemClock>::default(),
        );
        let name: Arc<[u8]> = b"e".as_slice().into();
        let key = Key::new("e", header::CLUSTERING);
        for (value, cached) in [(vec![1; 8], true), (vec![1; LONGEST + 1], false), (vec![2], true)]
        {
            let batch = Batch::new().put(header::CLUSTERING, value.clone());
            headers.write(&name, batch).await.unwrap();
            assert_eq!(headers.cached_header(&name).is_some(), cached);
            assert_eq!(headers.get(&key).await.unwrap(), Some(value));
        }
        headers.write(&name, Batch::new().delete(header::CLUSTERING)).await.unwrap();
        assert_eq!(headers.get(&key).await.unwrap(), None);
        assert_eq!(headers.cached_header(&name), None);
    }
}
