//! The state of the whole system, and its steps.

use std::collections::BTreeSet;

use super::Setting;
use super::bucket::{Bucket, State};
use super::coordinator::{Coordinator, Phase};
use super::message::{Body, Message, Reply, Request, Wait};
use super::setting::TRANSACTIONS_MAX;

/// The buckets, the coordinators and the network.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    pub(super) setting: Setting,
    pub(super) buckets: Vec<Bucket>,
    pub(super) coordinators: [Coordinator; TRANSACTIONS_MAX],
    /// A lost message is one that is never delivered.
    pub(super) network: BTreeSet<Message>,
}

/// An atomic action. `id` is the number of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A client's request reaches home.
    Begin { id: usize },
    /// The coordinator locks home's key.
    LockHome { id: usize },
    /// Home submits the decision.
    Decide { id: usize },
    /// The coordinator gives up.
    GiveUp { id: usize },
    /// A message arrives.
    Deliver(Message),
    /// A request arrives, and stays in the network.
    Repeat(Message),
    /// A request to commit reaches a deposed owner that has no intent.
    FinishDeposed { id: usize, branch: usize },
    /// A lease expires.
    Expire { bucket: usize },
    /// A branch asks home about its intent.
    Ask { id: usize, branch: usize },
    /// That question reaches a deposed owner.
    AskDeposed { id: usize, branch: usize },
    /// Home tells a branch about the decision.
    Announce { id: usize, branch: usize },
    /// Home deletes the decision.
    Forget { id: usize },
    /// A majority has all entries of a bucket's log.
    Commit { bucket: usize },
    /// A majority syncs a bucket's log.
    Sync { bucket: usize },
    /// A bucket gets a new owner, whose log has `kept` of the uncommitted entries.
    Failover { bucket: usize, kept: usize },
    /// A bucket's log returns to the state with the index `kept`, among those since the last sync.
    PowerFailure { bucket: usize, kept: usize },
    /// A bucket's time passes that of the backup.
    Cut { bucket: usize },
}

impl World {
    pub(super) fn new(setting: Setting) -> Self {
        let buckets = setting.plans.iter().map(|plan| plan.keys.len()).max().unwrap_or(0);
        Self {
            setting,
            buckets: vec![Bucket::default(); buckets],
            coordinators: Default::default(),
            network: BTreeSet::new(),
        }
    }

    pub(super) fn transactions(&self) -> impl Iterator<Item = usize> + use<> {
        0..self.setting.plans.len()
    }

    pub(super) fn home(&self, id: usize) -> &Bucket {
        &self.buckets[self.setting.plans[id].home]
    }

    pub(super) fn is_acknowledged(&self, id: usize) -> bool {
        self.coordinators[id].phase == Phase::Acknowledged
    }

    /// Returns whether no bucket has a lock, an intent or a decision.
    pub(super) fn is_idle(&self) -> bool {
        let is_plain = |state: State| state == State { row: state.row, ..State::default() };
        self.buckets.iter().all(|bucket| bucket.lock.is_none() && is_plain(bucket.state))
    }

    pub(super) fn steps(&self, steps: &mut Vec<Step>) {
        self.recovery_steps(steps);
        self.transactions().for_each(|id| self.coordinator_steps(id, steps));
        self.fault_steps(steps);
        self.deposed_steps(steps);
    }

    /// Appends the steps that need no client, those that complete other steps first.
    pub(super) fn recovery_steps(&self, steps: &mut Vec<Step>) {
        steps.extend(self.deliverable().map(Step::Deliver));
        for (bucket, it) in self.buckets.iter().enumerate() {
            steps.extend((!it.uncommitted.is_empty()).then_some(Step::Commit { bucket }));
            steps.extend((!it.unsynced.is_empty()).then_some(Step::Sync { bucket }));
            steps.extend(it.lock.filter(|lock| lock.expires).map(|_| Step::Expire { bucket }));
        }
        let rules = self.setting.rules;
        for id in self.transactions() {
            let (plan, home) = (self.setting.plans[id], self.home(id));
            let is_locked = rules.locked_ids && self.coordinators[id].phase == Phase::Running;
            steps.extend(
                self.prepared(id).filter(|_| !is_locked).map(|branch| Step::Ask { id, branch }),
            );
            if home.state.decisions[id].is_some() {
                let unfinished = || plan.branches().filter(|branch| !home.finished[id][*branch]);
                steps.extend(unfinished().map(|branch| Step::Announce { id, branch }));
                let may_forget = unfinished().next().is_none() || !rules.kept_decisions;
                steps.extend(may_forget.then_some(Step::Forget { id }));
            }
        }
    }

    /// Returns the branches that have an intent of the transaction `id`.
    fn prepared(&self, id: usize) -> impl Iterator<Item = usize> {
        self.setting.plans[id]
            .branches()
            .filter(move |it| self.buckets[*it].state.intents[id].is_some())
    }

    fn deliverable(&self) -> impl Iterator<Item = Message> {
        self.network.iter().copied().filter(|message| match message.body {
            Body::Request(request) => !self.is_blocked(message.branch, request),
            Body::Reply(_) => true,
        })
    }

    fn coordinator_steps(&self, id: usize, steps: &mut Vec<Step>) {
        let plan = self.setting.plans[id];
        match self.coordinators[id].phase {
            Phase::New => steps.push(Step::Begin { id }),
            Phase::Running => steps.push(Step::GiveUp { id }),
            Phase::Submitted | Phase::Acknowledged | Phase::Stopped => {}
        }
        if self.awaited(id) == Some(plan.home) && self.home(id).lock.is_none() {
            steps.push(Step::LockHome { id });
        }
        steps.extend(self.may_decide(id).then_some(Step::Decide { id }));
    }

    /// Appends the steps in which a deposed owner replies without a confirmation.
    fn deposed_steps(&self, steps: &mut Vec<Step>) {
        let rules = self.setting.rules;
        for id in self
            .transactions()
            .filter(|id| !rules.confirmed_aborts && self.home(*id).deposed.is_some())
        {
            steps.extend(self.prepared(id).map(|branch| Step::AskDeposed { id, branch }));
        }
        for &Message { id, branch, body, .. } in &self.network {
            let lacks_intent =
                self.buckets[branch].deposed.is_some_and(|it| it.intents[id].is_none());
            if !rules.confirmed_finishes
                && lacks_intent
                && matches!(body, Body::Request(Request::Commit(_)))
            {
                steps.push(Step::FinishDeposed { id, branch });
            }
        }
    }

    fn fault_steps(&self, steps: &mut Vec<Step>) {
        let Setting { failovers, power_failures, repeats, has_backup, .. } = self.setting;
        let may_repeat =
            |message: &Message| repeats > 0 && matches!(message.body, Body::Request(_));
        steps.extend(self.deliverable().filter(may_repeat).map(Step::Repeat));
        for (bucket, it) in self.buckets.iter().enumerate() {
            let tails = (0..=it.uncommitted.len()).filter(|_| failovers > 0);
            steps.extend(tails.map(|kept| Step::Failover { bucket, kept }));
            let states = (0..it.unsynced.len()).filter(|_| power_failures > 0);
            steps.extend(states.map(|kept| Step::PowerFailure { bucket, kept }));
            steps.extend((has_backup && it.cut.is_none()).then_some(Step::Cut { bucket }));
        }
    }

    pub(super) fn take(&mut self, step: Step) {
        match step {
            Step::Begin { id } => self.begin(id),
            Step::LockHome { id } => self.lock_home(id),
            Step::Decide { id } => self.decide(id),
            Step::GiveUp { id } => self.stop(id, Phase::Stopped),
            Step::Deliver(message) => {
                self.network.remove(&message);
                self.deliver(message);
            }
            Step::Repeat(message) => {
                self.setting.repeats -= 1;
                self.deliver(message);
            }
            Step::FinishDeposed { id, branch } => {
                self.send(id, branch, Body::Reply(Reply::Finished), Wait::Nothing);
            }
            Step::Expire { bucket } => self.buckets[bucket].lock = None,
            Step::Ask { id, branch } => {
                let (home, reads_tail) = (self.home(id), self.setting.rules.pending_decisions);
                self.resolve(if reads_tail { home.state } else { home.committed() }, id, branch);
            }
            Step::AskDeposed { id, branch } => {
                self.resolve(self.home(id).deposed.unwrap_or_default(), id, branch);
            }
            Step::Announce { id, branch } => self.announce(id, branch),
            Step::Forget { id } => {
                self.buckets[self.setting.plans[id].home].submit(|it| it.decisions[id] = None);
            }
            Step::Commit { bucket } => self.buckets[bucket].commit(),
            Step::Sync { bucket } => self.buckets[bucket].sync(),
            Step::Failover { bucket, kept } => {
                self.setting.failovers -= 1;
                let it = &self.buckets[bucket];
                self.fail_over(bucket, it.uncommitted.get(kept).copied().unwrap_or(it.state));
            }
            Step::PowerFailure { bucket, kept } => self.lose_power(bucket, kept),
            Step::Cut { bucket } => self.buckets[bucket].take_cut(),
        }
        self.settle();
    }

    /// Sends the messages that are ready. Also takes the steps whose timing no longer matters, so that there are fewer states.
    pub(super) fn settle(&mut self) {
        let Setting { failovers, power_failures, .. } = self.setting;
        for bucket in &mut self.buckets {
            if power_failures == 0 {
                bucket.unsynced.clear();
            }
            if failovers == 0 {
                bucket.commit();
            }
            self.network.extend(bucket.take_ready());
        }
        let is_local = |message: &Message| message.body == Body::Reply(Reply::Decided);
        for Message { id, .. } in self.network.extract_if(.., is_local) {
            self.coordinators[id].phase = Phase::Acknowledged;
        }
        self.network.retain(|message| match message.body {
            Body::Reply(Reply::Locked(_) | Reply::Prepared(_)) => {
                self.coordinators[message.id].phase == Phase::Running
            }
            _ => true,
        });
    }

    pub(super) fn fail_over(&mut self, bucket: usize, adopted: State) {
        let Setting { plans, rules, .. } = self.setting;
        let notices = |id: usize| rules.confirmed_homes || !plans[id].is_read_only();
        for id in self.transactions().filter(|id| plans[*id].home == bucket && notices(*id)) {
            self.stop(id, Phase::Stopped);
        }
        let bucket = &mut self.buckets[bucket];
        bucket.deposed =
            (!rules.confirmed_aborts || !rules.confirmed_finishes).then_some(bucket.state);
        bucket.take_over(adopted, rules.loaded_intents);
    }

    /// The durability `interval` may lose acknowledged transactions, but never a part of one.
    fn lose_power(&mut self, bucket: usize, kept: usize) {
        self.setting.power_failures -= 1;
        for coordinator in self.coordinators.iter_mut().filter(|it| it.phase == Phase::Acknowledged)
        {
            coordinator.phase = Phase::Stopped;
        }
        let adopted = std::mem::take(&mut self.buckets[bucket].unsynced)[kept];
        self.fail_over(bucket, adopted);
    }

    /// Sends a message between `branch` and the home of `id`.
    pub(super) fn send(&mut self, id: usize, branch: usize, body: Body, wait: Wait) {
        let sender = match body {
            Body::Request(_) => &mut self.buckets[self.setting.plans[id].home],
            Body::Reply(_) => &mut self.buckets[branch],
        };
        sender.send(Message { id, branch, body, is_after_cut: sender.cut.is_some() }, wait);
    }

    fn deliver(&mut self, Message { id, branch, body, is_after_cut }: Message) {
        let receiver = match body {
            Body::Request(_) => branch,
            Body::Reply(_) => self.setting.plans[id].home,
        };
        if is_after_cut && self.setting.rules.causal_cuts {
            self.buckets[receiver].take_cut();
        }
        match body {
            Body::Request(request) => self.serve(id, branch, request),
            Body::Reply(reply) => self.receive(id, branch, reply),
        }
    }
}
