//! Determines a bucket's owner, and takes the bucket over if it has none.
//!
//! A command goes to the known owner if that node appears to be up, and otherwise to a live replica. If that replica
//! knows of another owner, it asks that node first. If the node still owns the bucket, the command is refused with a
//! redirect to it. Otherwise the replica takes the bucket over.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::{Database, Outcome, Result};
use tokio::time::{Instant, sleep, timeout_at};

use super::pre_vote::PreVote;
use super::spread::preferred_owners;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::{BucketLog, Completion, Role};
use crate::log::core::Event;
use crate::log::disk::format;
use crate::log::driver::{Driver, jitter};
use crate::log::entry::Epoch;
use crate::log::error;
use crate::log::network::OWNER_QUESTION;

/// The backoff after a failed take-over.
const PAUSE: Duration = Duration::from_millis(100);
/// How long the result of an ownership probe is reused, unless a take-over begins.
const PROBE_TTL: Duration = Duration::from_millis(200);
/// How long a bucket that was taken from a slow owner stays put, even if its next owner seems slow too.
pub(super) const COOLDOWN: Duration = Duration::from_secs(60);

/// Returns whether a command in `database` takes its bucket from an owner that is only slow. In databases 1 to 15 that
/// would fail all commands in flight, and their load would move along with the bucket.
fn leaves_slow_owner(database: Database) -> bool {
    database.is_zero()
}

impl Driver {
    /// Returns the log of the bucket that contains `name`.
    pub(crate) async fn bucket_of(self: &Arc<Self>, name: &[u8]) -> Result<Arc<BucketLog>> {
        let Some(layout) = self.layouts.current() else {
            return Err(error::unavailable("it has not joined a ring yet"));
        };
        let bucket = layout.bucket_of(name);
        if !layout.replicas(bucket).contains(&self.id) {
            return Err(error::not_owner(name, self.likely_owner(bucket)));
        }
        self.bucket_in(&layout, bucket).await
    }

    /// Returns the log and epoch for `name` if [`bucket_of`](Self::bucket_of) and [`own`](Self::own) would succeed
    /// without waiting.
    pub(crate) fn owned(&self, name: &[u8]) -> Option<(Arc<BucketLog>, Epoch)> {
        let layout = self.layouts.current().filter(|layout| layout.is_served())?;
        let id = layout.bucket_of(name);
        let is_replica = layout.replicas(id).contains(&self.id);
        let bucket = self.buckets.get(id).filter(|_| is_replica && !self.declines(id))?;
        if self.participation.freeze.is_on() || self.participation.unavailable_reason().is_some() {
            return None;
        }
        let epoch = bucket.now().accepting()?;
        Some((bucket, epoch))
    }

    /// Returns the bucket's owner according to the local log, if that is another node.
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

    /// Returns the most likely live owner of a bucket, or `None` if no eligible replica is up.
    pub(crate) fn likely_owner(&self, bucket: Bucket) -> Option<NodeId> {
        self.likely_owner_for(bucket, Database::ZERO)
    }

    /// Like [`likely_owner`](Self::likely_owner), for a key of `database`. Its preferred owner comes right after a
    /// known one.
    pub(super) fn likely_owner_for(&self, bucket: Bucket, database: Database) -> Option<NodeId> {
        let (opened, declines) = (self.buckets.get(bucket), self.declines(bucket));
        let may_own = |node| self.may_own(node) && !(declines && node == self.id);
        if let Some(opened) = &opened
            && matches!(opened.now().role, Role::Serving { .. })
            && may_own(self.id)
        {
            return Some(self.id);
        }
        let layout = self.layouts.current()?;
        let replicas = layout.replicas(bucket);
        let cached = self.ownership.cache.of(bucket).filter(|owner| replicas.contains(owner));
        let known = cached.or_else(|| self.other_owner(opened.as_ref()?));
        let preferred = preferred_owners(&layout).take(database.number().into());
        let preferred = preferred.filter(|(of, ..)| *of == database).map(|(.., owner)| owner);
        // Damaged replicas pass a command on in a circle, so that it reaches an intact one.
        let circle = replicas.iter().chain(replicas).copied();
        let circle =
            circle.skip_while(|node| declines && replicas.contains(&self.id) && *node != self.id);
        let mut likely = known.into_iter().chain(preferred.filter(|_| !declines)).chain(circle);
        let first = likely.find(|node| may_own(*node))?;
        if !leaves_slow_owner(database) || !self.is_slow_owner(first, opened.as_deref()) {
            return Some(first);
        }
        // Prefer this node unless it is too far behind, since another replica may not consider the owner slow.
        let is_current = opened.is_none_or(|bucket| bucket.lock().holder.is_none());
        let here = replicas.iter().filter(|node| **node == self.id);
        let mut others =
            here.chain(replicas).copied().filter(|node| is_current || *node != self.id);
        others.find(|node| may_own(*node) && !self.is_slow_owner(*node, None)).or(Some(first))
    }

    /// Returns this node's epoch as the bucket's owner, taking the bucket over first if necessary.
    ///
    /// # Errors
    /// `NotOwner` if another live node owns the bucket. `Quorum` if no majority promises in time, or none appears to be
    /// up after one attempt. A retryable `Ring` error if this node is not participating. No acknowledged state has
    /// changed.
    pub(crate) async fn try_own(
        self: &Arc<Self>,
        bucket: &mut Arc<BucketLog>,
        name: &[u8],
        until: Instant,
    ) -> Result<Epoch> {
        let mut has_tried = false;
        let no_majority = |bucket: &BucketLog| {
            let voters = bucket.lock().voters.all();
            let layout = self.layouts.current();
            let down = voters.iter().filter(|node| !self.seems_up(**node));
            let down = down.filter_map(|node| Some(layout.as_ref()?.member(*node)?.name.as_str()));
            error::no_take_over(voters.len(), down)
        };
        let defer_to = |bucket: &BucketLog, owner| {
            self.ownership.cache.note(bucket.id, Some(owner));
            error::not_owner(name, Some(owner))
        };
        loop {
            self.participation.check()?;
            if self.declines(bucket.id) {
                return Err(error::unavailable("its copy of the bucket is damaged"));
            }
            let highest = bucket.lock().core.highest_seen();
            let (now, seen) = bucket.progress.seen();
            if let Some(epoch) = now.accepting() {
                return Ok(epoch);
            }
            match now.role {
                Role::Serving { .. } | Role::Trying => {}
                Role::Dead => {
                    *bucket = self.bucket(bucket.id).await?;
                    continue;
                }
                Role::Replica { refused_by } => {
                    // The log doesn't know a successor whose messages never arrive here.
                    let successor = refused_by.map(|by| by.node).filter(|node| *node != self.id);
                    if let Some(owner) = self.other_owner(bucket).or(successor) {
                        let owns = timeout_at(until, self.owns(bucket, owner, name));
                        if owns.await.unwrap_or(false) {
                            return Err(defer_to(bucket, owner));
                        }
                    }
                    if !self.may_own(self.id) {
                        return Err(error::not_owner(name, self.likely_owner(bucket.id)));
                    }
                    if std::mem::replace(&mut has_tried, true) {
                        if !bucket.lock().voters.majority(|node| self.seems_up(node)) {
                            return Err(no_majority(bucket));
                        }
                        sleep(jitter(&self.env, PAUSE)).await;
                    }
                    match timeout_at(until, self.pre_vote(bucket)).await {
                        Ok(PreVote::TakeOver) if Instant::now() < until => {
                            // If another node has begun a take-over, probe it first, or the two would keep deposing each other.
                            if bucket.lock().core.highest_seen() != highest {
                                continue;
                            }
                            self.take_over(bucket);
                        }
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

    /// Asks a majority to confirm this node's ownership. The round goes to all replicas, and ends once all earlier commands
    /// are committed.
    pub(crate) async fn confirm(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
    ) -> Result<Completion, Outcome> {
        let ticket = {
            let mut state = bucket.lock();
            self.seal(bucket, &mut state);
            let (number, ticket) = state.wait(0);
            let event = Event::Confirm { ticket: number, upto: state.last };
            self.step_locked(bucket, &mut state, event, Vec::new());
            ticket
        };
        ticket.outcome().await
    }

    fn take_over(self: &Arc<Self>, bucket: &Arc<BucketLog>) {
        let is_taken =
            self.other_owner(bucket).is_some_and(|owner| self.is_slow_owner(owner, None));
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

    /// Returns whether `node` appears to be up, according to gossip and recent calls. For this node, returns whether it
    /// is participating.
    pub(crate) fn seems_up(&self, node: NodeId) -> bool {
        if node == self.id {
            return self.participation.unavailable_reason().is_none();
        }
        self.peers.seems_up(node)
    }

    /// Returns whether `node` appears to be up, and the other replicas would accept it as an owner.
    fn may_own(&self, node: NodeId) -> bool {
        self.seems_up(node) && !self.layouts.current().is_some_and(|it| it.is_absent(node))
    }

    /// Returns whether a bucket should be taken from `node` because it is slow. `bucket` is the local log, if it is
    /// open.
    fn is_slow_owner(&self, node: NodeId, bucket: Option<&BucketLog>) -> bool {
        let is_cooling_down =
            |bucket: &BucketLog| bucket.lock().taken.is_some_and(|at| at.elapsed() < COOLDOWN);
        self.peers.is_still_slow(node) && !bucket.is_some_and(is_cooling_down)
    }

    /// Returns whether `node` is up and claims to own the bucket or to be taking it over, or whether this node is too
    /// far behind and must defer to it. Concurrent callers share one probe. `name` is the entity that is needed.
    pub(crate) async fn owns(&self, bucket: &BucketLog, node: NodeId, name: &[u8]) -> bool {
        if !self.may_own(node) {
            return false;
        }
        if bucket.lock().holder == Some(node) {
            return true;
        }
        if leaves_slow_owner(Database::of(name)) && self.is_slow_owner(node, Some(bucket)) {
            return false;
        }
        let mut last_probe = bucket.last_probe.lock().await;
        let highest = bucket.lock().core.highest_seen();
        if let Some((probed, epoch, at, owns)) = *last_probe
            && (probed, epoch) == (node, highest)
            && at.elapsed() < PROBE_TTL
        {
            return owns;
        }
        let asked = self.peers.ask_owner(bucket.id, node);
        let owns = self.peers.await_reply(node, asked).await.unwrap_or(false);
        *last_probe = Some((node, highest, Instant::now(), owns));
        owns
    }

    /// Handles another node's ownership probe.
    pub(crate) fn handle_owns(&self, body: &[u8]) -> Result<Vec<u8>> {
        let bucket = self.buckets.get(Bucket(format::decode(OWNER_QUESTION, body)?));
        let owns = bucket.is_some_and(|it| {
            matches!(it.now().role, Role::Serving { .. } | Role::Trying) && !self.declines(it.id)
        }) && self.participation.unavailable_reason().is_none()
            && !self.participation.is_isolated();
        format::encode(OWNER_QUESTION, &owns)
    }
}
