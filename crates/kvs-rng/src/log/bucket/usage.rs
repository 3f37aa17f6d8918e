//! The size of a node's logs in memory, and their common budget.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::log::core::{Limits, release_capacity};
use crate::log::disk::writes::Writes;
use crate::log::entry::Entry;

/// The budget of a node for the committed entries that its logs hold in memory, in bytes. Beyond it the largest logs
/// are trimmed, and a replica that needs their entries gets them from disk, or gets a snapshot.
pub const HELD_BYTES_MAX: usize = budget(&Limits::DEFAULT);

/// A pass trims all logs each time this fraction of the budget has been appended.
const PASSES_PER_BUDGET: usize = 8;

/// Twice what a single log may hold.
const fn budget(limits: &Limits) -> usize {
    limits.held_bytes.saturating_mul(2)
}

/// The total size of the node's logs.
pub(crate) struct NodeUsage {
    budget: usize,
    bytes: AtomicUsize,
    /// Bytes appended since the last pass began.
    appended: AtomicUsize,
    is_trimming: AtomicBool,
}

/// The size of each entry in one log.
#[derive(Default)]
pub(crate) struct LogUsage {
    entries: VecDeque<(u64, usize)>,
    bytes: usize,
}

impl LogUsage {
    pub(crate) fn add(&mut self, all: &NodeUsage, entry: &Entry<Writes>) {
        let size = entry.size();
        self.entries.push_back((entry.position.seq, size));
        self.bytes += size;
        all.bytes.fetch_add(size, Ordering::Relaxed);
        all.appended.fetch_add(size, Ordering::Relaxed);
    }

    pub(crate) fn cut(&mut self, all: &NodeUsage, after: u64) {
        while let Some((_, size)) = self.entries.pop_back_if(|(seq, _)| *seq > after) {
            self.take(all, size);
        }
    }

    pub(crate) fn trim(&mut self, all: &NodeUsage, upto: u64) {
        while let Some((_, size)) = self.entries.pop_front_if(|(seq, _)| *seq <= upto) {
            self.take(all, size);
        }
        release_capacity(&mut self.entries);
    }

    /// Iterates over the seqs and sizes of the entries in `(after, upto]`.
    pub(super) fn sizes(
        &self,
        after: u64,
        upto: u64,
    ) -> impl Iterator<Item = (u64, usize)> + Clone {
        let entries = self.entries.iter().copied().skip_while(move |(seq, _)| *seq <= after);
        entries.take_while(move |(seq, _)| *seq <= upto)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    fn take(&mut self, all: &NodeUsage, size: usize) {
        self.bytes -= size;
        all.bytes.fetch_sub(size, Ordering::Relaxed);
    }
}

impl NodeUsage {
    pub(crate) fn new(limits: &Limits) -> Self {
        let (bytes, appended, is_trimming) = Default::default();
        Self { budget: budget(limits), bytes, appended, is_trimming }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns whether the logs could exceed the budget before the next pass.
    pub(crate) fn is_tight(&self) -> bool {
        self.bytes() > self.budget - self.budget / PASSES_PER_BUDGET
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.bytes() > self.budget
    }

    /// Returns whether a pass is due and none is running. If so, the caller runs it and then calls
    /// [`end_pass`](Self::end_pass).
    pub(crate) fn begin_pass(&self) -> bool {
        let begins = self.appended.load(Ordering::Relaxed) > self.budget / PASSES_PER_BUDGET
            && !self.is_trimming.swap(true, Ordering::AcqRel);
        if begins {
            self.appended.store(0, Ordering::Relaxed);
        }
        begins
    }

    pub(crate) fn end_pass(&self) {
        self.is_trimming.store(false, Ordering::Release);
    }
}
