//! The replica's role: handling requests from owners and candidates.

use super::candidate::Promise;
use super::{Action, Changes, Core, Install, Message, is_chain};
use crate::identity::NodeId;
use crate::log::entry::{Entry, Epoch, Payload, Position};

/// The progress of an incoming snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Staging {
    epoch: Epoch,
    position: Position,
    next: u64,
}

/// The fields of [`Message::Append`] other than epoch and layout.
pub(super) struct Appending<P> {
    pub(super) round: u64,
    pub(super) prev: Position,
    pub(super) entries: Vec<Entry<P>>,
    pub(super) commit: u64,
    pub(super) floor: u64,
}

impl<P: Payload> Core<P> {
    /// Checks a request's epoch and layout. Returns the promise that accepting it implies, or sends a refusal and
    /// returns `None`.
    pub(super) fn admit(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        layout: u64,
        actions: &mut Vec<Action<P>>,
    ) -> Option<Changes<P>> {
        let is_outdated_epoch = self.rules.promises && epoch < self.log.promised;
        let is_outdated_layout = self.rules.newest_layout && layout < self.log.layout;
        if is_outdated_epoch || is_outdated_layout {
            let (promised, layout) = (self.log.promised, self.log.layout);
            let message = Message::Refused { epoch, promised, layout };
            actions.push(Action::Send { to: from, message });
            return None;
        }
        self.highest_seen = self.highest_seen.max(epoch);
        if self.epoch().is_some_and(|own| own < epoch) {
            self.deposed(Some(epoch), actions);
        }
        Some(Changes {
            promised: (epoch > self.log.promised).then_some(epoch),
            layout: (layout > self.log.layout).then_some(layout),
            ..Changes::default()
        })
    }

    /// Returns the state of this log, for a promise.
    pub(super) fn promise(&self) -> Promise {
        Promise {
            tail: self.log.tail(),
            commit: self.log.committed(),
            floor: self.log.floor,
            doubted: self.log.doubt.is_some(),
        }
    }

    pub(super) fn on_prepare(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        layout: u64,
        actions: &mut Vec<Action<P>>,
    ) {
        if self.is_bound(from) {
            return self.refuse_leased(from, epoch, actions);
        }
        let Some(changes) = self.admit(from, epoch, layout, actions) else { return };
        self.persist(changes, actions);
        let Promise { tail, commit, floor, doubted } = self.promise();
        self.answer(from, Message::Promised { epoch, tail, commit, floor, doubted }, actions);
    }

    pub(super) fn on_append(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        layout: u64,
        append: Appending<P>,
        actions: &mut Vec<Action<P>>,
    ) {
        let Appending { round, prev, mut entries, commit, floor } = append;
        if !is_chain(prev, &entries) {
            return;
        }
        let Some(mut changes) = self.admit(from, epoch, layout, actions) else { return };
        let upto = entries.last().map_or(prev, |entry| entry.position);
        // Trimmed entries were committed, so they match the owner's.
        entries.retain(|entry| entry.position.seq > self.log.floor.seq);
        let prev = entries.first().map_or(upto, |entry| entry.prev);
        let is_empty = self.log.tail() == Position::start();
        if !self.rules.joiner_data && is_empty && prev != Position::start() {
            self.persist(Changes { trim: Some(prev), ..Changes::default() }, actions);
        } else if !self.matches(prev) {
            self.persist(changes, actions);
            let (tail, commit) = (self.log.tail(), self.log.committed());
            let message = Message::Mismatch { epoch, round, tail, commit };
            return self.answer(from, message, actions);
        }
        let is_new =
            |entry: &Entry<P>| self.log.position(entry.position.seq) != Some(entry.position);
        let index = entries.iter().position(is_new).unwrap_or(entries.len());
        entries.drain(..index);
        changes.append = entries;
        if let Some(first) = changes.append.first() {
            let seq = first.position.seq;
            if seq <= self.log.commit {
                // Committed entries never change, so ignore an owner that contradicts them.
                return;
            }
            let conflicts = self.log.position(seq).is_some();
            changes.cut_after = conflicts.then_some(seq.saturating_sub(1));
        }
        let commit = if self.rules.told_commit { commit.min(upto.seq) } else { upto.seq };
        if commit > self.log.commit {
            changes.commit = Some(commit);
        }
        if self.ends_doubt(upto, epoch) {
            changes.doubt = Some(None);
        }
        self.persist(changes, actions);
        self.trim(floor.min(commit), actions);
        self.answer(from, Message::Appended { epoch, round, upto }, actions);
    }

    /// Returns whether matching the owner's log up to `upto` proves that this node lacks nothing. An entry from the
    /// owner's own epoch follows everything that was committed before its take-over, which didn't rely on this node. An
    /// older entry may be far from the end.
    fn ends_doubt(&self, upto: Position, owner: Epoch) -> bool {
        upto.epoch == owner && self.log.doubt.is_some_and(|doubt| owner > doubt)
    }

    /// Returns whether the entries after `prev` may be appended to this log.
    fn matches(&self, prev: Position) -> bool {
        if prev.seq < self.log.floor.seq {
            return true;
        }
        match self.rules.matching_prev {
            true => self.log.holds(prev),
            false => self.log.position(prev.seq).is_some(),
        }
    }

    pub(super) fn on_fetch(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        after: Position,
        actions: &mut Vec<Action<P>>,
    ) {
        if epoch < self.log.promised {
            let (promised, layout) = (self.log.promised, self.log.layout);
            let message = Message::Refused { epoch, promised, layout };
            actions.push(Action::Send { to: from, message });
            return;
        }
        let message = match self.log.holds(after) {
            true => {
                Message::Entries { epoch, after, entries: self.page(after.seq.saturating_add(1)) }
            }
            false => Message::Gone { epoch, floor: self.log.floor },
        };
        self.answer(from, message, actions);
    }

    pub(super) fn on_install(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        layout: u64,
        install: Install,
        actions: &mut Vec<Action<P>>,
    ) {
        let Some(mut changes) = self.admit(from, epoch, layout, actions) else { return };
        let Install { position, page, last } = install;
        let installed = |next| Message::Installed { epoch, position, next };
        if self.log.commit >= position.seq || self.log.holds(position) {
            self.persist(changes, actions);
            return self.answer(from, installed(None), actions);
        }
        let begun = self.staging.filter(|it| it.epoch == epoch);
        if begun.is_some_and(|it| it.position > position) {
            // A later page has overtaken this one.
            return self.persist(changes, actions);
        }
        let expected = if install.is_first() { page } else { begun.map_or(0, |it| it.next) };
        if page != expected {
            self.persist(changes, actions);
            // Either earlier pages are missing, or this one is a duplicate.
            let next = if page > expected { 0 } else { expected };
            return self.answer(from, installed(Some(next)), actions);
        }
        changes.install = Some(install);
        if last && self.ends_doubt(position, epoch) {
            changes.doubt = Some(None);
        }
        let next = page.saturating_add(1);
        self.staging = (!last).then_some(Staging { epoch, position, next });
        self.persist(changes, actions);
        self.answer(from, installed((!last).then_some(next)), actions);
    }

    /// Returns whether the first page of a snapshot at `position` would discard the staged rows.
    pub(crate) fn starts_snapshot(&self, epoch: Epoch, position: Position) -> bool {
        let is_overtaken =
            self.staging.is_some_and(|it| it.epoch == epoch && it.position > position);
        let is_needed = self.log.commit < position.seq && !self.log.holds(position);
        epoch >= self.log.promised && is_needed && !is_overtaken
    }

    /// Forgets an incoming snapshot, as a restart would.
    pub(crate) fn abandon_snapshot(&mut self) {
        self.staging = None;
    }

    /// Handles the possible loss of acknowledged entries.
    ///
    /// The node starts an epoch of its own, in which no node serves, so that it rejects all earlier owners. An entry
    /// from a later epoch then comes from an owner that a majority of other replicas has brought up to date. A
    /// replacement node knows none of the earlier epochs, but is sent nothing under them, because a change of voters
    /// starts a new epoch.
    pub(super) fn on_doubt(&mut self, actions: &mut Vec<Action<P>>) {
        if !self.rules.doubts {
            return;
        }
        let epoch = Epoch {
            counter: self.highest_seen.max(self.log.promised).counter.saturating_add(1),
            node: self.me,
            incarnation: self.incarnation,
        };
        self.persist(
            Changes { promised: Some(epoch), doubt: Some(Some(epoch)), ..Changes::default() },
            actions,
        );
    }
    /// Resolves the doubt if this log is empty like all others, since then nothing was ever committed.
    pub(super) fn on_nothing_lost(&mut self, actions: &mut Vec<Action<P>>) {
        if self.log.is_empty() && self.log.doubt.is_some() {
            self.persist(Changes { doubt: Some(None), ..Changes::default() }, actions);
        }
    }
}
