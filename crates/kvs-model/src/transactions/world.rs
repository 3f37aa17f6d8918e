//! The state of the whole system, and its steps.

use std::collections::BTreeSet;

use super::Setting;
use super::bucket::{Bucket, State};
use super::coordinator::{Coordinator, Phase};
use super::message::{Body, Message, Reply};
use super::setting::TRANSACTIONS_MAX;

/// The buckets, the coordinators and the network.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    pub(super) setting: Setting,
    pub(super) buckets: Vec<Bucket>,
    pub(super) coordinators: [Coordinator; TRANSACTIONS_MAX],
    /// A lost message is one that is never delivered.
    pub(super) network: BTreeSet<Message>,
    pub(super) has_lost_power: bool,
}

/// An atomic action. `id` is the number of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are explained above")]
pub enum Step {
    /// A client's request reaches home.
    Begin { id: usize },
    /// The coordinator locks home's key.
    LockHome { id: usize },
    /// Home commits the decision, and replies to the client.
    Decide { id: usize },
    /// The decision reaches only a minority, which the next owner doesn't hear from.
    DecideOnMinority { id: usize },
    /// The coordinator gives up.
    GiveUp { id: usize },
    /// A message arrives.
    Deliver(Message),
    /// A request arrives, and stays in the network.
    Repeat(Message),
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
    /// A majority syncs a bucket's log.
    Sync { bucket: usize },
    /// A bucket gets a new owner.
    Failover { bucket: usize },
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
            has_lost_power: false,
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
    }

    /// Appends the steps that need no client, those that complete other steps first.
    pub(super) fn recovery_steps(&self, steps: &mut Vec<Step>) {
        steps.extend(self.deliverable().map(Step::Deliver));
        for (bucket, it) in self.buckets.iter().enumerate() {
            steps.extend((!it.unsynced.is_empty()).then_some(Step::Sync { bucket }));
            steps.extend(it.lock.filter(|lock| lock.expires).map(|_| Step::Expire { bucket }));
        }
        let rules = self.setting.rules;
        for id in self.transactions() {
            let (plan, home) = (self.setting.plans[id], self.home(id));
            let is_locked = rules.locked_ids && self.coordinators[id].phase == Phase::Running;
            for branch in plan.branches().filter(|it| self.buckets[*it].state.intents[id].is_some())
            {
                steps.extend((!is_locked).then_some(Step::Ask { id, branch }));
                steps.extend(home.deposed.map(|_| Step::AskDeposed { id, branch }));
            }
            if home.state.decisions[id].is_some() {
                let unfinished = || plan.branches().filter(|branch| !home.finished[id][*branch]);
                steps.extend(unfinished().map(|branch| Step::Announce { id, branch }));
                let may_forget = unfinished().next().is_none() || !rules.kept_decisions;
                steps.extend(may_forget.then_some(Step::Forget { id }));
            }
        }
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
            Phase::Acknowledged | Phase::Stopped => {}
        }
        if self.awaited(id) == Some(plan.home) && self.home(id).lock.is_none() {
            steps.push(Step::LockHome { id });
        }
        if self.may_decide(id) {
            steps.push(Step::Decide { id });
            let may_fail = self.setting.failovers > 0 && !plan.is_read_only();
            steps.extend(may_fail.then_some(Step::DecideOnMinority { id }));
        }
    }

    fn fault_steps(&self, steps: &mut Vec<Step>) {
        let Setting { failovers, power_failures, repeats, has_backup, .. } = self.setting;
        let may_repeat =
            |message: &Message| repeats > 0 && matches!(message.body, Body::Request(_));
        steps.extend(self.deliverable().filter(may_repeat).map(Step::Repeat));
        for (bucket, it) in self.buckets.iter().enumerate() {
            steps.extend((failovers > 0).then_some(Step::Failover { bucket }));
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
            Step::DecideOnMinority { id } => {
                let (bucket, decided) = (self.setting.plans[id].home, self.decided(id));
                // The minority's log is the longest again if the next owner's entries are lost.
                self.buckets[bucket].unsynced.push(decided);
                self.take(Step::Failover { bucket });
            }
            Step::GiveUp { id } => self.stop(id, Phase::Stopped),
            Step::Deliver(message) => {
                self.network.remove(&message);
                self.deliver(message);
            }
            Step::Repeat(message) => {
                self.setting.repeats -= 1;
                self.deliver(message);
            }
            Step::Expire { bucket } => self.buckets[bucket].lock = None,
            Step::Ask { id, branch } => self.answer(self.home(id).state, id, branch),
            Step::AskDeposed { id, branch } => {
                self.answer(self.home(id).deposed.unwrap_or_default(), id, branch);
            }
            Step::Announce { id, branch } => self.announce(id, branch),
            Step::Forget { id } => {
                self.buckets[self.setting.plans[id].home].commit(|it| it.decisions[id] = None);
            }
            Step::Sync { bucket } => self.network.append(&mut self.buckets[bucket].sync()),
            Step::Failover { bucket } => {
                self.setting.failovers -= 1;
                self.fail_over(bucket);
            }
            Step::PowerFailure { bucket, kept } => {
                (self.setting.power_failures, self.has_lost_power) =
                    (self.setting.power_failures - 1, true);
                let it = &mut self.buckets[bucket];
                it.state = std::mem::take(&mut it.unsynced)[kept];
                self.fail_over(bucket);
            }
            Step::Cut { bucket } => self.buckets[bucket].take_cut(),
        }
        self.drop_irrelevant_state();
    }

    /// Merges states that have the same future, so that there are fewer to explore.
    fn drop_irrelevant_state(&mut self) {
        if self.setting.power_failures == 0 {
            self.network.extend(self.buckets.iter_mut().flat_map(Bucket::sync));
        }
        self.network.retain(|message| match message.body {
            Body::Reply(Reply::Locked(_) | Reply::Prepared(_)) => {
                self.coordinators[message.id].phase == Phase::Running
            }
            _ => true,
        });
    }

    pub(super) fn fail_over(&mut self, bucket: usize) {
        let Setting { plans, rules, .. } = self.setting;
        for id in self.transactions().filter(|id| plans[*id].home == bucket) {
            self.stop(id, Phase::Stopped);
        }
        let bucket = &mut self.buckets[bucket];
        bucket.deposed = (!rules.confirmed_answers).then_some(bucket.state);
        bucket.take_over(rules.loaded_intents);
    }

    /// Sends a message between `branch` and the home of `id`. If it `syncs`, it waits until the sender's log is synced.
    pub(super) fn send(&mut self, id: usize, branch: usize, body: Body, syncs: bool) {
        let sender = match body {
            Body::Request(_) => &mut self.buckets[self.setting.plans[id].home],
            Body::Reply(_) => &mut self.buckets[branch],
        };
        let message = Message { id, branch, body, is_after_cut: sender.cut.is_some() };
        let waits = syncs && !sender.unsynced.is_empty();
        if waits { &mut sender.held } else { &mut self.network }.insert(message);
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
