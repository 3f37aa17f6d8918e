//! Schedules the compactions that look for garbage among the blobs.
//!
//! A blob counts as garbage only once a compaction has dropped its key, and the tables don't show where large values were
//! deleted, replaced or have expired. So while blobs make up a third of a kind, an *audit* compacts all its tables from time to
//! time.

use std::ops::RangeInclusive;

use super::super::compaction::Purpose;
use super::{Usage, is_worthwhile};
use crate::engine::expiry;
use crate::format::stored_key::RowKind;

/// The passes between two audits for deleted and replaced values: about a minute, and twice as many after each audit that
/// found nothing. Each audit flushes the memtable, and so leaves a small blob file.
const FLATTEN_PASSES: RangeInclusive<u64> = 12..=192;
/// These audits rewrite only tables, and on average at most this many bytes per pass.
const FLATTEN_BYTES_PER_PASS: u64 = 5 << 20;
/// The maximum number of passes between two audits for expired values, which read every blob: about a day.
const EXPIRY_PASSES_MAX: u64 = 17_000;
/// The maximum number of passes before the first audit for expired values: about an hour, so that daily restarts don't prevent it.
const FIRST_EXPIRY_PASSES_MAX: u64 = 720;

/// What has happened since the last audits of a kind, or since the engine was opened.
pub(super) struct Audits {
    flatten_passes: u64,
    flatten_interval: u64,
    expiry_passes_left: u64,
    /// The size of the large values with a TTL that were written since the last audit for expired values.
    expiring_bytes: u64,
    /// The minimum size of the live blobs since then.
    live_bytes_min: u64,
}

impl Default for Audits {
    fn default() -> Self {
        Self {
            flatten_passes: 0,
            flatten_interval: *FLATTEN_PASSES.start(),
            expiry_passes_left: FIRST_EXPIRY_PASSES_MAX,
            expiring_bytes: 0,
            live_bytes_min: u64::MAX,
        }
    }
}

impl Audits {
    /// Counts a pass. `expiring_bytes` is the size of the large values with a TTL that were written since the previous pass.
    pub(super) fn count_pass(&mut self, usage: &Usage, expiring_bytes: u64) {
        self.flatten_passes += 1;
        self.expiry_passes_left = self.expiry_passes_left.saturating_sub(1);
        self.expiring_bytes += expiring_bytes;
        self.live_bytes_min = self.live_bytes_min.min(usage.live_bytes());
    }

    /// Returns the audit to run now. An audit is due only if it may find `bytes_min`, and stays due until it has
    /// [finished](Self::finish) or is [postponed](Self::postpone).
    pub(super) fn due(&self, kind: RowKind, usage: &Usage, bytes_min: u64) -> Option<Purpose> {
        let live_bytes = usage.live_bytes();
        let may_find =
            |bytes| is_worthwhile(bytes, usage.table_bytes + live_bytes - bytes, bytes_min);
        let growth = live_bytes.saturating_sub(self.live_bytes_min).min(self.expiring_bytes);
        let may_have_expired = if self.expiry_passes_left > 0 { growth } else { live_bytes };
        if expiry::KINDS.contains(&kind) && may_find(may_have_expired) {
            return Some(Purpose::Rewrite);
        }
        let passes = self.flatten_interval.max(usage.table_bytes / FLATTEN_BYTES_PER_PASS);
        (self.flatten_passes >= passes && may_find(live_bytes)).then_some(Purpose::Flatten)
    }

    /// Records an audit that has failed or yielded. GC runs until the next attempt, and may free the space that the audit needs.
    pub(super) fn postpone(&mut self, purpose: Purpose) {
        self.flatten_passes = 0;
        if purpose.filters() {
            (self.expiry_passes_left, self.expiring_bytes) = (FIRST_EXPIRY_PASSES_MAX, 0);
        }
    }

    /// Records an audit, with the usage `before` and `after` it.
    pub(super) fn finish(&mut self, purpose: Purpose, before: &Usage, after: &Usage) {
        if purpose.filters() {
            *self = Self { expiry_passes_left: EXPIRY_PASSES_MAX, ..Self::default() };
            return;
        }
        let has_found =
            after.garbage_bytes > before.garbage_bytes || after.live_bytes() < before.live_bytes();
        self.flatten_passes = 0;
        self.flatten_interval = match has_found {
            true => *FLATTEN_PASSES.start(),
            false => (2 * self.flatten_interval).min(*FLATTEN_PASSES.end()),
        };
    }
}
