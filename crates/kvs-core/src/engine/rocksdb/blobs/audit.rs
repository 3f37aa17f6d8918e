//! Schedules the compactions that look for garbage among the blobs.
//!
//! A blob counts as garbage only once a compaction has dropped its key, and the tables don't show where large values were
//! deleted, replaced or have expired. So while blobs make up a third of a kind, an *audit* compacts all its tables from time to
//! time.

use super::super::compaction::Purpose;
use super::{Usage, is_worthwhile};
use crate::engine::expiry;
use crate::format::stored_key::RowKind;

/// The least passes between two audits for deleted and replaced values: about a minute.
const FLATTEN_PASSES_MIN: u64 = 12;
/// These audits rewrite only tables, and on average at most this many bytes per pass.
const FLATTEN_BYTES_PER_PASS: u64 = 5 << 20;
/// The most passes between two audits for expired values, which read every blob: about a day.
const EXPIRY_PASSES_MAX: u64 = 17_000;
/// The most passes before the first of them: about an hour, so that daily restarts don't prevent it.
const FIRST_EXPIRY_PASSES_MAX: u64 = 720;

/// What has happened since the last audits of a kind, or since the engine was opened.
#[derive(Default)]
pub(super) struct Audits {
    flatten_passes: u64,
    expiry_passes: u64,
    has_audited_expiry: bool,
    /// The least size of the live blobs since the last audit for expired values.
    live_bytes_min: Option<u64>,
}

impl Audits {
    /// Counts a pass, and returns the audit to run now. An audit is due only if it may find `bytes_min`.
    pub(super) fn take_due(
        &mut self,
        kind: RowKind,
        usage: &Usage,
        bytes_min: u64,
    ) -> Option<Purpose> {
        let live_bytes = usage.live_bytes();
        let least_bytes = self.live_bytes_min.map_or(live_bytes, |least| least.min(live_bytes));
        self.live_bytes_min = Some(least_bytes);
        self.flatten_passes += 1;
        self.expiry_passes += 1;
        let may_find = |kept| is_worthwhile(live_bytes - kept, usage.table_bytes + kept, bytes_min);

        let passes_max =
            if self.has_audited_expiry { EXPIRY_PASSES_MAX } else { FIRST_EXPIRY_PASSES_MAX };
        let unexpired_bytes = if self.expiry_passes < passes_max { least_bytes } else { 0 };
        if expiry::KINDS.contains(&kind) && may_find(unexpired_bytes) {
            *self = Self { has_audited_expiry: true, ..Self::default() };
            return Some(Purpose::Rewrite);
        }
        let passes = FLATTEN_PASSES_MIN.max(usage.table_bytes / FLATTEN_BYTES_PER_PASS);
        if self.flatten_passes >= passes && may_find(0) {
            self.flatten_passes = 0;
            return Some(Purpose::Flatten);
        }
        None
    }
}
