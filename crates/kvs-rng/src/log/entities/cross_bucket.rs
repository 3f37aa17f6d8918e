//! Transactions on several buckets, where one node is all that there is of them.
//!
//! Each bucket has a log of its own, and nothing orders those of a cluster. But a bucket without other replicas
//! commits an entry once that is on this disk: so what one write brings there is committed as one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::try_join_all;
use kvs_core::{Batch, DbaError, Outcome, Result};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Counted, Entities, Hold, answered, view};
use crate::hash::Bucket;
use crate::log::bucket::{Answer, BucketLog, State};
use crate::log::core::Event;
use crate::log::disk::Work;
use crate::log::disk::writes::Writes;
use crate::log::entry::{Epoch, Payload};
use crate::log::error;

/// What is held of a further bucket.
pub(super) struct Beside {
    bucket: Arc<BucketLog>,
    epoch: Epoch,
    /// See [`Hold::applied`].
    applied: u64,
    _counted: Counted,
}

impl Beside {
    /// Whether what was read of the bucket still counts.
    fn is_valid(&self, state: &State) -> bool {
        self.bucket.is_valid(state, self.epoch, self.applied)
    }
}

impl Entities {
    /// A name in each bucket but this one that some names are in.
    ///
    /// # Errors
    /// [`DbaError::Apart`] unless this node is the only replica of them all.
    pub(super) fn apart(
        &self,
        bucket: &BucketLog,
        names: &BTreeSet<Arc<[u8]>>,
    ) -> Result<BTreeMap<Bucket, Arc<[u8]>>> {
        let Some(layout) = self.driver.layouts.current() else { return Ok(BTreeMap::new()) };
        let mut apart: BTreeMap<_, _> =
            names.iter().map(|name| (layout.bucket_of(name), name.clone())).collect();
        let first = apart.remove(&bucket.id).or_else(|| names.first().cloned()).unwrap_or_default();
        let is_alone = |id: Bucket| layout.replicas(id) == [self.driver.id];
        match apart.values().next() {
            Some(other) if !is_alone(bucket.id) || !apart.keys().copied().all(is_alone) => {
                let [name, other] = [&first, other].map(|name| name.escape_ascii().to_string());
                Err(DbaError::Apart { name, other })
            }
            _ => Ok(apart),
        }
    }

    /// Owns the buckets of these names.
    pub(super) async fn beside(
        &self,
        apart: BTreeMap<Bucket, Arc<[u8]>>,
        until: Instant,
    ) -> Result<Vec<Beside>> {
        let mut beside = Vec::with_capacity(apart.len());
        for name in apart.into_values() {
            let mut bucket = self.driver.bucket_of(&name).await?;
            let _counted = Counted::new(&bucket)?;
            let epoch = self.driver.own(&mut bucket, &name, until).await?;
            let applied = bucket.now().applied;
            beside.push(Beside { bucket, epoch, applied, _counted });
        }
        Ok(beside)
    }

    /// Appends the writes to each bucket in one write to disk, and waits until that is done.
    pub(super) async fn appended_apart(
        self,
        hold: Hold,
        writes: &[(Arc<[u8]>, Batch)],
    ) -> Result<()> {
        let Hold { bucket, epoch, applied, until, session, _counted, held, others, beside, .. } =
            hold;
        let first = Beside { bucket, epoch, applied, _counted };
        let mut parts: BTreeMap<_, _> =
            beside.into_iter().chain([first]).map(|part| (part.bucket.id, part)).collect();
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
        let outcomes = self.submit_together(&parts, payloads)?;
        writes.iter().for_each(|(name, _)| self.watches.changed(name));
        drop((held, others));
        let answers = outcomes.into_iter().zip(parts.values()).map(|(outcome, part)| async move {
            Ok::<_, DbaError>((part.bucket.id, answered(&part.bucket, outcome, until).await?))
        });
        for (id, answer) in try_join_all(answers).await? {
            if let (Some(session), Answer::Done(position)) = (&session, answer) {
                view::advance(session, id, position.seq);
            }
        }
        Ok(())
    }

    /// Waits until what was read of a bucket is sure to last.
    async fn confirmed(&self, part: &Beside, until: Instant) -> Result<()> {
        let outcome = {
            let mut state = part.bucket.lock();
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
        // Nothing is written yet.
        let confirmed = answered(&part.bucket, outcome, until).await;
        confirmed.map(drop).map_err(|_unread| error::lost(Outcome::NotApplied))
    }

    /// Submits a payload to each bucket, all of them or none. They are locked in the order of their numbers.
    fn submit_together(
        &self,
        parts: &BTreeMap<Bucket, Beside>,
        payloads: BTreeMap<Bucket, Writes>,
    ) -> Result<Vec<oneshot::Receiver<Result<Answer, Outcome>>>> {
        let mut states: Vec<_> = parts.values().map(|part| (part, part.bucket.lock())).collect();
        self.driver.check_writes()?;
        for ((part, state), payload) in states.iter().zip(payloads.values()) {
            if !part.is_valid(state) || !state.core.confirms_alone(0) {
                return Err(error::lost(Outcome::NotApplied));
            }
            self.check_room(state, payload.size())?;
        }
        let (mut changes, mut outcomes) = (Vec::new(), Vec::new());
        for ((part, state), payload) in states.iter_mut().zip(payloads.into_values()) {
            let (ticket, outcome) = state.wait(payload.size());
            state.aside = Some(Vec::new());
            let event = Event::Submit { ticket, payloads: vec![payload] };
            self.driver.step_locked(&part.bucket, state, event, Vec::new());
            changes.extend(state.aside.take().unwrap_or_default());
            outcomes.push(outcome);
        }
        self.driver.write(Work::Changes(changes));
        Ok(outcomes)
    }
}
