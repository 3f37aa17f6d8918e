//! The replication protocol, as a state machine without disk, network or clock access.
//!
//! A [`Core`] is one bucket's log on one node. It takes [`Event`]s and returns [`Action`]s, deterministically. Tests,
//! the simulation and the model checker can therefore drive it into any state, and the node's driver only connects it
//! to the disk, the network and the clock.
//!
//! ```text
//!                take over              promises of a majority,
//!   ┌─────────┐ ──────────▶ ┌───────────┐ highest tail adopted ┌───────┐ own entry committed ┌─────────┐
//!   │ replica │             │ candidate │ ───────────────────▶ │ owner │ ──────────────────▶ │ serving │
//!   └─────────┘ ◀────────── └───────────┘                      └───────┘                     └─────────┘
//!        ▲      refused, or a higher epoch                         │                              │
//!        └─────────────────────────────────────────────────────────┴──────────────────────────────┘
//! ```
//!
//! # The driver's obligations
//! - Write `Persist` actions in order, each atomically, and sync those that require it. After a crash, start the core
//!   from what is on disk. The core itself delays each reply that depends on a write.
//! - Increase the incarnation on every start, and use a new node id after a disk is lost.
//! - After a power loss with unsynced writes, send [`Event::Doubt`] on every start until it has been persisted.
//! - Report `Unanswered` for a request that will get no reply, or that peer is sent nothing more. Messages may be lost,
//!   delayed, duplicated and reordered.
//! - With leases ([`Limits::lease`]), send the time before every other event, from a monotonic clock that keeps running
//!   during suspend. Tell a restarted core how long its earlier leases may last ([`Core::bound_until`]).
//! - Decide when to take over, and back off randomly between attempts, or two candidates may depose each other forever.
//!   A refusal names the node with the higher epoch.
//!
//! # What the core doesn't store
//! The core stores no rows, snapshots or command results. It knows the time only from [`Event::Time`], which only
//! leases need.

mod candidate;
mod durable;
mod event;
mod invariants;
mod lag;
mod lease;
mod limits;
mod message;
mod owner;
mod pages;
mod peer;
mod reads;
mod replay;
mod replica;
mod rules;
#[cfg(test)]
mod tests;
mod trim;
mod voters;
#[cfg(any(test, feature = "model"))]
pub mod world;
mod writes;

use std::collections::VecDeque;
use std::time::Duration;

use crate::identity::{Incarnation, NodeId};
use crate::log::entry::{Entry, Epoch, Payload, Position};

use candidate::{Candidate, Promise};
use lease::Granted;
use owner::{Owner, Ticket};
use replica::{Appending, Staging};
use writes::{Deferred, Writes};

pub(crate) use durable::release_capacity;
pub use durable::{Changes, Durable, Install};
pub use event::{Action, Event};
pub(crate) use invariants::{Violation, ensure};
pub use limits::Limits;
pub use message::Message;
pub(crate) use pages::page_index;
pub use rules::Rules;
pub(crate) use trim::Keep;
pub use voters::Voters;

/// The protocol state of one bucket on one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Core<P> {
    me: NodeId,
    incarnation: Incarnation,
    rules: Rules,
    limits: Limits,
    voters: Voters,
    /// The log as it will be on disk once all pending writes finish.
    log: Durable<P>,
    /// The size of all entries, and of the uncommitted ones.
    bytes: usize,
    uncommitted: usize,
    writes: Writes<P>,
    /// The highest epoch seen so far.
    highest_seen: Epoch,
    role: Role<P>,
    tickets: VecDeque<Ticket>,
    staging: Option<Staging>,
    /// The first page of the last outgoing snapshot.
    first_page: u64,
    /// The size of the range of page numbers that each snapshot gets.
    pages_per_transfer: u64,
    /// The last reported time, and the lease that this node has granted.
    now: Duration,
    granted: Granted,
    /// The invariant that a change would have broken.
    violation: Option<Violation>,
}

/// This node's role in the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Role<P> {
    Replica,
    Candidate(Candidate<P>),
    Owner(Owner),
}

impl<P: Payload> Core<P> {
    /// Creates the core of a starting node from its stored state. The incarnation must be higher than on any earlier
    /// start.
    pub fn new(me: NodeId, incarnation: Incarnation, durable: Durable<P>, voters: Voters) -> Self {
        let size = |from: u64| durable.entries_from(from).map(Entry::size).sum();
        let (bytes, uncommitted) = (size(0), size(durable.commit.saturating_add(1)));
        Self {
            me,
            incarnation,
            rules: Rules::ALL,
            limits: Limits::DEFAULT,
            voters,
            bytes,
            uncommitted,
            highest_seen: durable.promised,
            log: durable,
            writes: Writes::default(),
            role: Role::Replica,
            tickets: VecDeque::new(),
            staging: None,
            first_page: 0,
            pages_per_transfer: pages::PAGES_MAX,
            now: Duration::ZERO,
            granted: Granted::default(),
            violation: None,
        }
    }

    /// Replaces the safety rules.
    #[cfg(any(test, feature = "model"))]
    #[must_use]
    pub fn with_rules(mut self, rules: Rules) -> Self {
        self.rules = rules;
        self
    }

    /// Replaces the limits.
    #[must_use]
    pub fn with_limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// Processes an event, and appends the resulting actions to `actions`.
    pub fn handle(&mut self, event: Event<P>, actions: &mut Vec<Action<P>>) {
        match event {
            Event::Message { from, message } => self.on_message(from, message, actions),
            Event::Unanswered { to } => self.on_unanswered(to),
            Event::GivenUp { to } => self.on_given_up(to),
            Event::TakeOver => self.take_over(actions),
            Event::Submit { ticket, payloads } => self.on_submit(ticket, payloads, actions),
            Event::Confirm { ticket, upto } => self.on_confirm(ticket, upto, actions),
            Event::Persisted { upto } => self.on_persisted(upto, actions),
            Event::StepDown => {
                if self.epoch().is_some() {
                    self.deposed(None, actions);
                }
            }
            Event::Tick => match self.role {
                Role::Replica => {}
                Role::Candidate(_) => self.ask(actions),
                Role::Owner(_) => self.send_updates(actions),
            },
            Event::Trim => self.trim_for(Keep::Nobody, actions),
            Event::Voters(voters) => self.on_voters(voters, actions),
            Event::Doubt => self.on_doubt(actions),
            Event::NothingLost => self.on_nothing_lost(actions),
            Event::Time(now) => self.on_time(now),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message<P>, actions: &mut Vec<Action<P>>) {
        match message {
            Message::Prepare { epoch, layout } => self.on_prepare(from, epoch, layout, actions),
            Message::Promised { epoch, tail, commit, floor, doubted } => {
                self.on_promised(from, epoch, Promise { tail, commit, floor, doubted }, actions);
            }
            Message::Refused { epoch, promised, layout } => {
                self.on_refused(from, epoch, promised, layout, actions);
            }
            Message::Append { epoch, layout, round, prev, entries, commit, floor } => {
                let append = Appending { round, prev, entries, commit, floor };
                self.on_append(from, epoch, layout, append, actions);
            }
            Message::Appended { epoch, round, upto } => {
                self.on_appended(from, epoch, round, upto, actions);
            }
            Message::Mismatch { epoch, round, tail, commit } => {
                self.on_mismatch(from, epoch, round, tail, commit, actions);
            }
            Message::Fetch { epoch, after } => self.on_fetch(from, epoch, after, actions),
            Message::Entries { epoch, after, entries } => {
                self.on_entries(from, epoch, after, entries, actions);
            }
            Message::Gone { epoch, floor: _ } => self.on_gone(from, epoch, actions),
            Message::Install { epoch, layout, position, page, last } => {
                let install = Install { position, page, last };
                self.on_install(from, epoch, layout, install, actions);
            }
            Message::Installed { epoch, position, next } => {
                self.on_installed(from, epoch, position, next, actions);
            }
            Message::Lease { epoch, layout, number } => {
                self.on_lease(from, epoch, layout, number, actions);
            }
            Message::Granted { epoch, number, millis } => {
                self.on_granted(from, epoch, number, millis);
            }
            Message::Leased { epoch, millis: _ } => self.on_leased(from, epoch),
        }
    }

    /// Handles the refusal of a request from `epoch`.
    fn on_refused(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        promised: Epoch,
        layout: u64,
        actions: &mut Vec<Action<P>>,
    ) {
        self.highest_seen = self.highest_seen.max(promised);
        if self.epoch() != Some(epoch) {
            return;
        }
        if layout > self.voters.layout {
            // With the new layout, this node takes over again, and its pending commands continue.
            self.on_unanswered(from);
            actions.push(Action::Outdated { layout });
        }
        if promised > epoch {
            self.deposed(Some(promised), actions);
        }
    }

    fn on_persisted(&mut self, upto: u64, actions: &mut Vec<Action<P>>) {
        self.writes.persisted(upto);
        while let Some(then) = self.writes.next() {
            match then {
                Deferred::Send(to, message) => actions.push(Action::Send { to, message }),
                Deferred::Own(epoch, seq) => self.on_own(epoch, seq, actions),
            }
        }
    }

    fn on_voters(&mut self, voters: Voters, actions: &mut Vec<Action<P>>) {
        if voters.layout <= self.voters.layout {
            return;
        }
        let is_same = voters.same_sets(&self.voters);
        self.voters = voters;
        if !is_same && !matches!(self.role, Role::Replica) {
            // An epoch has one set of voters, for both its promises and its commits.
            self.take_over(actions);
        }
    }

    /// Handles the persistence of this node's own promise of `epoch`, and of its log up to `seq`.
    fn on_own(&mut self, epoch: Epoch, seq: u64, actions: &mut Vec<Action<P>>) {
        match &mut self.role {
            Role::Candidate(candidate) if candidate.epoch == epoch => {
                let promise = self.promise();
                self.on_promised(self.me, epoch, promise, actions);
            }
            Role::Owner(owner) if owner.epoch == epoch => {
                owner.persisted(seq);
                self.progress(actions);
            }
            _ => {}
        }
    }

    fn count_own_when_persisted(&mut self, epoch: Epoch, actions: &mut Vec<Action<P>>) {
        let seq = self.log.tail().seq;
        if self.rules.persisted_self {
            self.writes.after(Deferred::Own(epoch, seq));
        } else {
            self.on_own(epoch, seq, actions);
        }
    }

    /// Ends a take-over or an ownership, and becomes a plain replica.
    fn deposed(&mut self, by: Option<Epoch>, actions: &mut Vec<Action<P>>) {
        self.drop_reads(actions);
        self.drop_tickets(actions);
        self.role = Role::Replica;
        actions.push(Action::Deposed { by });
    }

    /// Applies `changes` in memory, and requests that they be persisted.
    fn persist(&mut self, mut changes: Changes<P>, actions: &mut Vec<Action<P>>) {
        if changes.is_empty() || !self.permits(&changes) {
            return;
        }
        let needs_recount = changes.cut_after.is_some()
            || changes.trim.is_some()
            || changes.install.is_some_and(|install| install.last);
        let size: usize = changes.append.iter().map(Entry::size).sum();
        let before = self.log.commit;
        self.log.apply(&changes);
        if needs_recount {
            self.bytes = self.size(0);
            self.uncommitted = self.size(self.log.commit.saturating_add(1));
        } else {
            let new = self.log.entries_from(before.saturating_add(1));
            let new = new.take_while(|entry| entry.position.seq <= self.log.commit);
            let committed: usize = new.map(Entry::size).sum();
            self.bytes += size;
            self.uncommitted = (self.uncommitted + size).saturating_sub(committed);
        }
        // The commit index need not be durable, since the owner sends it again.
        let commit = changes.commit.take();
        if !changes.is_empty() {
            self.writes.persist(changes, actions);
        }
        if let Some(upto) = commit {
            actions.push(Action::Commit { upto });
        }
    }

    /// Returns the size of the entries from `seq` on.
    fn size(&self, seq: u64) -> usize {
        self.log.entries_from(seq).map(Entry::size).sum()
    }

    /// Sends a reply once all pending writes are on disk.
    fn answer(&mut self, to: NodeId, message: Message<P>, actions: &mut Vec<Action<P>>) {
        if self.writes.is_idle() || !self.rules.persisted_answers {
            actions.push(Action::Send { to, message });
        } else {
            self.writes.after(Deferred::Send(to, message));
        }
    }

    /// Returns as many entries from `seq` on as fit in a message.
    fn page(&self, seq: u64) -> Vec<Entry<P>> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        for entry in self.log.entries_from(seq) {
            bytes += entry.size();
            if bytes > self.limits.message_bytes && !entries.is_empty() {
                break;
            }
            entries.push(entry.clone());
        }
        entries
    }

    fn is_majority(&self, has: impl Fn(NodeId) -> bool) -> bool {
        match (&self.voters.new, self.rules.joint_majorities) {
            (Some(new), false) => Voters::new(0, new.iter().copied()).majority(has),
            _ => self.voters.majority(has),
        }
    }

    /// Returns the highest epoch seen so far. It rises when another node begins a take-over.
    pub(crate) fn highest_seen(&self) -> Epoch {
        self.highest_seen
    }

    /// Returns this node's epoch if it is the owner or a candidate.
    pub fn epoch(&self) -> Option<Epoch> {
        match &self.role {
            Role::Replica => None,
            Role::Candidate(candidate) => Some(candidate.epoch),
            Role::Owner(owner) => Some(owner.epoch),
        }
    }

    /// Returns this node's epoch if it is the owner and accepts commands.
    pub fn serving(&self) -> Option<Epoch> {
        match &self.role {
            Role::Owner(owner) if owner.is_serving => Some(owner.epoch),
            _ => None,
        }
    }

    /// Returns whether a tick would do anything, such as retransmit a request or send the commit index. While this is
    /// false, the bucket costs nothing.
    pub fn wants_tick(&self) -> bool {
        match &self.role {
            Role::Replica => false,
            Role::Candidate(_) => true,
            Role::Owner(owner) => owner.peers.values().any(|peer| self.needs_update(peer)),
        }
    }

    /// Returns whether a request to `node` is outstanding.
    pub fn awaits(&self, node: NodeId) -> bool {
        match &self.role {
            Role::Replica => false,
            Role::Candidate(candidate) => candidate.asked.contains(&node),
            Role::Owner(owner) => owner.peers.get(&node).is_some_and(|peer| peer.is_busy),
        }
    }

    /// Returns whether this node is the owner, and some replica didn't answer its last request.
    pub fn misses_answers(&self) -> bool {
        match &self.role {
            Role::Replica | Role::Candidate(_) => false,
            Role::Owner(owner) => owner.peers.values().any(|peer| peer.is_silent),
        }
    }

    /// Returns the layout version under which this owner has committed an entry. That stage of a membership change may
    /// end.
    pub fn settled(&self) -> Option<u64> {
        match &self.role {
            Role::Owner(_) if !self.rules.stages_committed => Some(self.voters.layout),
            Role::Owner(owner) => owner.settled,
            _ => None,
        }
    }

    /// Returns whether this node owns the bucket under `layout`, and has committed an entry under it that `node` also
    /// has.
    pub fn has_settled(&self, layout: u64, node: NodeId) -> bool {
        let Role::Owner(owner) = &self.role else { return false };
        let holds = |peer: &peer::Peer| peer.matched >= owner.first();
        self.voters.layout == layout
            && owner.is_serving
            && (node == self.me || owner.peers.get(&node).is_some_and(holds))
    }

    /// Returns the log as it will be on disk once all pending writes finish.
    pub fn log(&self) -> &Durable<P> {
        &self.log
    }

    /// Returns entry `seq`, if it is in the log.
    pub fn entry(&self, seq: u64) -> Option<&Entry<P>> {
        self.log.entry(seq)
    }

    /// Returns the bucket's voters and learners.
    pub fn voters(&self) -> &Voters {
        &self.voters
    }

    /// Returns the nodes that have an outstanding request, or would get one on the next tick.
    #[cfg(any(test, feature = "model"))]
    fn outstanding(&self) -> Vec<NodeId> {
        match &self.role {
            Role::Replica => Vec::new(),
            Role::Candidate(candidate) => candidate.asked.iter().copied().collect(),
            Role::Owner(owner) => {
                let late = |peer: &peer::Peer| peer.is_busy || self.needs_update(peer);
                let peers = owner.peers.iter().filter(|(_, peer)| late(peer));
                peers.map(|(node, _)| *node).collect()
            }
        }
    }

    /// Returns the seq up to which the log of `node` is known to match this owner's.
    pub fn matched(&self, node: NodeId) -> Option<u64> {
        match &self.role {
            Role::Owner(owner) => owner.peers.get(&node).map(|peer| peer.matched),
            _ => None,
        }
    }
}

/// Returns whether `entries` form an unbroken chain after `prev`.
fn is_chain<P>(prev: Position, entries: &[Entry<P>]) -> bool {
    let mut prev = prev;
    entries.iter().all(|entry| {
        let follows = entry.prev == prev
            && Some(entry.position.seq) == prev.seq.checked_add(1)
            && entry.position.epoch >= prev.epoch;
        prev = entry.position;
        follows
    })
}
