//! What the owner of a transaction's home does: it coordinates, and afterwards resolves the intents.

use super::World;
use super::bucket::{Intent, State};
use super::message::{Body, Grant, Reply, Request, Wait};
use super::setting::{BUCKETS_MAX, TRANSACTIONS_MAX};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    #[default]
    New,
    /// The coordinator holds the lock of the transaction's id.
    Running,
    /// The decision waits for its commit, and all locks at home are released.
    Submitted,
    Acknowledged,
    /// The coordinator has given up or failed, or a power failure has voided its reply.
    Stopped,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Coordinator {
    pub(super) phase: Phase,
    pub(super) grants: [Option<Grant>; BUCKETS_MAX],
    prepared: [bool; BUCKETS_MAX],
    /// The transactions that were acknowledged before this one began.
    pub(super) follows: [bool; TRANSACTIONS_MAX],
}

impl World {
    pub(super) fn begin(&mut self, id: usize) {
        let follows = self.coordinators.map(|other| other.phase == Phase::Acknowledged);
        self.coordinators[id] =
            Coordinator { phase: Phase::Running, follows, ..Default::default() };
        let plan = self.setting.plans[id];
        match plan.locks_home_last {
            true => plan.branches().for_each(|it| self.request(id, it, Request::LockAndPrepare)),
            false => self.advance(id),
        }
    }

    /// Returns the bucket whose lock a running transaction needs next.
    pub(super) fn awaited(&self, id: usize) -> Option<usize> {
        let (plan, coordinator) = (self.setting.plans[id], &self.coordinators[id]);
        let mut missing = (0..plan.keys.len())
            .filter(|it| coordinator.phase == Phase::Running && coordinator.grants[*it].is_none());
        if plan.locks_home_last {
            missing.min_by_key(|bucket| *bucket == plan.home)
        } else if self.setting.rules.lock_order || id == 0 {
            missing.next()
        } else {
            missing.next_back()
        }
    }

    pub(super) fn lock_home(&mut self, id: usize) {
        let plan = self.setting.plans[id];
        self.coordinators[id].grants[plan.home] = Some(self.buckets[plan.home].grant(id, false));
        if !plan.locks_home_last {
            self.advance(id);
        }
    }

    /// Asks for the next lock, or prepares the branches if the transaction has all locks.
    fn advance(&mut self, id: usize) {
        let plan = self.setting.plans[id];
        match self.awaited(id) {
            Some(bucket) if bucket == plan.home => {}
            Some(branch) => self.request(id, branch, Request::Lock),
            None if plan.is_read_only() && !self.setting.rules.confirmed_leases => {
                self.coordinators[id].prepared.fill(true);
            }
            None => {
                let grants = self.coordinators[id].grants;
                for (branch, grant) in plan.branches().filter_map(|it| Some((it, grants[it]?))) {
                    self.request(id, branch, Request::Prepare(grant));
                }
            }
        }
    }

    fn request(&mut self, id: usize, branch: usize, request: Request) {
        self.send(id, branch, Body::Request(request), Wait::Nothing);
    }

    pub(super) fn receive(&mut self, id: usize, branch: usize, reply: Reply) {
        let (home, coordinator) = (self.setting.plans[id].home, &mut self.coordinators[id]);
        match reply {
            Reply::Finished => self.buckets[home].finished[id][branch] = true,
            _ if coordinator.phase != Phase::Running => {}
            Reply::Locked(grant) if coordinator.grants[branch].is_none() => {
                coordinator.grants[branch] = Some(grant);
                self.advance(id);
            }
            Reply::Locked(_) | Reply::Decided => {}
            Reply::Prepared(grant) => {
                coordinator.grants[branch].get_or_insert(grant);
                coordinator.prepared[branch] = true;
            }
        }
    }

    pub(super) fn may_decide(&self, id: usize) -> bool {
        let coordinator = &self.coordinators[id];
        coordinator.phase == Phase::Running
            && self.awaited(id).is_none()
            && self.setting.plans[id].branches().all(|branch| coordinator.prepared[branch])
    }

    /// Submits home's row and the decision. A read-only transaction only waits for the entries that it has read.
    pub(super) fn decide(&mut self, id: usize) {
        let (plan, grants) = (self.setting.plans[id], self.coordinators[id].grants);
        if !plan.is_read_only() {
            self.buckets[plan.home].submit(|state| {
                if let Some(grant) = grants[plan.home].filter(|_| plan.writes(plan.home)) {
                    state.row = grant.row.written_by(id);
                }
                state.decisions[id] = Some(grants.map(|grant| grant.map_or(0, |it| it.lease)));
            });
        }
        self.stop(id, Phase::Submitted);
        self.send(id, plan.home, Body::Reply(Reply::Decided), Wait::Commit);
    }

    /// Stops a running coordinator. The branches find out when their leases expire, or when they ask.
    pub(super) fn stop(&mut self, id: usize, phase: Phase) {
        let (home, coordinator) = (self.setting.plans[id].home, &mut self.coordinators[id]);
        if coordinator.phase == Phase::Running {
            coordinator.phase = phase;
            coordinator.grants[home].inspect(|grant| self.buckets[home].release(grant.lease));
        }
    }

    /// Returns whether the state `home` has a decision for the `intent` of `branch`.
    pub(super) fn commits(&self, home: State, id: usize, branch: usize, intent: Intent) -> bool {
        let is_named = |lease| lease == intent.lease || !self.setting.rules.named_intents;
        home.decisions[id].is_some_and(|leases| is_named(leases[branch]))
    }

    /// Tells a branch what to do with its intent, according to the state `home`.
    pub(super) fn resolve(&mut self, home: State, id: usize, branch: usize) {
        let Some(intent) = self.buckets[branch].state.intents[id] else { return };
        let (request, syncs) = match self.commits(home, id, branch, intent) {
            true => (Request::Commit(intent.lease), self.setting.rules.synced_decisions),
            false => (Request::Abort(intent.lease), self.setting.rules.synced_aborts),
        };
        self.send(id, branch, Body::Request(request), Wait::sync_if(syncs));
    }

    /// Tells a branch about the decision, as home's timer does until the branch has finished.
    pub(super) fn announce(&mut self, id: usize, branch: usize) {
        let Some(leases) = self.home(id).state.decisions[id] else { return };
        let commit = Body::Request(Request::Commit(leases[branch]));
        self.send(id, branch, commit, Wait::sync_if(self.setting.rules.synced_decisions));
    }
}
