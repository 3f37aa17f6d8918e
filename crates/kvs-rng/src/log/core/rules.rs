//! Switches for the protocol's safety rules.

/// The safety rules that are enabled. In production all of them are. Only the `model` feature can disable one, so that
/// the model checker, the simulation and tests can show what fails without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Rules {
    /// A replica rejects epochs below the one that it promised.
    pub promises: bool,
    /// A replica persists its state before it replies.
    pub persisted_answers: bool,
    /// An owner counts itself only for entries on its own disk.
    pub persisted_self: bool,
    /// A take-over adopts the most up-to-date log of a majority, not the candidate's own.
    pub highest_tail: bool,
    /// Logs are compared by epoch first, then by length.
    pub epoch_before_length: bool,
    /// An owner commits an entry of its own epoch before it serves. Older entries are committed only through that
    /// entry.
    pub own_entry_first: bool,
    /// An entry is appended only after its exact predecessor, by epoch and seq.
    pub matching_prev: bool,
    /// A replica commits only up to the owner's commit index.
    pub told_commit: bool,
    /// A read is served only after a majority has confirmed the epoch.
    pub read_rounds: bool,
    /// An owner that is deposed or steps down reports its pending commands as unknown.
    pub unknown_outcomes: bool,
    /// While a replica set changes, majorities of both sets are needed.
    pub joint_majorities: bool,
    /// A replica rejects requests with an older layout than one that it has accepted.
    pub newest_layout: bool,
    /// A node rejects requests with an older layout than its own, even if it has deleted its log. The driver enforces
    /// this.
    pub own_layout: bool,
    /// A stage of a membership change ends only after an entry is committed under it.
    pub stages_committed: bool,
    /// A new replica acknowledges an entry only if it also has all earlier ones.
    pub joiner_data: bool,
    /// A replica that may have lost acknowledged entries doesn't vote until it has caught up.
    pub doubts: bool,
    /// A replica that has granted a lease makes no promise to another node until it expires.
    pub leases: bool,
    /// A restarted replica honours the leases that it may have granted. The driver enforces this, since the core has
    /// forgotten them.
    pub leases_outlast_starts: bool,
    /// A node with an empty disk gets a new id, and doesn't inherit its old vote. The node enforces this, outside the
    /// core.
    pub new_identity: bool,
}

impl Rules {
    /// All rules enabled.
    pub const ALL: Self = Self {
        promises: true,
        persisted_answers: true,
        persisted_self: true,
        highest_tail: true,
        epoch_before_length: true,
        own_entry_first: true,
        matching_prev: true,
        told_commit: true,
        read_rounds: true,
        unknown_outcomes: true,
        joint_majorities: true,
        newest_layout: true,
        own_layout: true,
        stages_committed: true,
        joiner_data: true,
        doubts: true,
        leases: true,
        leases_outlast_starts: true,
        new_identity: true,
    };
}

impl Default for Rules {
    fn default() -> Self {
        Self::ALL
    }
}
