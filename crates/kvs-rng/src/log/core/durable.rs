//! A core's persistent state, and changes to it.

use std::collections::VecDeque;

use crate::log::entry::{Entry, Epoch, Position};

/// A core's persistent state. The bucket's rows reflect the entries up to `commit`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Durable<P> {
    /// The highest epoch that was promised or accepted. Lower ones are rejected.
    pub promised: Epoch,
    /// The highest layout version under which a request was accepted.
    pub layout: u64,
    /// Entries that were acknowledged in epochs up to this one may have been lost.
    pub doubt: Option<Epoch>,
    /// The last trimmed entry. It was committed and applied.
    pub floor: Position,
    /// The entries after `floor`, without gaps.
    pub entries: VecDeque<Entry<P>>,
    /// The commit index, which is at least `floor.seq`.
    pub commit: u64,
}

impl<P> Default for Durable<P> {
    fn default() -> Self {
        Self {
            promised: Epoch::none(),
            layout: 0,
            doubt: None,
            floor: Position::start(),
            entries: VecDeque::new(),
            commit: 0,
        }
    }
}

/// One atomic change to a [`Durable`]. The fields are applied in order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Changes<P> {
    /// The new `promised`.
    pub promised: Option<Epoch>,
    /// The new `layout`.
    pub layout: Option<u64>,
    /// The new `doubt`.
    pub doubt: Option<Option<Epoch>>,
    /// The snapshot page that arrived with the triggering message, to be staged or installed.
    pub install: Option<Install>,
    /// Truncates the entries after this seq. They were never committed.
    pub cut_after: Option<u64>,
    /// Entries to append.
    pub append: Vec<Entry<P>>,
    /// The new `commit`. The entries up to it are applied to the rows, in order.
    pub commit: Option<u64>,
    /// The new `floor`. The entries up to it are committed and applied, and are deleted.
    pub trim: Option<Position>,
}

/// Describes an incoming snapshot page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Install {
    /// The log position that the rows reflect.
    pub position: Position,
    /// The page number. The first page of a transfer discards the rows that an earlier attempt staged.
    pub page: u64,
    /// Whether this page completes the snapshot. If so, one atomic write replaces the bucket's rows with the staged
    /// ones, deletes all entries, and sets `floor` and `commit` to `position`.
    pub last: bool,
}

impl Install {
    /// Returns whether this page starts a transfer.
    pub(crate) fn is_first(&self) -> bool {
        super::page_index(self.page) == 0
    }
}

impl<P> Default for Changes<P> {
    fn default() -> Self {
        Self {
            promised: None,
            layout: None,
            doubt: None,
            install: None,
            cut_after: None,
            append: Vec::new(),
            commit: None,
            trim: None,
        }
    }
}

impl<P> Changes<P> {
    /// Returns whether there are no changes.
    pub fn is_empty(&self) -> bool {
        self.keep_head() && self.cut_after.is_none() && self.append.is_empty()
    }

    /// Returns whether the changes affect only uncommitted entries.
    pub fn keep_head(&self) -> bool {
        self.promised.is_none()
            && self.layout.is_none()
            && self.doubt.is_none()
            && self.install.is_none()
            && self.commit.is_none()
            && self.trim.is_none()
    }
}

/// Frees the memory that a queue keeps after a backlog has drained.
pub(crate) fn release_capacity<T>(queue: &mut VecDeque<T>) {
    let needed = queue.len().max(64);
    if queue.capacity() > needed * 4 {
        queue.shrink_to(needed * 2);
    }
}

impl<P: Clone> Durable<P> {
    /// Applies `changes`. Storage must have the same effect.
    pub fn apply(&mut self, changes: &Changes<P>) {
        if let Some(epoch) = changes.promised {
            self.promised = epoch;
        }
        if let Some(layout) = changes.layout {
            self.layout = layout;
        }
        if let Some(doubt) = changes.doubt {
            self.doubt = doubt;
        }
        if let Some(Install { position, last: true, .. }) = changes.install {
            self.entries.clear();
            self.floor = position;
            self.commit = position.seq;
        }
        if let Some(seq) = changes.cut_after {
            self.entries.truncate(self.index(seq.saturating_add(1)));
        }
        self.entries.extend(changes.append.iter().cloned());
        if let Some(commit) = changes.commit {
            self.commit = commit;
        }
        if let Some(floor) = changes.trim {
            let count = self.index(floor.seq.saturating_add(1)).min(self.entries.len());
            self.entries.drain(..count);
            release_capacity(&mut self.entries);
            self.floor = floor;
            self.commit = self.commit.max(floor.seq);
        }
    }

    /// Returns the state that remains when a node using `layout` deletes the log. It still rejects older epochs and
    /// layouts.
    #[must_use]
    pub fn dropped(&self, layout: u64) -> Self {
        let layout = self.layout.max(layout);
        Self { promised: self.promised, layout, ..Self::default() }
    }

    /// Returns whether the log has never had an entry.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.floor == Position::start() && self.commit == 0
    }

    /// Returns the position of the last entry.
    pub fn tail(&self) -> Position {
        self.entries.back().map_or(self.floor, |entry| entry.position)
    }

    /// Returns the index of entry `seq` in `entries`, or 0 if it is trimmed.
    fn index(&self, seq: u64) -> usize {
        let index = seq.saturating_sub(self.floor.seq.saturating_add(1));
        usize::try_from(index).unwrap_or(usize::MAX)
    }

    /// Returns entry `seq`, if it is in the log.
    pub fn entry(&self, seq: u64) -> Option<&Entry<P>> {
        if seq <= self.floor.seq { None } else { self.entries.get(self.index(seq)) }
    }

    /// Iterates over the entries from `seq` on.
    pub fn entries_from(&self, seq: u64) -> impl Iterator<Item = &Entry<P>> {
        self.entries.range(self.index(seq).min(self.entries.len())..)
    }

    /// Returns the position of entry `seq`, if it is in the log or is the floor.
    pub fn position(&self, seq: u64) -> Option<Position> {
        if seq == self.floor.seq {
            return Some(self.floor);
        }
        self.entry(seq).map(|entry| entry.position)
    }

    /// Returns whether `position` is in the log or is the floor.
    pub fn holds(&self, position: Position) -> bool {
        self.position(position.seq) == Some(position)
    }

    /// Returns the position of the last entry known to be committed.
    pub fn committed(&self) -> Position {
        self.position(self.commit).unwrap_or(self.floor)
    }
}
