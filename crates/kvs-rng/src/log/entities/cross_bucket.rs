//! Cross-bucket transactions, for buckets whose only replica is this node.
//!
//! Each bucket has its own log, and nothing orders the logs of a cluster. But a single-replica bucket commits an entry
//! as soon as it is on disk, so entries that share one disk write commit atomically.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::try_join_all;
use kvs_core::{Batch, DbaError, Outcome, Result};
use tokio::time::Instant;

use super::commit::{await_outcome, check_capacity, finish};
use super::counts::{PendingCounts, prepare_counts};
use super::{CommandGuard, CommandSlot, Entities, view};
use crate::hash::Bucket;
use crate::log::bucket::{BucketLog, Completion, State, Ticket};
use crate::log::core::Event;
use crate::log::disk::Work;
use crate::log::disk::writes::Writes;
use crate::log::entry::{Epoch, Payload};
use crate::log::error;

/// A bucket that takes part in a cross-bucket transaction.
pub(super) struct Participant {
    bucket: Arc<BucketLog>,
    epoch: Epoch,
    /// See [`CommandGuard::applied`].
    applied: u64,
    _slot: CommandSlot,
}

impl Participant {
    pub(super) fn owned(&self) -> (&Arc<BucketLog>, Epoch) {
        (&self.bucket, self.epoch)
    }

    /// Returns whether the transaction's reads from this bucket are still valid.
    fn is_valid(&self, state: &State) -> bool {
        self.bucket.is_valid(state, self.epoch, self.applied)
    }
}

impl Entities {
    /// Returns one of `names` for each bucket other than `bucket`.
    ///
    /// # Errors
    /// [`DbaError::Apart`] unless this node is the only replica of all the buckets. A standby applies each bucket separately, so
    /// it needs a coordinator in any case.
    pub(super) fn other_buckets(
        &self,
        bucket: &BucketLog,
        names: &BTreeSet<Arc<[u8]>>,
    ) -> Result<BTreeMap<Bucket, Arc<[u8]>>> {
        let Some(layout) = self.driver.layouts.current() else { return Ok(BTreeMap::new()) };
        let mut other_buckets: BTreeMap<_, _> =
            names.iter().map(|name| (layout.bucket_of(name), name.clone())).collect();
        let first =
            other_buckets.remove(&bucket.id).or_else(|| names.first().cloned()).unwrap_or_default();
        let is_alone =
            |id: Bucket| layout.replicas(id) == [self.driver.id] && !layout.is_following();
        match other_buckets.values().next() {
            Some(other) if !is_alone(bucket.id) || !other_buckets.keys().copied().all(is_alone) => {
                let [name, other] = [&first, other].map(|name| name.escape_ascii().to_string());
                Err(DbaError::Apart { name, other })
            }
            _ => Ok(other_buckets),
        }
    }

    /// Acquires ownership of these buckets.
    pub(super) async fn acquire_buckets(
        &self,
        other_buckets: BTreeMap<Bucket, Arc<[u8]>>,
        until: Instant,
    ) -> Result<Vec<Participant>> {
        let mut participants = Vec::with_capacity(other_buckets.len());
        for name in other_buckets.into_values() {
            let mut bucket = self.driver.bucket_of(&name).await?;
            let _slot = CommandSlot::new(&bucket)?;
            let epoch = self.driver.own(&mut bucket, &name, until).await?;
            let applied = bucket.now().applied;
            self.driver.load_intents(&bucket, epoch).await?;
            participants.push(Participant { bucket, epoch, applied, _slot });
        }
        Ok(participants)
    }

    /// Adds the buckets of `names` to an open transaction, unless they already take part.
    pub(super) async fn add_participants(
        &self,
        guard: &mut CommandGuard,
        names: &BTreeSet<Arc<[u8]>>,
    ) -> Result<()> {
        let mut others = self.other_buckets(&guard.bucket, names)?;
        others.retain(|id, _| guard.participants.iter().all(|part| part.bucket.id != *id));
        let added = self.acquire_buckets(others, guard.until).await?;
        guard.participants.extend(added);
        Ok(())
    }

    /// Appends the entries of all buckets in one disk write, and waits for the commit.
    pub(super) async fn append_cross_bucket(
        self,
        guard: CommandGuard,
        writes: &[(Arc<[u8]>, Batch)],
    ) -> Result<()> {
        let CommandGuard {
            bucket,
            epoch,
            applied,
            until,
            session,
            pending,
            slot,
            lock,
            other_locks,
            participants,
            ignores_intents,
            ..
        } = guard;
        let first = Participant { bucket, epoch, applied, _slot: slot };
        let mut parts: BTreeMap<_, _> =
            participants.into_iter().chain([first]).map(|part| (part.bucket.id, part)).collect();
        let mut payloads = BTreeMap::new();
        if let Some(layout) = self.driver.layouts.current() {
            let mut by_bucket = BTreeMap::<_, Vec<_>>::new();
            for write in writes {
                by_bucket.entry(layout.bucket_of(&write.0)).or_default().push(write.clone());
            }
            for (id, writes) in by_bucket {
                payloads.insert(id, Writes::group(&writes)?);
            }
        }
        for (_, part) in parts.extract_if(.., |id, _| !payloads.contains_key(id)) {
            self.confirmed(&part, until).await?;
        }
        if parts.len() != payloads.len() {
            return Err(error::lost(Outcome::NotApplied));
        }
        if parts.is_empty() {
            return Ok(());
        }
        for (part, payload) in parts.values().zip(payloads.values_mut()) {
            self.driver.admit(&part.bucket, payload.size(), payload.priority()).await?;
            payload.tag();
        }
        self.driver.participation.fences.check(writes)?;
        let counts = prepare_counts(&self.driver, None, writes).await;
        let outcomes = self.submit_atomically(&parts, payloads, counts, ignores_intents)?;
        writes.iter().for_each(|(name, _)| self.driver.watches.changed(name));
        drop((lock, other_locks));
        finish(pending, true, async move {
            let answers = outcomes.iter().zip(parts.values()).map(|(outcome, part)| async move {
                let bucket = &part.bucket;
                Ok::<_, DbaError>((bucket.id, await_outcome(bucket, outcome, until).await?))
            });
            for (id, answer) in try_join_all(answers).await? {
                if let (Some(session), Completion::Done(position)) = (&session, answer) {
                    view::advance(session, id, position.seq);
                }
            }
            Ok(())
        })
        .await
    }

    /// Waits until the reads from a bucket are confirmed.
    async fn confirmed(&self, part: &Participant, until: Instant) -> Result<()> {
        let outcome = {
            let mut state = part.bucket.lock();
            self.driver.seal(&part.bucket, &mut state);
            if !part.is_valid(&state) {
                return Err(error::lost(Outcome::NotApplied));
            }
            if state.core.confirms_alone(state.last) {
                return Ok(());
            }
            let (ticket, outcome) = state.wait(0);
            let event = Event::Confirm { ticket, upto: state.last };
            self.driver.step_locked(&part.bucket, &mut state, event, Vec::new());
            outcome
        };
        // Nothing has been written yet.
        let confirmed = await_outcome(&part.bucket, &outcome, until).await;
        confirmed.map(drop).map_err(|_unread| error::lost(Outcome::NotApplied))
    }

    /// Submits one payload to each bucket, atomically. Buckets are locked in id order.
    fn submit_atomically(
        &self,
        parts: &BTreeMap<Bucket, Participant>,
        payloads: BTreeMap<Bucket, Writes>,
        counts: PendingCounts,
        ignores_intents: bool,
    ) -> Result<Vec<Arc<Ticket>>> {
        let mut states: Vec<_> = parts.values().map(|part| (part, part.bucket.lock())).collect();
        self.driver.check_writes()?;
        self.driver.check_promotion(ignores_intents)?;
        self.driver.stamps.check_time()?;
        for ((part, state), payload) in states.iter_mut().zip(payloads.values()) {
            self.driver.seal(&part.bucket, state);
            if !part.is_valid(state) || !state.core.confirms_alone(0) {
                return Err(error::lost(Outcome::NotApplied));
            }
            check_capacity(&self.driver, state, payload.size())?;
        }
        // With one stamp, a restore to any time has all entries or none.
        let stamp_ms = self.driver.stamp();
        let (mut changes, mut outcomes, mut is_appended) = (Vec::new(), Vec::new(), true);
        for ((part, state), payload) in states.iter_mut().zip(payloads.into_values()) {
            let (before, (ticket, outcome)) = (state.last, state.wait(payload.size()));
            state.deferred = Some(Vec::new());
            let event = Event::Submit { ticket, payloads: vec![payload.stamped(stamp_ms)] };
            self.driver.step_locked(&part.bucket, state, event, Vec::new());
            changes.extend(state.deferred.take().unwrap_or_default());
            outcomes.push(outcome);
            is_appended &= state.last > before;
        }
        if is_appended {
            counts.apply();
        }
        self.driver.write(Work::Changes(changes));
        Ok(outcomes)
    }
}
