//! Log compaction: bounds the total size of a node's logs in memory.
//!
//! A busy log trims itself in batches, within its own [limits](crate::log::core::Limits). Two more rules bound the sum:
//!
//! - The owner of a [quiet](super::sweep) log trims the entries that all replicas have, and tells the replicas to do the same.
//! - A pass over all logs enforces the node's [budget](crate::log::HELD_BYTES_MAX). It first drops entries that no
//!   replica needs, then those that only unreachable replicas need, and finally those that a live but slow replica
//!   needs.
//!
//! Trimmed entries that a replica needs [stay on disk](super::retention).

use std::cmp::Reverse;
use std::sync::Arc;

use kvs_core::env::spawn;

use super::Driver;
use crate::log::Logs;
use crate::log::bucket::{BucketLog, State};
use crate::log::core::Keep;

impl State {
    /// Returns whether this node owns the log and has entries to trim, or a floor to announce.
    pub(super) fn wants_trim(&self) -> bool {
        self.core.has_spare_entries() || self.has_new_floor()
    }

    /// Returns the last entry that the other replicas may delete.
    pub(super) fn shared_floor(&self) -> u64 {
        self.core.log().floor.seq.min(self.retained.released())
    }

    fn has_new_floor(&self) -> bool {
        self.shared_floor() > self.announced_floor
            && self.core.serving().is_some()
            && !self.core.is_alone()
    }
}

impl Driver {
    /// Trims a quiet log. The next tick sends the new floor (the last trimmed entry) to the other replicas.
    pub(super) fn trim_quiet(self: &Arc<Self>, bucket: &Arc<BucketLog>, state: &mut State) {
        self.trim(bucket, state, Keep::All);
        if state.has_new_floor() {
            state.announced_floor = state.shared_floor();
            state.core.announce();
        }
    }

    /// Starts a pass over all logs if one is due.
    pub(super) fn trim_all_if_due(self: &Arc<Self>) {
        if !self.buckets.usage.begin_pass() {
            return;
        }
        let driver = self.clone();
        spawn(async move {
            driver.batch(|| driver.trim_all());
            driver.buckets.usage.end_pass();
            driver.trim_all_if_due();
        });
    }

    /// Trims the largest logs first, so that as few buckets as possible are affected.
    fn trim_all(self: &Arc<Self>) {
        let usage = &self.buckets.usage;
        let mut logs = self.buckets.all();
        for log in &logs {
            self.trim(log, &mut log.lock(), Keep::All);
        }
        if !usage.is_tight() {
            return;
        }
        logs.sort_by_cached_key(|log| Reverse(log.lock().usage.bytes()));
        for log in logs.iter().take_while(|_| usage.is_tight()) {
            self.trim(log, &mut log.lock(), Keep::Responsive);
        }
        for log in logs.iter().take_while(|_| usage.is_exceeded()) {
            self.trim(log, &mut log.lock(), Keep::Nobody);
        }
    }

    fn trim(self: &Arc<Self>, bucket: &Arc<BucketLog>, state: &mut State, keep: Keep) {
        self.call_core(bucket, state, |core, actions| core.trim_for(keep, actions));
    }
}

impl Logs {
    /// Returns the total size of this node's log entries, in bytes. See [`HELD_BYTES_MAX`](crate::log::HELD_BYTES_MAX).
    pub fn held_bytes(&self) -> usize {
        self.driver.buckets.usage.bytes()
    }
}
