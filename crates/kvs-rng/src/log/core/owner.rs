//! The owner's role: replicating entries and committing them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kvs_core::Outcome;

use super::lease::Lease;
use super::peer::Peer;
use super::reads::Read;
use super::{Action, Changes, Core, Message, Role, Voters};
use crate::identity::NodeId;
use crate::log::entry::{Entry, Epoch, Payload, Position};

/// The state of a node that has promises from a majority.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Owner {
    pub(super) epoch: Epoch,
    /// The log index (`seq`) of the take-over's no-op entry. Commands are accepted once it is committed.
    first: u64,
    pub(super) is_serving: bool,
    /// The seq up to which this node's own log is on disk.
    persisted: u64,
    pub(super) peers: BTreeMap<NodeId, Peer>,
    /// The latest read round, and whether it has been sent to any replica.
    pub(super) round: u64,
    pub(super) round_is_out: bool,
    pub(super) reads: VecDeque<Read>,
    pub(super) lease: Lease,
    pub(super) settled: Option<u64>,
}

/// A batch of commands that is waiting to be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Ticket {
    ticket: u64,
    first: Position,
    last: Position,
}

impl Owner {
    /// Creates the owner of `epoch`, whose no-op entry is `first`. `held` returns how far a replica's log matches, if
    /// the replica has promised. Other replicas are assumed to have everything before `first`.
    pub(super) fn new(
        epoch: Epoch,
        first: u64,
        me: NodeId,
        replicas: BTreeSet<NodeId>,
        held: impl Fn(NodeId) -> Option<u64>,
    ) -> Self {
        let others = replicas.into_iter().filter(|node| *node != me);
        let peer = |node| Peer::new(held(node).unwrap_or(first.saturating_sub(1)));
        Self {
            epoch,
            first,
            is_serving: false,
            persisted: 0,
            peers: others.map(|node| (node, peer(node))).collect(),
            round: 0,
            round_is_out: true,
            reads: VecDeque::new(),
            lease: Lease::default(),
            settled: None,
        }
    }

    /// Returns the seq of the take-over's no-op entry.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// Records that this node's own log is on disk up to `seq`.
    pub(super) fn persisted(&mut self, seq: u64) {
        self.persisted = self.persisted.max(seq);
    }
}

impl<P: Payload> Core<P> {
    pub(super) fn on_submit(
        &mut self,
        ticket: u64,
        payloads: Vec<P>,
        actions: &mut Vec<Action<P>>,
    ) {
        let epoch = self.serving();
        let (Some(epoch), true, false) = (epoch, self.has_room(), payloads.is_empty()) else {
            actions.push(Action::Lost { ticket, outcome: Outcome::NotApplied });
            return;
        };
        let mut append = Vec::with_capacity(payloads.len());
        let mut prev = self.log.tail();
        let before = prev;
        for payload in payloads {
            let position = Position::new(epoch, prev.seq.saturating_add(1));
            append.push(Entry {
                layout: self.voters.layout,
                position,
                prev,
                payload: Some(payload),
            });
            prev = position;
        }
        let first = Position::new(epoch, before.seq.saturating_add(1));
        self.tickets.push_back(Ticket { ticket, first, last: prev });
        self.persist(Changes { append, ..Changes::default() }, actions);
        self.count_own_when_persisted(epoch, actions);
        self.send_all(actions);
    }

    /// Returns whether more commands may be submitted.
    pub fn has_room(&self) -> bool {
        self.uncommitted <= self.limits.uncommitted_bytes
    }

    /// Returns whether this node serves the bucket and is its only replica.
    pub fn is_alone(&self) -> bool {
        let Voters { old, new: None, learners, .. } = &self.voters else { return false };
        self.serving().is_some() && old[..] == [self.me] && learners.is_empty()
    }

    /// Returns whether a direct write to the rows counts as committed: this node is the [only replica](Self::is_alone),
    /// and nothing is in flight.
    pub fn commits_by_writing(&self) -> bool {
        self.is_alone() && self.writes.is_idle() && self.log.commit == self.log.tail().seq
    }

    /// Records a command that was written directly to the rows. It counts as an entry that was appended, committed and
    /// trimmed, so a replica that joins later gets a snapshot. Call this only if
    /// [`commits_by_writing`](Self::commits_by_writing) is true.
    pub fn wrote(&mut self) -> Position {
        let before = self.log.tail();
        let epoch = self.serving().unwrap_or(before.epoch);
        let position = Position::new(epoch, before.seq.saturating_add(1));
        self.log.entries.clear();
        (self.log.floor, self.log.commit) = (position, position.seq);
        (self.bytes, self.uncommitted) = (0, 0);
        position
    }

    /// Fails all waiting commands with an unknown outcome.
    pub(super) fn drop_tickets(&mut self, actions: &mut Vec<Action<P>>) {
        let outcome = match self.rules.unknown_outcomes {
            true => Outcome::Unknown,
            false => Outcome::NotApplied,
        };
        for Ticket { ticket, .. } in std::mem::take(&mut self.tickets) {
            actions.push(Action::Lost { ticket, outcome });
        }
    }

    pub(super) fn on_appended(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        round: u64,
        upto: Position,
        actions: &mut Vec<Action<P>>,
    ) {
        let is_ours = upto.seq < self.log.floor.seq || self.log.holds(upto);
        let Some(peer) = self.peer(from, epoch) else { return };
        peer.answered();
        peer.round = peer.round.max(round);
        if is_ours {
            peer.holds(upto.seq);
        }
        self.progress(actions);
    }

    pub(super) fn on_mismatch(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        round: u64,
        tail: Position,
        commit: Position,
        actions: &mut Vec<Action<P>>,
    ) {
        let held = if self.log.holds(tail) { tail.seq } else { commit.seq };
        let Some(peer) = self.peer(from, epoch) else { return };
        peer.answered();
        peer.round = peer.round.max(round);
        // A replica that deleted its log may have less than it acknowledged.
        peer.matched = peer.matched.min(held);
        peer.next = held.saturating_add(1);
        self.progress(actions);
    }

    pub(super) fn on_installed(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        position: Position,
        next: Option<u64>,
        actions: &mut Vec<Action<P>>,
    ) {
        let committed = self.log.committed();
        let Some(peer) = self.peer(from, epoch) else { return };
        let Some((sent, page)) = peer.snapshot else { return };
        if sent != position {
            return;
        }
        match next {
            // A duplicate or delayed reply.
            Some(next) if next <= page && next != 0 => return,
            Some(0) => peer.snapshot = None,
            Some(next) => peer.snapshot = Some((committed, next)),
            None => {
                peer.snapshot = None;
                peer.holds(position.seq);
            }
        }
        peer.answered();
        self.progress(actions);
    }

    /// Returns the state of the peer `from`, if this node is the owner of `epoch`.
    fn peer(&mut self, from: NodeId, epoch: Epoch) -> Option<&mut Peer> {
        match &mut self.role {
            Role::Owner(owner) if owner.epoch == epoch => owner.peers.get_mut(&from),
            _ => None,
        }
    }

    /// Runs after an acknowledgement: commits entries, confirms reads, trims the log, and sends what is queued.
    pub(super) fn progress(&mut self, actions: &mut Vec<Action<P>>) {
        self.advance_commit(actions);
        self.confirm_reads(actions);
        self.trim_spare(actions);
        self.send_all(actions);
    }

    /// Returns the seq up to which the log of `node` is known to match the owner's.
    pub(super) fn reached(&self, owner: &Owner, node: NodeId) -> u64 {
        if node != self.me {
            return owner.peers.get(&node).map_or(0, |peer| peer.matched);
        }
        if self.rules.persisted_self { owner.persisted } else { self.log.tail().seq }
    }

    /// Commits the entries that a majority has.
    fn advance_commit(&mut self, actions: &mut Vec<Action<P>>) {
        let Role::Owner(owner) = &self.role else { return };
        let epoch = owner.epoch;
        let least = if self.rules.own_entry_first { owner.first } else { 0 };
        let least = least.max(self.log.commit.saturating_add(1));
        let tail = self.log.tail().seq;
        if tail < least {
            return;
        }
        let best = self
            .voters
            .iter()
            .map(|node| self.reached(owner, node).min(tail))
            .filter(|seq| *seq >= least)
            .filter(|seq| self.is_majority(|node| self.reached(owner, node) >= *seq))
            .max();
        let Some(commit) = best else { return };
        let layout = self.entry(commit).map(|entry| entry.layout);
        let begins = !owner.is_serving && commit >= owner.first;
        self.persist(Changes { commit: Some(commit), ..Changes::default() }, actions);
        self.resolve(commit, actions);
        if let Role::Owner(owner) = &mut self.role {
            owner.settled = layout.filter(|_| commit >= owner.first).or(owner.settled);
        }
        if begins {
            self.begin_to_serve(actions);
        }
        debug_assert!(self.epoch() == Some(epoch));
    }

    pub(super) fn begin_to_serve(&mut self, actions: &mut Vec<Action<P>>) {
        let Role::Owner(owner) = &mut self.role else { return };
        owner.is_serving = true;
        actions.push(Action::Serving { epoch: owner.epoch });
    }

    /// Completes the tickets whose seqs are committed, either with their own entries or with those of a later
    /// take-over.
    fn resolve(&mut self, commit: u64, actions: &mut Vec<Action<P>>) {
        while let Some(front) = self.tickets.front().copied() {
            if front.last.seq > commit {
                return;
            }
            self.tickets.pop_front();
            let Ticket { ticket, first, last } = front;
            actions.push(if self.log.holds(last) {
                Action::Done { ticket, position: last }
            } else if self.log.holds(first) {
                Action::Lost { ticket, outcome: Outcome::Unknown }
            } else {
                Action::Lost { ticket, outcome: Outcome::NotApplied }
            });
        }
    }

    /// Sends new entries and read rounds to every responsive replica without an outstanding request.
    pub(super) fn send_all(&mut self, actions: &mut Vec<Action<P>>) {
        self.send_where(actions, |core, peer| {
            let is_wanted = peer.next <= core.log.tail().seq || peer.round < peer.wanted_round;
            !peer.is_silent && (is_wanted || peer.snapshot.is_some())
        });
    }

    /// Also retransmits, and sends the commit index to the replicas that lack it.
    pub(super) fn send_updates(&mut self, actions: &mut Vec<Action<P>>) {
        self.send_where(actions, Self::needs_update);
    }

    /// Returns whether a peer is missing something and has no outstanding request.
    pub(super) fn needs_update(&self, peer: &Peer) -> bool {
        let (tail, commit) = (self.log.tail().seq, self.log.commit);
        !peer.is_busy
            && (peer.matched < tail || peer.sent_commit < commit || peer.round < peer.wanted_round)
    }

    fn send_where(&mut self, actions: &mut Vec<Action<P>>, wants: impl Fn(&Self, &Peer) -> bool) {
        for index in 0.. {
            let Role::Owner(owner) = &self.role else { return };
            let Some((&node, peer)) = owner.peers.iter().nth(index) else { return };
            if !peer.is_busy && wants(self, peer) {
                self.send(node, actions);
            }
        }
    }

    /// Sends `to` its next entries, or a snapshot page if they are trimmed.
    fn send(&mut self, to: NodeId, actions: &mut Vec<Action<P>>) {
        let Role::Owner(owner) = &self.role else { return };
        let Some(peer) = owner.peers.get(&to) else { return };
        let (epoch, layout, round) = (owner.epoch, self.voters.layout, owner.round);
        let (commit, floor) = (self.log.commit, self.log.floor.seq);
        let prev = self.log.position(peer.next.saturating_sub(1));
        let committed = self.log.committed();
        let (message, snapshot) = match (peer.snapshot, prev) {
            (None, Some(prev)) => {
                let entries = self.page(peer.next);
                let append = Message::Append { epoch, layout, round, prev, entries, commit, floor };
                (Some(append), None)
            }
            (Some(begun), _) => (None, Some(begun)),
            (None, None) => (None, Some((committed, self.start_transfer()))),
        };
        actions.push(match (message, snapshot) {
            (Some(message), _) => Action::Send { to, message },
            (None, Some((position, page))) => {
                Action::Page { to, epoch, layout, position, page, is_fixed: false }
            }
            (None, None) => return,
        });
        let Role::Owner(owner) = &mut self.role else { return };
        let Some(peer) = owner.peers.get_mut(&to) else { return };
        peer.is_busy = true;
        peer.snapshot = snapshot;
        if snapshot.is_none() {
            peer.sent_commit = commit;
            owner.round_is_out = true;
        }
    }

    /// Handles a request to `to` that got no reply.
    pub(super) fn on_unanswered(&mut self, to: NodeId) {
        match &mut self.role {
            Role::Replica => {}
            Role::Candidate(candidate) => {
                candidate.asked.remove(&to);
            }
            Role::Owner(owner) => {
                if let Some(peer) = owner.peers.get_mut(&to) {
                    peer.is_busy = false;
                    peer.is_silent = true;
                    peer.sent_commit = 0;
                }
            }
        }
    }

    /// Handles an aborted snapshot transfer to `to`.
    pub(super) fn on_given_up(&mut self, to: NodeId) {
        self.on_unanswered(to);
        let Role::Owner(owner) = &mut self.role else { return };
        if let Some(peer) = owner.peers.get_mut(&to) {
            peer.snapshot = None;
        }
    }
}
