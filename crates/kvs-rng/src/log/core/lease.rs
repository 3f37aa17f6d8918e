//! Read leases, which let the owner serve reads without a confirmation round.
//!
//! A confirmation round shows that no other node owned the bucket when the round started. A *lease* guarantees that in
//! advance: a replica that grants one makes no promise to another node until it expires (Gray and Cheriton, *Leases: An
//! Efficient Fault-Tolerant Mechanism for Distributed File Cache Consistency*, 1989). An owner with leases from a
//! majority, including itself, stays the only owner until they expire. Any other candidate needs a promise from a
//! replica that granted one, or from the owner, which would depose it.
//!
//! This is the only part of the protocol that depends on time, and it depends only on clock rates. The owner measures a
//! lease from its request, and the replica from the later grant. The owner also subtracts 10% for clock drift.
//!
//! Each replica states the duration that it grants, which may be zero. So safety doesn't depend on all nodes having the
//! same setting.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Action, Core, Message, Role};
use crate::identity::NodeId;
use crate::log::entry::{Epoch, Payload};

/// The owner subtracts 1/`DRIFT` of each lease for clock drift.
const DRIFT: u32 = 10;

/// The lease that this node has granted. It makes no promise to another node before `until`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Granted {
    /// The leaseholder's epoch. With `Epoch::none()`, no node gets a promise.
    epoch: Epoch,
    until: Duration,
}

/// The leases that an owner holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Lease {
    /// The number and the time of the last request.
    number: u64,
    asked: Duration,
    /// When each replica's lease expires, by this node's clock.
    until: BTreeMap<NodeId, Duration>,
    /// Whether the owner lets its leases expire, before a handoff.
    is_paused: bool,
}

impl<P: Payload> Core<P> {
    /// Makes a new core refuse all promises until `time`, because it may have granted leases before the restart.
    #[must_use]
    pub fn bound_until(mut self, time: Duration) -> Self {
        self.granted = Granted { epoch: Epoch::none(), until: time };
        self
    }

    /// Stops or resumes the renewal of an owner's leases. Without one, it confirms each read with a majority.
    pub(crate) fn pause_leases(&mut self, is_paused: bool) {
        if let Role::Owner(owner) = &mut self.role {
            owner.lease.is_paused = is_paused;
        }
    }

    /// Advances the clock.
    pub(super) fn on_time(&mut self, now: Duration) {
        self.now = self.now.max(now);
    }

    /// Returns how long a lease for another node prevents a promise to `node`.
    fn bound(&self, node: NodeId) -> Duration {
        let Granted { epoch, until } = self.granted;
        let is_other = epoch.node != node && self.rules.leases;
        if is_other { until.saturating_sub(self.now) } else { Duration::ZERO }
    }

    pub(super) fn is_bound(&self, node: NodeId) -> bool {
        !self.bound(node).is_zero()
    }

    /// Tells the candidate `to` that the bucket is leased.
    pub(super) fn refuse_leased(&self, to: NodeId, epoch: Epoch, actions: &mut Vec<Action<P>>) {
        let millis = millis(self.bound(to));
        actions.push(Action::Send { to, message: Message::Leased { epoch, millis } });
    }

    /// Handles the reply that `from` can't promise yet. The request is retried.
    pub(super) fn on_leased(&mut self, from: NodeId, epoch: Epoch) {
        if let Role::Candidate(candidate) = &mut self.role
            && candidate.epoch == epoch
        {
            candidate.asked.remove(&from);
        }
    }

    /// Handles an owner's lease request.
    pub(super) fn on_lease(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        layout: u64,
        number: u64,
        actions: &mut Vec<Action<P>>,
    ) {
        let Some(changes) = self.admit(from, epoch, layout, actions) else { return };
        let lease = self.limits.lease;
        if !lease.is_zero() {
            let until = self.granted.until.max(self.now + lease);
            self.granted = Granted { epoch, until };
        }
        self.persist(changes, actions);
        self.answer(from, Message::Granted { epoch, number, millis: millis(lease) }, actions);
    }

    /// Handles a grant from `from`.
    pub(super) fn on_granted(&mut self, from: NodeId, epoch: Epoch, number: u64, millis: u64) {
        let Role::Owner(owner) = &mut self.role else { return };
        // Ignore grants for earlier requests, which would be measured from too late a time.
        if owner.epoch != epoch || owner.lease.number != number {
            return;
        }
        let granted = Duration::from_millis(millis);
        let until = owner.lease.asked + (granted - granted / DRIFT);
        let before = owner.lease.until.entry(from).or_default();
        *before = until.max(*before);
    }

    /// Returns whether this owner's leases from a majority are valid for at least `ahead`.
    pub(super) fn has_lease(&self, ahead: Duration) -> bool {
        let Role::Owner(owner) = &self.role else { return false };
        let granted = |node| owner.lease.until.get(&node).is_some_and(|it| self.now + ahead < *it);
        !self.limits.lease.is_zero() && self.is_majority(|node| node == self.me || granted(node))
    }

    /// Requests leases if they are about to expire, unless it has just done so.
    pub(super) fn ask_lease(&mut self, actions: &mut Vec<Action<P>>) {
        let lease = self.limits.lease;
        if lease.is_zero() || self.has_lease(lease / 2) {
            return;
        }
        let Role::Owner(owner) = &mut self.role else { return };
        if owner.lease.is_paused
            || owner.lease.number > 0 && self.now < owner.lease.asked + lease / 4
        {
            return;
        }
        owner.lease.number += 1;
        owner.lease.asked = self.now;
        let (epoch, number, layout) = (owner.epoch, owner.lease.number, self.voters.layout);
        for to in self.voters.all().into_iter().filter(|node| *node != self.me) {
            actions.push(Action::Send { to, message: Message::Lease { epoch, layout, number } });
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
