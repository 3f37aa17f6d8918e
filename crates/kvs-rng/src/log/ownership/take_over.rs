//! Who owns a bucket, and becoming its owner.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::{Outcome, Result};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use super::pre_vote::PreVote;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::{Answer, BucketLog, Role};
use crate::log::core::Event;
use crate::log::disk::format;
use crate::log::driver::{Driver, about};
use crate::log::entry::Epoch;
use crate::log::error;
use crate::log::network::OWNER_QUESTION;

/// The pause after a take-over that failed.
const PAUSE: Duration = Duration::from_millis(100);
/// How long it counts what a node has said of whether it owns a bucket.
const FRESH: Duration = Duration::from_millis(200);
/// How long a bucket stays that was taken from a slow owner, even if the next one seems to be slow, too.
const REST: Duration = Duration::from_secs(60);

impl Driver {
    /// The log of the bucket that a name is in.
    pub(crate) async fn bucket_of(self: &Arc<Self>, name: &[u8]) -> Result<Arc<BucketLog>> {
        let Some(layout) = self.layouts.current() else {
            return Err(error::elsewhere("it has no layout of a ring yet"));
        };
        let bucket = layout.bucket_of(name);
        if !layout.replicas(bucket).contains(&self.id) {
            return Err(error::not_owner(name, self.likely_owner(bucket)));
        }
        self.bucket_in(&layout, bucket).await
    }

    /// The log of the bucket that a name is in and its epoch, if [`bucket_of`](Self::bucket_of) and [`own`](Self::own) would
    /// give them at once.
    pub(crate) fn owned(&self, name: &[u8]) -> Option<(Arc<BucketLog>, Epoch)> {
        let layout = self.layouts.current()?;
        let id = layout.bucket_of(name);
        let is_replica = layout.replicas(id).contains(&self.id);
        let bucket = self.buckets.get(id).filter(|_| is_replica)?;
        if self.participation.freeze.is_on() || self.participation.why_not().is_some() {
            return None;
        }
        let epoch = bucket.now().serving()?;
        Some((bucket, epoch))
    }

    /// Who owns the bucket by what its log here says, if that is another node.
    pub(crate) fn other_owner(&self, bucket: &BucketLog) -> Option<NodeId> {
        let state = bucket.lock();
        let promised = state.core.log().promised;
        let owner = match state.holder {
            Some(holder) => holder,
            None if promised == Epoch::none() => return None,
            None => promised.node,
        };
        (owner != self.id && state.voters.votes(owner)).then_some(owner)
    }

    /// Who most likely owns a bucket, and seems to be up; `None` if nobody who may own it is.
    pub(crate) fn likely_owner(&self, bucket: Bucket) -> Option<NodeId> {
        let opened = self.buckets.get(bucket);
        if let Some(opened) = &opened
            && matches!(opened.now().role, Role::Serving { .. })
            && self.seems_up(self.id)
        {
            return Some(self.id);
        }
        let layout = self.layouts.current()?;
        let replicas = layout.replicas(bucket);
        let heard = self.ownership.cache.of(bucket).filter(|owner| replicas.contains(owner));
        let known = heard.or_else(|| self.other_owner(opened.as_ref()?));
        let mut likely = known.into_iter().chain(replicas.iter().copied());
        let first = likely.find(|node| self.seems_up(*node))?;
        if !self.is_left(first, opened.as_deref()) {
            return Some(first);
        }
        // This node rather than another one, which may not take the owner for slow; unless it has missed too much.
        let may_own = opened.is_none_or(|bucket| bucket.lock().holder.is_none());
        let here = replicas.iter().filter(|node| **node == self.id);
        let mut others = here.chain(replicas).copied().filter(|node| may_own || *node != self.id);
        others.find(|node| self.seems_up(*node) && !self.is_left(*node, None)).or(Some(first))
    }

    /// Owns the bucket: at once if it does, else once a majority has promised. Says under which epoch.
    ///
    /// # Errors
    /// `NotOwner` if another node that is there owns it; `Quorum` if no majority promises in time, or none seems
    /// to be up after a try;
    /// `Ring`, may be retried, if this node takes no part at present.
    /// Nothing has changed that anybody was told of.
    pub(crate) async fn try_own(
        self: &Arc<Self>,
        bucket: &mut Arc<BucketLog>,
        name: &[u8],
        until: Instant,
    ) -> Result<Epoch> {
        let mut has_tried = false;
        let no_majority = |bucket: &BucketLog| {
            let voters = bucket.lock().voters.all().len();
            error::no_majority(voters, "take-over", Outcome::NotApplied)
        };
        let defer_to = |bucket: &BucketLog, owner| {
            self.ownership.cache.note(bucket.id, Some(owner));
            error::not_owner(name, Some(owner))
        };
        loop {
            self.participation.check()?;
            let (now, seen) = bucket.progress.seen();
            if let Some(epoch) = now.serving() {
                return Ok(epoch);
            }
            match now.role {
                Role::Serving { .. } | Role::Trying => {}
                Role::Dead => {
                    *bucket = self.bucket(bucket.id).await?;
                    continue;
                }
                Role::Replica { refused_by } => {
                    // The log doesn't know a successor whose messages don't arrive here.
                    let successor = refused_by.map(|by| by.node).filter(|node| *node != self.id);
                    if let Some(owner) = self.other_owner(bucket).or(successor) {
                        let owns = timeout_at(until, self.owns(bucket, owner));
                        if owns.await.unwrap_or(false) {
                            return Err(defer_to(bucket, owner));
                        }
                    }
                    if std::mem::replace(&mut has_tried, true) {
                        if !bucket.lock().voters.majority(|node| self.seems_up(node)) {
                            return Err(no_majority(bucket));
                        }
                        sleep(about(&self.env, PAUSE)).await;
                    }
                    match timeout_at(until, self.pre_vote(bucket)).await {
                        Ok(PreVote::TakeOver) if Instant::now() < until => self.take_over(bucket),
                        Ok(PreVote::OwnedBy(owner)) => return Err(defer_to(bucket, owner)),
                        _ => return Err(no_majority(bucket)),
                    }
                }
            }
            if timeout_at(until, bucket.progress.changed(seen)).await.is_err() {
                return Err(no_majority(bucket));
            }
        }
    }

    /// Has a majority confirm that this node owns the bucket; all replicas hear of it.
    pub(crate) fn confirm(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
    ) -> oneshot::Receiver<Result<Answer, Outcome>> {
        let mut state = bucket.lock();
        let (ticket, outcome) = state.wait(0);
        let event = Event::Confirm { ticket, upto: 0 };
        self.step_locked(bucket, &mut state, event, Vec::new());
        outcome
    }

    fn take_over(self: &Arc<Self>, bucket: &Arc<BucketLog>) {
        let is_taken = self.other_owner(bucket).is_some_and(|owner| self.is_left(owner, None));
        let mut state = bucket.lock();
        if !matches!(bucket.now().role, Role::Replica { .. }) {
            return;
        }
        if is_taken {
            state.taken = Some(Instant::now());
        }
        self.counters.takes_over();
        bucket.set_role(Role::Trying);
        self.step_locked(bucket, &mut state, Event::TakeOver, Vec::new());
    }

    /// Whether `node` seems to be there, by gossip and by what calls have shown; and if it is this one,
    /// whether it takes part.
    pub(crate) fn seems_up(&self, node: NodeId) -> bool {
        if node == self.id {
            return self.participation.why_not().is_none();
        }
        self.peers.seems_up(node)
    }

    /// Whether a bucket is to be taken from `node`, which is slow; `bucket` is its log here, if it is open.
    fn is_left(&self, node: NodeId, bucket: Option<&BucketLog>) -> bool {
        let rests = |bucket: &BucketLog| bucket.lock().taken.is_some_and(|at| at.elapsed() < REST);
        self.peers.is_slow(node) && !bucket.is_some_and(rests)
    }

    /// Whether `node` is there and says that it owns the bucket, or is about to; or whether it has to, since
    /// this node has missed too much. Many who want to know at the same time share one call.
    pub(crate) async fn owns(&self, bucket: &BucketLog, node: NodeId) -> bool {
        if !self.seems_up(node) {
            return false;
        }
        if bucket.lock().holder == Some(node) {
            return true;
        }
        if self.is_left(node, Some(bucket)) {
            return false;
        }
        let mut said = bucket.said.lock().await;
        if let Some((who, at, owns)) = *said
            && who == node
            && at.elapsed() < FRESH
        {
            return owns;
        }
        let asked = self.peers.ask_owner(bucket.id, node);
        let owns = self.peers.watched(node, asked).await.unwrap_or(false);
        *said = Some((node, Instant::now(), owns));
        owns
    }

    /// Answers that of another node.
    pub(crate) fn handle_owns(&self, body: &[u8]) -> Result<Vec<u8>> {
        let bucket = self.buckets.get(Bucket(format::decode(OWNER_QUESTION, body)?));
        let owns = bucket
            .is_some_and(|it| matches!(it.now().role, Role::Serving { .. } | Role::Trying))
            && self.participation.why_not().is_none()
            && !self.participation.is_isolated();
        format::encode(OWNER_QUESTION, &owns)
    }
}
