//! Per-call options.

use std::time::Duration;

use crate::command_id::CommandId;
use crate::env::Clock;
use crate::idempotency_key::IdempotencyKey;
use crate::pending_commits::PendingCommits;
use crate::session::Session;

/// The consistency level of a read.
///
/// An embedded store has a single copy and is always [`Linearizable`]. The level only matters with replicas.
///
/// [`Linearizable`]: Self::Linearizable
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Consistency {
    /// Sees every write acknowledged before the read began.
    #[default]
    Linearizable,
    /// Sees at least what the call's [session](CallOptions::session) has seen.
    Session,
    /// Sees whatever the nearest replica holds.
    Eventual,
    /// Like [`Linearizable`](Self::Linearizable), but reads all replicas of a record instead of a quorum. Fails if one
    /// is down, and repairs those that are behind. For entities it equals `Linearizable`.
    All,
}

impl Consistency {
    /// Returns whether a read sees every write that was acknowledged before it began.
    ///
    /// ```
    /// use kvs_core::Consistency;
    ///
    /// assert!(Consistency::All.is_linearizable() && !Consistency::Session.is_linearizable());
    /// ```
    pub fn is_linearizable(self) -> bool {
        matches!(self, Self::Linearizable | Self::All)
    }
}

/// Options for one call.
///
/// ```
/// use std::time::Duration;
/// use kvs_core::CallOptions;
///
/// let options = CallOptions::default().deadline(Duration::from_millis(50));
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CallOptions {
    /// The call's timeout, measured from its start. It bounds the time spent waiting: disk I/O that has started is not
    /// interrupted.
    pub deadline: Option<Duration>,
    /// The consistency level of a read.
    pub consistency: Consistency,
    /// The age up to which a read accepts a cached reply.
    pub max_age: Option<Duration>,
    /// The session that the call belongs to and advances. With [`Consistency::Session`], the call sees at least what
    /// the session has seen.
    pub session: Option<Session>,
    /// The id of a command on an entity.
    pub command: Option<CommandId>,
    /// The idempotency key of a write to an entity.
    pub idempotency_key: Option<IdempotencyKey>,
    /// The TTL of the records that the call puts. With `None` they don't expire.
    pub lasting: Option<Duration>,
    /// The id of the restore that makes this write. A cluster accepts the write only while that restore blocks all others.
    #[doc(hidden)]
    pub restore: Option<u64>,
    /// Where a pipeline collects the commits that the call doesn't wait for.
    #[doc(hidden)]
    pub pending: Option<PendingCommits>,
    /// Whether a write to a [fenced](crate::DbaError::Fenced) entity fails at once, because the caller does the waiting.
    #[doc(hidden)]
    pub fails_if_fenced: bool,
    /// Whether the caller of a transaction does its work in another way if the transaction is refused. A ring then
    /// refuses keys of several buckets instead of using two-phase commit, unless one node is their only replica.
    ///
    /// ```
    /// let mut options = kvs_core::CallOptions::default();
    /// options.has_fallback = true;
    /// ```
    pub has_fallback: bool,
    /// Whether the entity's owner publishes the keyspace events of this write. A store sets this itself while notifications
    /// are on.
    ///
    /// ```
    /// assert!(!kvs_core::CallOptions::default().reports_events);
    /// ```
    pub reports_events: bool,
}

impl CallOptions {
    /// Sets the call's timeout.
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { deadline: Some(deadline), ..self }
    }

    /// Sets the consistency level of reads.
    pub fn consistency(self, consistency: Consistency) -> Self {
        Self { consistency, ..self }
    }

    /// Lets a read of an entity return a reply that was current at most `age` before the call. A node or a client then answers
    /// identical reads from its cache, so they may miss the caller's own writes. An embedded store ignores this,
    /// and so do live streams and streams of more than one page.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// let options = kvs_core::CallOptions::default().max_age(Duration::from_secs(1));
    /// assert_eq!(options.max_age, Some(Duration::from_secs(1)));
    /// ```
    pub fn max_age(self, age: Duration) -> Self {
        Self { max_age: Some(age).filter(|age| !age.is_zero()), ..self }
    }

    /// Makes the call part of `session`, and selects [`Consistency::Session`].
    pub fn session(self, session: Session) -> Self {
        Self { session: Some(session), consistency: Consistency::Session, ..self }
    }

    /// Sets the TTL of the records that the call puts. Feeds, files and other entities ignore it.
    pub fn lasting(self, time: Duration) -> Self {
        Self { lasting: Some(time), ..self }
    }

    /// Returns the expiry time of the records that the call puts, if any, in milliseconds since 1970 UTC.
    pub fn expires_at_ms(&self, clock: &dyn Clock) -> Option<u64> {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.lasting.map(|time| clock.now_ms().saturating_add(ms(time)))
    }

    /// Makes the command idempotent: a retry with the same id returns the first result instead of running again.
    pub fn command(self, id: CommandId) -> Self {
        Self { command: Some(id), ..self }
    }

    /// Makes a write through an entity's handle idempotent under a key of the caller's choice. Use such a handle for that one
    /// write only. Reads, records, files and calls on many entities ignore the key.
    pub fn idempotency_key(self, key: IdempotencyKey) -> Self {
        Self { idempotency_key: Some(key), ..self }
    }
}
