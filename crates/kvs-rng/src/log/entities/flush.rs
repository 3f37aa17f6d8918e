//! Removes all entities of a bucket with one log entry.
//!
//! A replica applies the entry by switching the bucket to a new, empty generation of rows (`bucket/checkpoint.rs`), and
//! deletes the old one in the background (`disk/purge.rs`). So a flush costs the same however much the bucket holds.
//!
//! A flush takes no entity's lock. Instead the owner fences commands: new ones wait until the flush is applied, and
//! those that began before that are refused as not applied, because they may have read rows that are gone.
//! It waits for the bucket's intents, and keeps its decisions, which other buckets may still need.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use kvs_core::entity::Place;
use kvs_core::{CallOptions, Order, Outcome, Result};
use tokio::time::{Instant, timeout_at};

use super::commit::{await_outcome, check_capacity};
use super::{Entities, view};
use crate::hash::Bucket;
use crate::log::bucket::{BucketLog, Role, State};
use crate::log::core::Event;
use crate::log::disk::rows;
use crate::log::disk::writes::Writes;
use crate::log::entry::{Epoch, Payload};
use crate::log::error;

impl BucketLog {
    /// Returns whether a flush was appended after a command started. `applied` is the last applied entry at that start.
    /// The caller must hold the bucket's lock.
    pub(super) fn is_flushed_after(&self, applied: u64) -> bool {
        matches!(self.now().role, Role::Serving { ready, .. } if ready > applied)
    }

    /// Returns whether a command that started in `epoch` at `applied` may still be submitted.
    pub(super) fn is_valid(&self, state: &State, epoch: Epoch, applied: u64) -> bool {
        !self.is_dead() && state.core.serving() == Some(epoch) && !self.is_flushed_after(applied)
    }
}

impl Entities {
    /// See [`Cluster::flush`](kvs_core::entity::capability::Cluster::flush).
    pub(super) async fn flush_bucket(&self, name: &[u8], options: &CallOptions) -> Result<()> {
        let until = self.until(options)?;
        let mut bucket = self.driver.bucket_of(name).await?;
        let _no_new_intents = bucket.flushes.clone();
        let is_empty = self.is_empty(&bucket, until).await?;
        let epoch = self.driver.own(&mut bucket, name, until).await?;
        self.driver.await_intents((&bucket, epoch), |_| true, until).await?;
        if !is_empty {
            self.append(&bucket, epoch, Writes::flush(), options.restore, until).await?;
        }
        if let Some(session) = &options.session {
            view::advance(session, bucket.id, bucket.now().applied);
        }
        Ok(())
    }

    /// Returns whether the bucket has no rows, taking all acknowledged commands into account.
    async fn is_empty(&self, bucket: &BucketLog, until: Instant) -> Result<bool> {
        // Listing confirms the ownership, and applies all committed writes.
        let page = self.driver.names(&[], &Place::part(bucket.id.0), 1, until).await?;
        if !page.names.is_empty() || bucket.is_dead() {
            return Ok(false);
        }
        let generation = bucket.now().generation;
        let all = rows::bucket_range(bucket.id, generation, None);
        let first = self.driver.rows.scan(all, Order::Ascending, 1, 1).await?;
        Ok(first.is_empty() && bucket.now().generation == generation)
    }

    /// Adds the bucket's decisions to a `flush`.
    fn with_decisions(&self, flush: Writes, id: Bucket, state: &State) -> Result<Writes> {
        let table = &state.intents;
        if !self.driver.enforces_intents() {
            return Ok(flush);
        }
        if table.has_intents() || !state.core.serving().is_some_and(|it| table.is_loaded(it)) {
            return Err(error::lost(Outcome::NotApplied));
        }
        match table.is_empty() {
            true => Ok(flush),
            false => Writes::flush_to(&[(self.driver.change_log(id)?, table.decision_rows()?)]),
        }
    }

    /// Commits an entry that belongs to no command. If it is a flush, also waits until it is applied.
    pub(super) async fn append(
        &self,
        bucket: &Arc<BucketLog>,
        epoch: Epoch,
        mut writes: Writes,
        restore: Option<u64>,
        until: Instant,
    ) -> Result<()> {
        let is_flush = writes.is_flush();
        // A standby's flush has its own rows, and the primary has kept the decisions among them.
        let is_shipped = is_flush && writes.parts().next().is_some();
        let (seq, outcome) = {
            let mut state = bucket.lock();
            self.driver.seal(bucket, &mut state);
            if bucket.is_dead() || state.core.serving() != Some(epoch) {
                return Err(error::lost(Outcome::NotApplied));
            }
            self.driver.check_writer(restore)?;
            self.driver.stamps.check_time()?;
            if is_flush && !is_shipped {
                writes = self.with_decisions(writes, bucket.id, &state)?;
            }
            let writes = writes.stamped(self.driver.stamp());
            check_capacity(&self.driver, &state, writes.size())?;
            let (before, (ticket, outcome)) = (state.last, state.wait(writes.size()));
            let event = Event::Submit { ticket, payloads: vec![writes] };
            self.driver.step_locked(bucket, &mut state, event, Vec::new());
            if is_flush && state.last > before && matches!(bucket.now().role, Role::Serving { .. })
            {
                bucket.set_role(Role::Serving { epoch, ready: state.last });
                if is_shipped {
                    bucket.no_intents_in.store(0, Ordering::SeqCst);
                    state.intents.unload();
                }
            }
            (state.last, outcome)
        };
        await_outcome(bucket, &outcome, until).await?;
        if !is_flush {
            return Ok(());
        }
        // Until the flush is applied, the cache still returns flushed entities.
        let applied = bucket.progress.until(|it| it.applied >= seq || it.role == Role::Dead);
        timeout_at(until, applied).await.map(drop).map_err(|_elapsed| error::lost(Outcome::Unknown))
    }
}
