//! The take-over: collect promises from a majority, adopt the most up-to-date log, and append a no-op entry.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Changes, Core, Message, Owner, Role, is_chain};
use crate::identity::NodeId;
use crate::log::entry::{Entry, Epoch, Payload, Position};

/// The state of a take-over in progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Candidate<P> {
    pub(super) epoch: Epoch,
    /// The promises so far. This node's own is added once it is on disk.
    promises: BTreeMap<NodeId, Promise>,
    /// The nodes with an outstanding request.
    pub(super) asked: BTreeSet<NodeId>,
    adopting: Option<Adopting<P>>,
}

/// The state of a voter's log when it promised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Promise {
    pub(super) tail: Position,
    pub(super) commit: Position,
    pub(super) floor: Position,
    pub(super) doubted: bool,
}

/// The fetch of a more up-to-date log from another node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Adopting<P> {
    holder: NodeId,
    tail: Position,
    /// A committed entry that both logs contain. The fetch starts after it.
    start: Position,
    entries: Vec<Entry<P>>,
    bytes: usize,
}

impl<P> Candidate<P> {
    /// Returns the seq of the last fetched entry.
    pub(super) fn fetched(&self) -> u64 {
        self.adopting.as_ref().map_or(0, |adopting| adopting.end().seq)
    }
}

impl<P> Adopting<P> {
    /// Returns the position of the last fetched entry.
    fn end(&self) -> Position {
        self.entries.last().map_or(self.start, |entry| entry.position)
    }
}

impl<P: Payload> Core<P> {
    /// Starts a take-over, with an epoch higher than any seen so far. Pending tickets are kept, since the adopted log
    /// decides their outcome.
    pub(super) fn take_over(&mut self, actions: &mut Vec<Action<P>>) {
        self.drop_reads(actions);
        if !self.voters.votes(self.me) || self.is_bound(self.me) {
            return self.deposed(None, actions);
        }
        let epoch = Epoch {
            counter: self.highest_seen.max(self.log.promised).counter.saturating_add(1),
            node: self.me,
            incarnation: self.incarnation,
        };
        self.role = Role::Candidate(Candidate {
            epoch,
            promises: BTreeMap::new(),
            asked: BTreeSet::new(),
            adopting: None,
        });
        let layout = self.voters.layout;
        let changes = Changes {
            promised: Some(epoch),
            layout: (layout > self.log.layout).then_some(layout),
            ..Changes::default()
        };
        self.ask(actions);
        self.persist(changes, actions);
        self.count_own_when_persisted(epoch, actions);
    }

    /// Requests the missing promises or the next entries, unless a request is outstanding.
    pub(super) fn ask(&mut self, actions: &mut Vec<Action<P>>) {
        let Role::Candidate(candidate) = &mut self.role else { return };
        let epoch = candidate.epoch;
        if let Some(adopting) = &candidate.adopting {
            if candidate.asked.insert(adopting.holder) {
                let message = Message::Fetch { epoch, after: adopting.end() };
                actions.push(Action::Send { to: adopting.holder, message });
            }
            return;
        }
        for to in self.voters.all() {
            let is_missing = to != self.me && !candidate.promises.contains_key(&to);
            if is_missing && candidate.asked.insert(to) {
                let message = Message::Prepare { epoch, layout: self.voters.layout };
                actions.push(Action::Send { to, message });
            }
        }
    }

    /// Handles a promise from `from`, or this node's own persisted promise.
    pub(super) fn on_promised(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        promise: Promise,
        actions: &mut Vec<Action<P>>,
    ) {
        let Role::Candidate(candidate) = &mut self.role else { return };
        if candidate.epoch != epoch || !self.voters.votes(from) {
            return;
        }
        candidate.asked.remove(&from);
        candidate.promises.insert(from, promise);
        let Role::Candidate(candidate) = &self.role else { return };
        if candidate.adopting.is_some() {
            return;
        }
        let promises = &candidate.promises;
        let is_enough = promises.contains_key(&self.me)
            && (self.is_majority(|node| {
                promises.get(&node).is_some_and(|promise_state| !promise_state.doubted)
            }) || self.voters.all().iter().all(|node| promises.contains_key(node)));
        if !is_enough {
            return;
        }
        let rank = |tail: Position| match self.rules.epoch_before_length {
            true => (0, tail),
            false => (tail.seq, tail),
        };
        let own = self.log.tail();
        let mut best = (self.me, own);
        for (node, promise_state) in promises {
            if self.rules.highest_tail && rank(promise_state.tail) > rank(best.1) {
                best = (*node, promise_state.tail);
            }
        }
        let (holder, tail) = best;
        if holder == self.me {
            return self.adopt(Vec::new(), actions);
        }
        // After a restart, this node may hold more committed entries than it knows of. The holder's trimmed entries are
        // committed, so if this log contains the last of them, it matches up to there.
        let trimmed = promises.get(&holder).map(|promise_state| promise_state.floor);
        let shared = trimmed.filter(|floor| self.log.holds(*floor)).unwrap_or_default();
        let start = shared.max(self.log.committed());
        let Role::Candidate(candidate) = &mut self.role else { return };
        let entries = Vec::new();
        candidate.adopting = Some(Adopting { holder, tail, start, entries, bytes: 0 });
        candidate.asked.remove(&holder);
        self.ask(actions);
    }

    /// Handles a page of the log that is being adopted.
    pub(super) fn on_entries(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        after: Position,
        entries: Vec<Entry<P>>,
        actions: &mut Vec<Action<P>>,
    ) {
        let Role::Candidate(candidate) = &mut self.role else { return };
        let Some(adopting) = &mut candidate.adopting else { return };
        let is_next =
            candidate.epoch == epoch && adopting.holder == from && adopting.end() == after;
        if !is_next || entries.is_empty() || !is_chain(after, &entries) {
            return;
        }
        candidate.asked.remove(&from);
        adopting.bytes += entries.iter().map(Entry::size).sum::<usize>();
        adopting.entries.extend(entries);
        if adopting.end() == adopting.tail {
            let entries = std::mem::take(&mut adopting.entries);
            return self.adopt(entries, actions);
        }
        if adopting.bytes > self.limits.held_bytes || adopting.end().seq >= adopting.tail.seq {
            return self.fall_behind(from, actions);
        }
        self.ask(actions);
    }

    /// Handles the reply that the requested entries are trimmed.
    pub(super) fn on_gone(&mut self, from: NodeId, epoch: Epoch, actions: &mut Vec<Action<P>>) {
        let Role::Candidate(candidate) = &self.role else { return };
        let is_holder = candidate.adopting.as_ref().is_some_and(|it| it.holder == from);
        if candidate.epoch == epoch && is_holder {
            self.fall_behind(from, actions);
        }
    }

    fn fall_behind(&mut self, holder: NodeId, actions: &mut Vec<Action<P>>) {
        actions.push(Action::Behind { holder });
        self.deposed(None, actions);
    }

    /// Replaces the end of this log with `entries`, which follow a committed entry, and appends the no-op entry.
    /// `entries` is empty if this log is already the most up to date.
    ///
    /// All of it is one write, so that a crash can't leave the log less up to date than this node reported in a
    /// promise.
    fn adopt(&mut self, entries: Vec<Entry<P>>, actions: &mut Vec<Action<P>>) {
        let Role::Candidate(candidate) = &mut self.role else { return };
        let epoch = candidate.epoch;
        let promises = std::mem::take(&mut candidate.promises);
        let mut changes = Changes::default();
        let differs = entries.iter().position(|entry| !self.log.holds(entry.position));
        if let Some(index) = differs {
            let append: Vec<_> = entries.into_iter().skip(index).collect();
            if let Some(first) = append.first() {
                let conflicts = self.log.position(first.position.seq).is_some();
                changes.cut_after = conflicts.then_some(first.position.seq.saturating_sub(1));
            }
            changes.append = append;
        }
        let tail = changes.append.last().map_or(self.log.tail(), |entry| entry.position);
        let first = Position::new(epoch, tail.seq.saturating_add(1));
        let layout = self.voters.layout;
        changes.append.push(Entry { layout, position: first, prev: tail, payload: None });
        // The adopted log contains whatever this node may have lost.
        changes.doubt = self.log.doubt.map(|_| None);
        self.persist(changes, actions);
        let replicas = self.voters.replicas();
        self.role = Role::Owner(Owner::new(epoch, first.seq, self.me, replicas, |node| {
            let promise_state = promises.get(&node)?;
            let shared =
                promise_state.commit.seq.max(self.log.floor.seq.min(promise_state.tail.seq));
            Some(if self.log.holds(promise_state.tail) { promise_state.tail.seq } else { shared })
        }));
        self.count_own_when_persisted(epoch, actions);
        if !self.rules.own_entry_first {
            self.begin_to_serve(actions);
        }
        self.send_all(actions);
    }
}
