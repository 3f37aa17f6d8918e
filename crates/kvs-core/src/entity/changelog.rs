//! Change logs: rows that are written atomically with the entities whose changes they record.
//!
//! Each part of a store (a bucket, on a ring) has one change log. It is a partition without a [header](super::header),
//! so it is not an entity and is never listed. A command that holds an entity's lock may write to the change log of
//! that entity's part along with its own rows ([`start_beside`](super::start_beside)).

use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The first byte of a change log's clustering keys. Entities never use it.
pub const ROWS: u8 = 0xF0;

/// The key of the row that lists the indexes which follow hashes. An index that finds the row missing rebuilds from
/// scratch.
pub const FOLLOWERS: [u8; 1] = [ROWS];

/// The first byte of the keys of timers, which say when entities' [outboxes](super::outbox) are due.
pub const TIMERS: u8 = ROWS + 2;

/// The key of the row in which a standby records how much of the primary's log the bucket has applied.
#[doc(hidden)]
pub const APPLIED: [u8; 1] = [ROWS + 3];

/// The prefix of change log partition names.
const NAME_PREFIX: &[u8] = b"\0ledger/";

/// Returns the partition name of the change log with this number.
pub fn name(number: u32) -> Arc<[u8]> {
    [NAME_PREFIX, &number.to_be_bytes()].concat().into()
}

/// Returns whether `name` may be that of a change log. An entity can have the same name, and then owns only the rows of
/// that partition below [`ROWS`].
///
/// ```
/// use kvs_core::entity::changelog;
///
/// assert!(changelog::is_name(&changelog::name(7)) && !changelog::is_name(b"ledger"));
/// ```
pub fn is_name(name: &[u8]) -> bool {
    name.strip_prefix(NAME_PREFIX).is_some_and(|number| number.len() == size_of::<u32>())
}

/// Remembers that a change log has no subscribers, so that a write needn't read the row [`FOLLOWERS`]. Within a term, the log's
/// lock orders [`set_empty`](EmptyCache::set_empty) and [`invalidate`](EmptyCache::invalidate).
pub type SubscriberCache<'a> = EmptyCache<'a>;

/// Remembers that a change log has no rows of some kind, so that a write needn't look for them.
///
/// That holds for one *term*: a period in which only this store's commands write to the log, such as an owner's epoch.
///
/// ```
/// use std::num::NonZeroU64;
/// use std::sync::atomic::AtomicU64;
/// use kvs_core::entity::changelog::EmptyCache;
///
/// let slot = AtomicU64::default();
/// let in_term = |term| EmptyCache::new(&slot, NonZeroU64::new(term));
/// in_term(1).set_empty();
/// assert!(in_term(1).is_empty() && !in_term(2).is_empty());
/// in_term(1).invalidate();
/// assert!(!in_term(1).is_empty());
/// ```
#[derive(Clone, Copy, Debug)]
pub struct EmptyCache<'a> {
    /// The term in which the log has no such rows, or 0.
    slot: &'a AtomicU64,
    term: Option<NonZeroU64>,
}

impl<'a> EmptyCache<'a> {
    /// Wraps a log's slot, which starts at 0. `term` is `None` while the store can't run the log's commands.
    pub fn new(slot: &'a AtomicU64, term: Option<NonZeroU64>) -> Self {
        Self { slot, term }
    }

    /// Returns whether the log is known to have no such rows.
    pub fn is_empty(self) -> bool {
        self.term.is_some_and(|term| term.get() == self.slot.load(Ordering::SeqCst))
    }

    /// Records that the log has no such rows. The caller has looked for them after it obtained this value.
    pub fn set_empty(self) {
        self.slot.store(self.term.map_or(0, NonZeroU64::get), Ordering::SeqCst);
    }

    /// Forgets what was recorded. A command that may add such a row calls this first.
    pub fn invalidate(self) {
        self.slot.store(0, Ordering::SeqCst);
    }
}
