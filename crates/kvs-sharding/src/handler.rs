//! The [`Handler`] trait, which defines how entities process messages.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_core::{CallOptions, CommandId, DbaError, Outcome, Value};
use tokio::time::Instant;

use crate::error::Cause;

/// How long an idle entity's state stays in memory by default.
pub const KEEP: Duration = Duration::from_secs(120);

/// Handles the messages of a region's entities.
///
/// A region has one handler for all its entities. Calls for one entity are serialized; calls for different entities run
/// concurrently.
///
/// `handle` starts in the sender's task and moves to its own task when it first waits, so it finishes even if the
/// sender is cancelled. It must not block the thread. At the message's deadline, its future is dropped.
#[async_trait]
pub trait Handler: Send + Sync + 'static {
    /// The type of the messages.
    type Message: Value;

    /// The type of the replies.
    type Reply: Value;

    /// The in-memory state of an active entity.
    ///
    /// The state is dropped when the entity is passivated or moves, and after a panic or timeout in `handle`. Keep
    /// durable data in a store.
    type State: Send + 'static;

    /// Creates the state of an entity. This counts against the deadline of its first message.
    async fn activate(&self, entity: &[u8]) -> Self::State;

    /// Handles one message. A message with a command id may be delivered more than once, so a handler that writes must
    /// deduplicate it, as [`entity::run`](kvs_core::entity::run) does.
    async fn handle(
        &self,
        state: &mut Self::State,
        message: Self::Message,
        call: &Call,
    ) -> Handled<Self::Reply>;

    /// Returns whether the message is read-only. After a lost response, such a message is retried even without a
    /// command id, and a final failure is reported as not applied. The default is `false`.
    fn only_reads(&self, _message: &Self::Message) -> bool {
        false
    }

    /// Returns whether handling the message twice has the same effect and reply as handling it once. After a lost
    /// response, such a message is retried even without a command id. The default is [`only_reads`](Self::only_reads).
    fn is_idempotent(&self, message: &Self::Message) -> bool {
        self.only_reads(message)
    }

    /// Returns the reason if `reply` rejects its message without knowing whether an earlier attempt was applied. After a
    /// lost response, the sender then gets an unknown outcome instead of that reply.
    #[doc(hidden)]
    fn rejection(&self, _reply: &Self::Reply) -> Option<String> {
        None
    }

    /// Returns how long an idle entity's state stays in memory. It is dropped within 1.5 times that, or immediately for
    /// zero. The default is [`KEEP`].
    fn keep(&self) -> Duration {
        KEEP
    }
}

/// The result of a handler.
pub enum Handled<R> {
    /// The reply.
    Now(R),
    /// A deferred reply. The entity's next message can start before it is ready.
    ///
    /// The future should only wait, for example for replication. It is dropped when the caller is cancelled or the
    /// deadline passes.
    Later(BoxFuture<'static, Result<R, Failure>>),
    /// The handler produced no reply.
    Failed(Failure),
}

/// The reason why a handler produced no reply.
///
/// Use it for routing and availability problems only. An application error, such as "no such account", belongs in the
/// reply.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Failure {
    /// The message was not applied, for example because this node lost ownership. It is retried at the current owner.
    NotApplied {
        /// The underlying error.
        reason: String,
    },
    /// The message was not applied because there is no quorum. It is retried briefly.
    NoMajority {
        /// The missing replicas.
        reason: String,
    },
    /// The message may have been applied, or may still be. It is retried only if it has a command id.
    Unknown {
        /// The underlying error.
        reason: String,
    },
    /// The message was not applied because the entity is [fenced](DbaError::Fenced). It is retried, unless the sender does the
    /// waiting.
    Fenced,
}

impl Failure {
    /// Converts a store error that concerns routing or availability. Returns `None` for other errors, which belong in
    /// the reply.
    pub fn of_store(error: &DbaError) -> Option<Self> {
        let reason = error.to_string();
        match error {
            DbaError::Fenced => Some(Self::Fenced),
            // A missed deadline says nothing about earlier attempts, so it must not become the reply.
            DbaError::NotOwner { .. } | DbaError::Deadline { .. } => {
                Some(Self::NotApplied { reason })
            }
            DbaError::Quorum { outcome: Outcome::NotApplied, .. } => {
                Some(Self::NoMajority { reason })
            }
            DbaError::Ring { outcome: Outcome::NotApplied, is_retryable: true, .. } => {
                Some(Self::NotApplied { reason })
            }
            DbaError::Quorum { .. } | DbaError::Ring { outcome: Outcome::Unknown, .. } => {
                Some(Self::Unknown { reason })
            }
            // The node now leaves the entity to another replica.
            _ if error.is_damage() && error.is_retryable() => Some(match error.outcome() {
                Outcome::NotApplied => Self::NotApplied { reason },
                Outcome::Unknown => Self::Unknown { reason },
            }),
            _ => None,
        }
    }
}

impl From<Failure> for Cause {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NotApplied { reason } => Self::NotApplied { reason },
            Failure::NoMajority { reason } => Self::NoMajority { reason },
            Failure::Unknown { reason } => Self::Unknown { reason },
            Failure::Fenced => Self::Fenced,
        }
    }
}

/// The metadata of a message.
#[derive(Clone, Debug)]
pub struct Call {
    pub(crate) entity: Arc<[u8]>,
    pub(crate) command: Option<CommandId>,
    pub(crate) deadline: Instant,
    /// Whether the sender gives up as soon as the entity is fenced.
    #[cfg_attr(not(feature = "cluster"), expect(dead_code, reason = "only a cluster has fences"))]
    pub(crate) fails_if_fenced: bool,
}

impl Call {
    /// Returns the id of the target entity.
    pub fn entity(&self) -> &Arc<[u8]> {
        &self.entity
    }

    /// Returns the message's command id, if it has one.
    pub fn command(&self) -> Option<CommandId> {
        self.command
    }

    /// Returns the time until the deadline.
    pub fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Returns the command id and deadline as options for a store call.
    pub fn options(&self) -> CallOptions {
        let options = CallOptions::default().deadline(self.remaining());
        match self.command {
            Some(id) => options.command(id),
            None => options,
        }
    }
}

/// A stateless handler that wraps a function; see [`stateless`].
pub struct Stateless<F, M, R> {
    function: F,
    _types: PhantomData<fn(M) -> R>,
}

impl<F: Clone, M, R> Clone for Stateless<F, M, R> {
    fn clone(&self) -> Self {
        Self { function: self.function.clone(), _types: PhantomData }
    }
}

/// Creates a [`Handler`] from an async function that maps a message to its reply.
pub fn stateless<F, M, R, Fut>(function: F) -> Stateless<F, M, R>
where
    F: Fn(Call, M) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = R> + Send + 'static,
    M: Value,
    R: Value,
{
    Stateless { function, _types: PhantomData }
}

#[async_trait]
impl<F, M, R, Fut> Handler for Stateless<F, M, R>
where
    F: Fn(Call, M) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = R> + Send + 'static,
    M: Value,
    R: Value,
{
    type Message = M;
    type Reply = R;
    type State = ();

    async fn activate(&self, _entity: &[u8]) {}

    async fn handle(&self, (): &mut (), message: M, call: &Call) -> Handled<R> {
        Handled::Now((self.function)(call.clone(), message).await)
    }

    fn keep(&self) -> Duration {
        Duration::ZERO
    }
}
