//! A single-process entity store.

use std::any::Any;
use std::collections::BTreeSet;
use std::future::ready;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use futures_core::future::BoxFuture;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock};

use super::RecentBuilds;
use super::cached_rows::CachedRows;
use super::changelog::{EmptyCache, SubscriberCache};
use super::names::partition_names;
use super::{
    Begun, EntityStore, KeyCount, Names, Place, Survey, Turn, View, capability, changelog, header,
    history,
};
use crate::batch::Batch;
use crate::database::Database;
use crate::dba::Dba;
use crate::env::{Clock, SystemClock, uncancelled};
use crate::error::{DbaError, Result};
use crate::key::Key;
use crate::key_events::KeyEvents;
use crate::limits;
use crate::lock::{Locks, within};
use crate::notify::Watches;
use crate::options::CallOptions;
use crate::prefetch::Prefetch;

/// An [`EntityStore`] over any [`Dba`], for one process: one lock per entity in use, and one atomic batch per command.
/// Clones share the locks.
///
/// It caches up to 1 MiB of recently written headers of at most 256 bytes, so that a command needn't read its header
/// first. It also caches row counts for [rank queries](super::Ranks).
#[derive(Clone)]
pub struct LocalEntities {
    rows: Arc<CachedRows>,
    locks: Arc<Locks>,
    watches: Arc<Watches>,
    builds: Arc<RecentBuilds>,
    clock: Arc<dyn Clock>,
    loads: Arc<RwLock<()>>,
    log_caches: Arc<LogCaches>,
}

/// The state of the change log's [`EmptyCache`]s.
#[derive(Default)]
struct LogCaches {
    subscribers: AtomicU64,
    timers: AtomicU64,
    /// Each external write starts a new term.
    external_writes: AtomicU64,
}

impl LogCaches {
    fn term(&self) -> Option<NonZeroU64> {
        NonZeroU64::MIN.checked_add(self.external_writes.load(Ordering::SeqCst))
    }
}

impl LocalEntities {
    /// Creates an entity store over `rows`. Any other write to those rows must be followed by [`forget`](Self::forget).
    /// Command ids are checked against the system clock.
    pub fn new(rows: Arc<dyn Dba>) -> Self {
        let (clock, locks) = (Arc::<SystemClock>::default(), Arc::<Locks>::default());
        let rows = CachedRows::new(rows, locks.clone(), clock.clone());
        let (watches, builds, loads, log_caches) = Default::default();
        Self { rows: Arc::new(rows), locks, watches, builds, clock, loads, log_caches }
    }

    /// Replaces the clock.
    #[must_use]
    pub fn with_clock(self, clock: Arc<dyn Clock>) -> Self {
        Self { rows: Arc::new(self.rows.by_clock(clock.clone())), clock, ..self }
    }

    /// Returns a guard to hold while writing to the rows directly, as a restore does. It pauses background deletion,
    /// and [invalidates](Self::forget) all caches when it is dropped.
    pub async fn loading(&self) -> Loading {
        let _exclusive = self.loads.clone().write_owned().await;
        self.rows.pins.release_all();
        Loading { _exclusive, entities: self.clone() }
    }

    /// Invalidates all caches and watches after an external write to the rows.
    pub fn forget(&self) {
        self.rows.forget();
        self.log_caches.external_writes.fetch_add(1, Ordering::SeqCst);
        self.watches.all_changed();
    }

    /// Wraps the held locks in a [`Turn`], unless the command was already applied.
    async fn begun(
        &self,
        name: Arc<[u8]>,
        options: &CallOptions,
        held: impl Any + Send,
    ) -> Result<Begun> {
        if let Some(id) = options.command {
            if let Some(result) = history::find(&*self.rows, &name, id).await? {
                return Ok(Begun::Done(result));
            }
            history::check_time(&name, id, self.clock.now_ms())?;
        }
        Ok(Begun::Turn(Turn::new(name, options.command, held)))
    }
}

/// A guard for writing directly to the rows of [`LocalEntities`]. See [`LocalEntities::loading`].
pub struct Loading {
    entities: LocalEntities,
    _exclusive: OwnedRwLockWriteGuard<()>,
}

impl Drop for Loading {
    fn drop(&mut self) {
        self.entities.forget();
    }
}

#[async_trait]
impl EntityStore for LocalEntities {
    async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun> {
        limits::check_partition(&name)?;
        let held = self.locks.lock_with(&name, options).await?;
        self.begun(name, options, held).await
    }

    fn submit(
        &self,
        turn: Turn,
        mut writes: Batch,
        result: Vec<u8>,
    ) -> BoxFuture<'static, Result<()>> {
        if turn.command().is_none()
            && !writes.is_empty()
            && let Some(written) = self.rows.try_write_locked(&turn.name, &writes)
        {
            if writes.is_change() {
                self.watches.changed(&turn.name);
            }
            return Box::pin(ready(written));
        }
        let (rows, watches) = (self.rows.clone(), self.watches.clone());
        // Hold the lock until the rows are written, even if the caller is cancelled, so that the next command sees
        // them.
        Box::pin(uncancelled(async move {
            let is_changed = writes.is_change();
            if let Some(id) = turn.command() {
                history::record(&*rows, turn.name(), id, result, &mut writes).await?;
            }
            let written = rows.write(&turn.name, writes).await;
            if is_changed {
                watches.changed(&turn.name);
            }
            written
        }))
    }

    fn rows(&self) -> Arc<dyn Dba> {
        self.rows.clone()
    }

    fn try_begin(&self, name: &Arc<[u8]>, options: &CallOptions) -> Option<Turn> {
        if options.command.is_some() || limits::check_partition(name).is_err() {
            return None;
        }
        Some(Turn::new(name.clone(), None, self.locks.try_lock(name)?))
    }

    fn header_of(&self, turn: &Turn) -> Option<Option<Vec<u8>>> {
        self.rows.cached_header(turn.name()).map(Some)
    }

    fn prefetch(&self) -> Option<&Prefetch> {
        self.rows.prefetch()
    }

    fn as_transactions(&self) -> Option<&dyn capability::Transactions> {
        Some(self)
    }

    fn as_snapshots(&self) -> Option<&dyn capability::Snapshots> {
        Some(self)
    }

    fn as_catalog(&self) -> Option<&dyn capability::Catalog> {
        Some(self)
    }

    fn as_change_logs(&self) -> Option<&dyn capability::ChangeLogs> {
        Some(self)
    }
}

#[async_trait]
impl capability::Transactions for LocalEntities {
    async fn begin_all(&self, names: BTreeSet<Arc<[u8]>>, options: &CallOptions) -> Result<Begun> {
        names.iter().try_for_each(|name| limits::check_partition(name))?;
        let first = names.first().cloned().ok_or_else(no_entities)?;
        let held = within(options, self.locks.lock_all(&names)).await?;
        self.begun(first, options, held).await
    }

    async fn try_extend(&self, turn: &mut Turn, name: &Arc<[u8]>) -> Result<bool> {
        limits::check_partition(name)?;
        let held = turn.hold_mut().downcast_mut::<Vec<super::Held>>();
        Ok(held.zip(self.locks.try_lock(name)).map(|(held, lock)| held.push(lock)).is_some())
    }

    fn submit_all(
        &self,
        turn: Turn,
        mut writes: Vec<(Arc<[u8]>, Batch)>,
        result: Vec<u8>,
    ) -> BoxFuture<'static, Result<()>> {
        let (rows, watches) = (self.rows.clone(), self.watches.clone());
        Box::pin(uncancelled(async move {
            writes.retain(|(_, batch)| !batch.is_empty());
            let changed: Vec<_> = writes
                .iter()
                .filter(|(_, batch)| batch.is_change())
                .map(|(name, _)| name.clone())
                .collect();
            if let Some(id) = turn.command() {
                history::record_among(&*rows, &turn.name, id, result, &mut writes).await?;
            }
            let written = rows.write_all(writes).await;
            changed.iter().for_each(|name| watches.changed(name));
            written
        }))
    }

    fn rows_at(&self, now_ms: u64) -> Arc<dyn Dba> {
        Arc::new(self.rows.at(now_ms))
    }

    fn watch(&self, name: &Arc<[u8]>) -> Option<u64> {
        Some(self.watches.watch(name))
    }

    fn builds(&self) -> Option<&RecentBuilds> {
        Some(&self.builds)
    }

    fn is_unchanged(&self, name: &[u8], number: u64) -> bool {
        self.watches.is_unchanged(name, number)
    }
}

/// There are no views, because the lock is just as cheap.
#[async_trait]
impl capability::Snapshots for LocalEntities {
    async fn view(&self, _: &[u8], _: &CallOptions) -> Result<Option<View>> {
        Ok(None)
    }

    async fn header(&self, _: &[u8], _: &CallOptions) -> Result<Option<Option<Vec<u8>>>> {
        Ok(None)
    }

    async fn pin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<u64> {
        let _lock = self.locks.lock_with(&name, options).await?;
        let header = self.rows.get(&Key::new(&*name, header::CLUSTERING)).await?;
        Ok(self.rows.pins.pin(name, header))
    }

    fn pinned(&self, id: u64) -> Arc<dyn Dba> {
        Arc::new(self.rows.pinned(id))
    }

    fn retain(&self, id: u64) -> Option<Arc<dyn Any + Send + Sync>> {
        Some(Arc::new(self.rows.pins.retain(id)))
    }
}

#[async_trait]
impl capability::Catalog for LocalEntities {
    async fn names(
        &self,
        prefix: &[u8],
        place: &Place,
        limit: usize,
        _: &CallOptions,
    ) -> Result<Names> {
        if place.part > 0 {
            return Ok(Names::default());
        }
        let heads = self.rows.heads(prefix, &place.after, limit).await?;
        Names::of(&heads, 0, 0, self.clock.now_ms())
    }

    async fn partitions(
        &self,
        prefix: &[u8],
        place: &Place,
        limit: usize,
        _: &CallOptions,
    ) -> Result<Names> {
        if place.part > 0 {
            return Ok(Names::default());
        }
        let heads = self.rows.heads(prefix, &place.after, limit).await?;
        partition_names(&heads, 0, 0, self.clock.now_ms())
    }

    async fn count(
        &self,
        database: Database,
        place: &Place,
        limit: usize,
        _: &CallOptions,
    ) -> Result<KeyCount> {
        if place.part > 0 {
            return Ok(KeyCount::default());
        }
        let heads = self.rows.heads(&database.qualify(b""), &place.after, limit).await?;
        KeyCount::of(&heads, database, 0, 0, self.clock.now_ms())
    }

    async fn survey(&self, place: &Place, limit: usize) -> Result<Survey> {
        let heads = self.rows.heads(&[], &place.after, limit).await?;
        Survey::of(&heads, 0, 0, self.clock.confirmed_ms())
    }

    async fn block_restores(&self) -> Box<dyn Any + Send> {
        Box::new(self.loads.clone().read_owned().await)
    }
}

#[async_trait]
impl capability::ChangeLogs for LocalEntities {
    fn log_of(&self, _name: &[u8]) -> Option<Arc<[u8]>> {
        Some(changelog::name(0))
    }

    fn logs(&self) -> Vec<Arc<[u8]>> {
        vec![changelog::name(0)]
    }

    fn subscriber_cache(&self, _name: &[u8]) -> Option<SubscriberCache<'_>> {
        Some(EmptyCache::new(&self.log_caches.subscribers, self.log_caches.term()))
    }

    fn timer_cache(&self, _name: &[u8]) -> Option<EmptyCache<'_>> {
        Some(EmptyCache::new(&self.log_caches.timers, self.log_caches.term()))
    }

    fn key_events(&self) -> Option<&Arc<KeyEvents>> {
        self.rows.changes().map(|changes| changes.key_events())
    }

    async fn wait_for_locks(&self) {
        self.locks.settled().await;
    }
}

/// Creates the error for an empty transaction.
fn no_entities() -> DbaError {
    DbaError::encode("transaction", "it names no entity")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::entity::{self, CommandId};
    use crate::env::Env;
    use crate::error::{DbaError, Outcome};
    use crate::format::stored_key::RowKind;
    use crate::key::Key;
    use crate::scan::Scan;
    use crate::store::Store;

    /// Runs a command that puts a row and returns `output`.
    async fn run(entities: &LocalEntities, id: CommandId, output: u64) -> Result<u64> {
        let options = CallOptions::default().command(id);
        entity::run(entities, *b"name", &options, |scope| async move {
            scope.put(&Key::new("name", "row"), Vec::new()).await?;
            Ok(output)
        })
        .await
    }

    #[tokio::test]
    async fn an_id_from_the_future_is_refused_until_its_time_comes() {
        let (env, clock) = Env::manual(1_000_000, 7);
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let entities = LocalEntities::new(rows.clone()).with_clock(env.clock.clone());
        let made_in = |ms: u64| CommandId::new(&Env::manual(env.clock.now_ms() + ms, ms).0);
        let year_ms = 365 * 24 * 3_600 * 1_000;
        let ids = [made_in(60_001), made_in(year_ms)];
        for (id, expected_ms) in ids.into_iter().zip([60_001, year_ms]) {
            let error = run(&entities, id, 1).await.unwrap_err();
            let DbaError::CommandAhead { ahead_ms, .. } = error else { panic!("{error}") };
            assert_eq!(ahead_ms, expected_ms);
            assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, false));
            assert_eq!(rows.get(&Key::new("name", "row")).await.unwrap(), None);
        }
        // A small clock skew is allowed.
        let near = made_in(60_000);
        assert_eq!(run(&entities, near, 2).await.unwrap(), 2);
        clock.advance(Duration::from_millis(1));
        assert_eq!(run(&entities, ids[0], 3).await.unwrap(), 3);

        // An applied command is recognized even after the clock was set back.
        let (early, _) = Env::manual(0, 7);
        let entities = LocalEntities::new(rows).with_clock(early.clock);
        assert_eq!(run(&entities, near, 4).await.unwrap(), 2);
    }

    #[tokio::test]
    async fn a_late_id_does_not_let_an_evicted_one_run_again() {
        let entities = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
        // Too far apart for the three-minute retention.
        let made_at = |n: u64| CommandId::new(&Env::manual(n * 200_000, n).0);
        let late = made_at(1);
        let ids: Vec<_> = (2..=1_025).map(made_at).collect();
        for id in &ids {
            assert_eq!(run(&entities, *id, 1).await.unwrap(), 1);
        }
        // The late command evicts the first result, and the next command evicts the late one.
        for id in [late, made_at(2_000)] {
            assert_eq!(run(&entities, id, 1).await.unwrap(), 1);
        }
        for id in [late, ids[0]] {
            let error = run(&entities, id, 2).await.unwrap_err();
            assert!(matches!(error, DbaError::CommandForgotten { .. }), "{error}");
        }
    }

    /// The owner and its clients are a year ahead for a while, and then corrected.
    #[tokio::test]
    async fn corrected_clocks_are_not_locked_out() {
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let year_ms = 365 * 24 * 3_600 * 1_000;
        let mut ids = Vec::new();
        for (start_ms, count) in [(1_000_000, 1_500), (year_ms, 2_500), (4_000_000, 1_500)] {
            let (env, clock) = Env::manual(start_ms, start_ms);
            let entities = LocalEntities::new(rows.clone()).with_clock(env.clock.clone());
            for _ in 0..count / 4 {
                // Ids from four clients arrive out of order.
                let mut made = [(); 4].map(|()| {
                    clock.advance(Duration::from_millis(200));
                    CommandId::new(&env)
                });
                made.rotate_left(ids.len() / 4 % 4);
                for id in made {
                    let output = ids.len() as u64;
                    assert_eq!(run(&entities, id, output).await.unwrap(), output);
                    ids.push(id);
                }
                for (output, id) in ids.iter().enumerate().rev().take(100) {
                    assert_eq!(run(&entities, *id, 0).await.unwrap(), output as u64, "it is known");
                }
            }
            // A command that ran, or may have run, never runs again.
            for (output, id) in ids.iter().enumerate() {
                match run(&entities, *id, u64::MAX).await {
                    Ok(known) => assert_eq!(known, output as u64),
                    Err(error) => {
                        assert!(matches!(error, DbaError::CommandForgotten { .. }), "{error}");
                    }
                }
            }
        }
    }

    /// Clocks may be a minute behind or ahead, however many commands there are.
    #[tokio::test]
    async fn a_busy_entity_takes_ids_of_late_clocks() {
        let (env, clock) = Env::manual(1_000_000_000, 7);
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let entities = LocalEntities::new(rows.clone()).with_clock(env.clock.clone());
        let clocks = [0, 59_000, -59_000];
        let mut ids = Vec::new();
        for (output, off_ms) in (0..3_000).zip(clocks.into_iter().cycle()) {
            clock.advance(Duration::from_millis(20));
            let made_ms = env.clock.now_ms().saturating_add_signed(off_ms);
            let id = CommandId::new(&Env::manual(made_ms, output).0);
            assert_eq!(run(&entities, id, output).await.unwrap(), output, "{off_ms}");
            ids.push(id);
        }
        for (output, id) in (0..).zip(&ids) {
            assert_eq!(run(&entities, *id, u64::MAX).await.unwrap(), output, "it is applied once");
        }

        // The extra results are evicted when the load drops.
        for output in 0..3_000 {
            clock.advance(Duration::from_secs(1));
            run(&entities, CommandId::new(&env), output).await.unwrap();
        }
        let page = rows.scan(b"name", &Scan::all().limit(10_000)).await.unwrap();
        // Plus the summary and the row that the commands write.
        assert_eq!(page.len(), history::RESULTS_KEPT + 2);
    }

    #[tokio::test]
    async fn the_default_clock_is_the_system_clock() {
        let entities = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
        let now = Env::system();
        assert_eq!(run(&entities, CommandId::new(&now), 1).await.unwrap(), 1);
        let (later, _) = Env::manual(now.clock.now_ms() + 3_600_000, 7);
        let error = run(&entities, CommandId::new(&later), 2).await.unwrap_err();
        assert!(matches!(error, DbaError::CommandAhead { .. }), "{error}");
    }
}
