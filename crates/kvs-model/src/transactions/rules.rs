//! The protocol's safety rules, each of which can be disabled.

/// The enabled rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Rules {
    /// All transactions wait for their locks in one order.
    pub lock_order: bool,
    /// A transaction that locks its home last gives up if it waits too long for any lock, also for that of a branch.
    pub short_waits: bool,
    /// A branch prepares only while it holds the lease under which it was read.
    pub leased_prepares: bool,
    /// The lock of a prepared branch doesn't expire.
    pub lasting_locks: bool,
    /// A branch of a transaction that writes commits an intent even if it only read.
    pub read_intents: bool,
    /// A read-only transaction confirms each lease after it has taken all its locks.
    pub confirmed_leases: bool,
    /// Its home confirms its ownership, too.
    pub confirmed_homes: bool,
    /// A new owner locks the keys of its bucket's intents before it serves.
    pub loaded_intents: bool,
    /// A read without a lock waits for its key's intent.
    pub waiting_views: bool,
    /// Home resolves an intent only once the coordinator has stopped.
    pub locked_ids: bool,
    /// Home confirms its ownership before it aborts an intent.
    pub confirmed_aborts: bool,
    /// Home looks for a decision among its uncommitted entries too, because submitting one releases the transaction's locks.
    pub pending_decisions: bool,
    /// A branch confirms its ownership before it reports a finish, even if it has no intent.
    pub confirmed_finishes: bool,
    /// A decision names the lease of each intent, so that the intent of a repeated request doesn't count.
    pub named_intents: bool,
    /// Home keeps a decision until every branch has finished.
    pub kept_decisions: bool,
    /// A branch syncs its intent before it replies.
    pub synced_intents: bool,
    /// Home syncs a decision before it tells a branch.
    pub synced_decisions: bool,
    /// Home syncs its log before it aborts an intent, so that no power failure can restore the decision of a minority.
    pub synced_aborts: bool,
    /// A branch syncs its finish before it replies.
    pub synced_finishes: bool,
    /// A message that was sent after a backup's cut is also received after it.
    pub causal_cuts: bool,
    /// An archive includes the rows of the intents whose decision is in its cut.
    pub archived_intents: bool,
}

impl Rules {
    /// All rules enabled.
    pub const ALL: Self = Self {
        lock_order: true,
        short_waits: true,
        leased_prepares: true,
        lasting_locks: true,
        read_intents: true,
        confirmed_leases: true,
        confirmed_homes: true,
        loaded_intents: true,
        waiting_views: true,
        locked_ids: true,
        confirmed_aborts: true,
        pending_decisions: true,
        confirmed_finishes: true,
        named_intents: true,
        kept_decisions: true,
        synced_intents: true,
        synced_decisions: true,
        synced_aborts: true,
        synced_finishes: true,
        causal_cuts: true,
        archived_intents: true,
    };
}
