//! Enforces the intents of [transactions across buckets](kvs_core::internal::two_phase).
//!
//! An intent doesn't hold its entities' locks, because it outlives its owner. Instead, a command that has taken a lock looks the
//! name up in the bucket's [table](IntentTable), and waits for the finish. A standby can't finish an intent. Its single
//! commands ignore it, and its transactions are refused.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::entity::{Rows, Turn, changelog, lifecycle};
use kvs_core::internal::simulated::Safeguard;
use kvs_core::internal::two_phase::{BranchId, Intent, KEYS, Row, TwoPhase, Unresolved};
use kvs_core::{Batch, CallOptions, DbaError, Outcome, Result, Scan};
use tokio::time::Instant;

use super::tail::TailRows;
use super::{CommandGuard, CommandSlot, Entities};
use crate::hash::Bucket;
use crate::log::bucket::{BucketLog, IntentTable, State};
use crate::log::driver::Driver;
use crate::log::entry::Epoch;
use crate::log::error;
use crate::log::shipping::Step;

/// No command waits for an older intent. The waiting ones would fill the queues, and hide the reason from those behind them.
const BLOCKED_AFTER: Duration = Duration::from_secs(10);

/// Returns the scan of a change log's intents and decisions.
pub(super) fn scan() -> Scan {
    lifecycle::scan(KEYS.start.to_vec()..KEYS.end.to_vec())
}

/// Decodes the intents and decisions among `writes`.
pub(super) fn rows_in(writes: &[(Arc<[u8]>, Batch)]) -> Result<Vec<Row>> {
    let logs = writes.iter().filter(|(name, _)| changelog::is_name(name));
    let ops = logs.flat_map(|(name, batch)| batch.ops().iter().map(move |op| (name, op)));
    ops.filter_map(|(name, op)| Row::decode(name, op.clustering(), op.value()).transpose())
        .collect()
}

impl CommandGuard {
    /// Returns whether the command is a client's, and began on a standby.
    pub(super) fn is_standby_read(&self) -> bool {
        self.ignores_intents && self.restore.is_none()
    }
}

impl Driver {
    pub(crate) fn enforces_intents(&self) -> bool {
        !self.is_following()
    }

    /// The check that needs no lock.
    fn may_have_intents(&self, bucket: &BucketLog, epoch: Epoch) -> bool {
        self.enforces_intents()
            && bucket.no_intents_in.load(SeqCst) != epoch.counter
            && Safeguard::PreparedLocks.is_on()
    }

    /// Fails if a command that `ignores_intents`, because it began on a standby, would write after the promotion.
    pub(super) fn check_promotion(&self, ignores_intents: bool) -> Result<()> {
        let is_primary = || self.layouts.current().is_some_and(|layout| !layout.is_standby());
        if ignores_intents && is_primary() {
            return Err(error::unavailable("it was a standby when the command began"));
        }
        Ok(())
    }

    /// Returns whether the entity `name` is known to have no intent, and no finish that a read of the committed rows would miss.
    pub(super) fn has_no_intent(&self, bucket: &BucketLog, name: &[u8]) -> bool {
        if !self.enforces_intents() {
            return true;
        }
        let Some(epoch) = bucket.now().serving() else { return false };
        if !self.may_have_intents(bucket, epoch) {
            return true;
        }
        let state = bucket.lock();
        let table = &state.intents;
        let is_current = table.is_loaded(epoch) && table.last_finish <= state.core.log().commit;
        if is_current && !table.has_intents() {
            bucket.no_intents_in.store(epoch.counter, SeqCst);
        }
        is_current && table.intent_of(name).is_none()
    }

    /// Returns whether an intent locks the entity `name`, or may do so because the table isn't loaded.
    pub(super) fn is_prepared(&self, bucket: &BucketLog, epoch: Epoch, name: &[u8]) -> bool {
        self.may_have_intents(bucket, epoch) && {
            let table = &bucket.lock().intents;
            !table.is_loaded(epoch) || table.intent_of(name).is_some()
        }
    }

    /// Loads the table, unless this owner has done so.
    pub(super) async fn load_intents(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        epoch: Epoch,
    ) -> Result<()> {
        while self.enforces_intents() {
            let (version, applied) = {
                let table = &bucket.lock().intents;
                if table.is_loaded(epoch) {
                    break;
                }
                (table.version, bucket.now().applied)
            };
            let mut table = Box::pin(self.read_intents(bucket, epoch)).await?;
            let mut state = bucket.lock();
            if !bucket.is_valid(&state, epoch, applied) {
                return Err(error::lost(Outcome::NotApplied));
            }
            if state.intents.version == version {
                table.version += version + 1;
                state.intents = table;
                self.track_intents(bucket.id, &state);
                bucket.finished.notify_waiters();
            }
        }
        Ok(())
    }

    async fn read_intents(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        epoch: Epoch,
    ) -> Result<IntentTable> {
        let mut table = IntentTable::new(epoch);
        self.read_rows(bucket, |row| table.update(row, 0)).await?;
        Ok(table)
    }

    /// Calls `each` with every intent and decision of a bucket.
    pub(super) async fn read_rows(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        mut each: impl FnMut(Row) + Send,
    ) -> Result<()> {
        let log = self.change_log(bucket.id)?;
        let rows = Rows::new(Arc::new(TailRows::new(self, Some(bucket.clone()))), &log);
        let mut next = Some(scan());
        while let Some(scan) = next {
            let page = rows.scan(&scan).await?;
            for row in page.rows() {
                if let Some(row) = Row::decode(&log, row.clustering, Some(row.value))? {
                    each(row);
                }
            }
            next = page.resume.map(|token| scan.resume(token));
        }
        Ok(())
    }

    /// Fails if an intent writes to one of the entities `names`, which a client's transaction on a standby has locked.
    pub(super) async fn check_standby_read(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        names: &BTreeSet<Arc<[u8]>>,
    ) -> Result<()> {
        let mut written = Vec::new();
        let add = |row| {
            if let Row::Intent(_, Some(intent)) = row {
                let entities = intent.entities.into_iter();
                written.extend(entities.filter(|it| !it.rows.is_empty()).map(|it| it.name.0));
            }
        };
        self.read_rows(bucket, add).await?;
        let unfinished = written.iter().find(|name| names.contains(name.as_slice()));
        unfinished.map_or(Ok(()), |name| Err(error::unfinished_on_standby(name)))
    }

    /// Waits for the finishes of the current intents on the names that `is_selected`.
    pub(super) async fn await_intents(
        self: &Arc<Self>,
        (bucket, epoch): (&Arc<BucketLog>, Epoch),
        is_selected: impl Fn(&[u8]) -> bool,
        until: Instant,
    ) -> Result<()> {
        if !self.may_have_intents(bucket, epoch) {
            return Ok(());
        }
        self.load_intents(bucket, epoch).await?;
        let awaited = bucket.lock().intents.select(is_selected);
        for (name, id, since) in awaited {
            let until = until.min(since + self.stretch(BLOCKED_AFTER));
            let finished = Box::pin(Entities::await_lock(bucket, await_finish(bucket, id), until));
            finished.await.map_err(|error| self.explain(bucket, &name, error))?;
        }
        // A table of another epoch says nothing about this one.
        match bucket.lock().intents.is_loaded(epoch) {
            true => Ok(()),
            false => Err(error::lost(Outcome::NotApplied)),
        }
    }

    /// If `error` is a timeout, and an intent locks the entity `name`, returns an error that says so.
    pub(super) fn explain(&self, bucket: &BucketLog, name: &[u8], error: DbaError) -> DbaError {
        let (state, layout) = (bucket.lock(), self.layouts.current());
        match (&error, state.intents.intent_of(name), layout) {
            (DbaError::Deadline { .. }, Some(intent), Some(layout)) => {
                let home = layout.bucket_of(&intent.home.log.0);
                error::prepared(name, intent.home.id, home, intent.since.elapsed())
            }
            _ => error,
        }
    }

    /// Fails if `rows` have an intent that must not be prepared now. Call it under the bucket's lock.
    pub(super) fn check_intents(&self, bucket: &BucketLog, rows: &[Row]) -> Result<()> {
        for row in rows {
            let Row::Intent(_, Some(Intent { entities, .. })) = row else { continue };
            if bucket.has_waiting_flush() {
                return Err(error::busy("a flush is waiting for earlier transactions"));
            }
            let written = entities.iter().filter(|it| !it.rows.is_empty());
            self.participation.fences.check_names(written.map(|it| it.name.0.as_slice()))?;
        }
        Ok(())
    }

    /// Records `rows`, which have just joined the open batch.
    pub(super) fn update_intents(&self, bucket: &BucketLog, state: &mut State, rows: Vec<Row>) {
        bucket.no_intents_in.store(0, SeqCst);
        let seq = state.last + 1;
        self.record_outcomes(&state.intents, &rows);
        rows.into_iter().for_each(|row| state.intents.update(row, seq));
        state.batch.iter_mut().for_each(|batch| batch.needs_sync = true);
        self.track_intents(bucket.id, state);
        bucket.finished.notify_waiters();
    }

    fn track_intents(&self, bucket: Bucket, state: &State) {
        if !state.intents.is_empty() {
            self.unresolved.lock().insert(bucket);
        }
    }

    /// Calls `each` with every bucket in which this node owns intents or decisions, its change log, and its table.
    pub(super) fn for_each_table(&self, mut each: impl FnMut(Bucket, &[u8], &IntentTable)) {
        let tracked = self.unresolved.lock_if_set().filter(|_| self.enforces_intents());
        let tracked = tracked.map(|it| it.clone()).unwrap_or_default();
        for id in tracked {
            let (bucket, log) = (self.buckets.get(id), self.change_log(id));
            // Under this lock, no row arrives before the bucket is untracked.
            let state = bucket.as_ref().map(|bucket| bucket.lock());
            let is_current = |state: &State| {
                let is_loaded = |epoch| state.intents.is_loaded(epoch);
                state.core.serving().is_some_and(is_loaded) && !state.intents.is_empty()
            };
            match (state.as_deref(), log) {
                (Some(state), Ok(log)) if is_current(state) => each(id, &log, &state.intents),
                _ => _ = self.unresolved.lock().remove(&id),
            }
        }
    }
}

async fn await_finish(bucket: &BucketLog, id: u64) {
    loop {
        let mut finished = pin!(bucket.finished.notified());
        finished.as_mut().enable();
        if bucket.lock().intents.intent(id).is_none() {
            return;
        }
        finished.await;
    }
}

#[async_trait]
impl TwoPhase for Entities {
    async fn begin_resolution(&self, branch: &BranchId, options: &CallOptions) -> Result<Turn> {
        let (log, until) = (branch.log(), self.until(options)?);
        let mut bucket = self.driver.bucket_of(&log).await?;
        let slot = CommandSlot::unlimited(&bucket);
        // A new subscriber of the change log waits for this lock too.
        let name = [&*log, &branch.id.to_be_bytes()].concat().into();
        let lock = Self::await_lock(&bucket, self.driver.buckets.locks.lock(&name), until).await?;
        let epoch = self.driver.own(&mut bucket, &log, until).await?;
        self.driver.participation.clock.pass(until).await?;
        self.driver.load_intents(&bucket, epoch).await?;
        let guard = self.guard((bucket, epoch), slot, Some(lock), until, options);
        Ok(Turn::new(log, None, CommandGuard { is_resolution: true, pending: None, ..guard }))
    }

    fn epoch(&self, name: &[u8]) -> Option<u64> {
        self.owner_tag(name)
    }

    fn is_sole_replica(&self, name: &[u8]) -> bool {
        let layout = self.driver.layouts.current();
        layout.is_some_and(|it| it.replicas(it.bucket_of(name)) == [self.driver.id])
    }

    fn unresolved(&self) -> Vec<Unresolved> {
        let mut all = Vec::new();
        self.driver.for_each_table(|_, log, table| all.extend(table.unresolved(log)));
        all
    }

    fn checkpoint_log(&self) -> Option<Arc<[u8]>> {
        self.driver.is_following().then(|| self.driver.change_log(Bucket(0)).ok())?
    }

    async fn applied_round(&self, options: &CallOptions) -> Result<Option<(u64, u64)>> {
        let mut options = options.clone();
        options.restore = self.driver.layouts.current().and_then(|it| it.job());
        // The position of the first bucket is the ring's checkpoint, and an empty step only reads it.
        Ok(self.apply(Bucket(0), &Step::default(), &options).await?.round())
    }
}
