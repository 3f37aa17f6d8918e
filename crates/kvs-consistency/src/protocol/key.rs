//! Commands on a key of any type.

use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition};
use kvs_core::entity::idempotency::IdempotentRequest;
use serde::{Deserialize, Serialize};

/// A command that works the same for every data type.
///
/// ```
/// use kvs_consistency::{Command, KeyCommand};
///
/// assert_eq!(Command::Key(KeyCommand::Delete).to_bytes()?, [1, 21, 0]);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum KeyCommand {
    /// Deletes the entity in one write, and returns whether it existed.
    Delete,
    /// Changes the entity's expiry, and returns whether it exists and the condition was met.
    Expire {
        /// The type that the entity must have, if any.
        kind: Option<String>,
        /// The new expiry.
        expiry: Expiry,
        /// The condition on the current expiry.
        condition: ExpiryCondition,
    },
    /// Returns the entity's [`Lifetime`](crate::Lifetime), or `None` if it doesn't exist.
    Lifetime {
        /// The type that the entity must have, if any.
        kind: Option<String>,
    },
    /// Replaces a key of any Redis type with an entity that has only a header, as `SET` does. Returns whether it did.
    Overwrite {
        /// The new header, without an expiry.
        header: Bytes,
        /// Whether to do nothing if the key doesn't exist.
        must_exist: bool,
        /// The new entity's expiry.
        expiry: Expiry,
    },
    /// Runs a write unless a reply is stored for `request`, and returns the first reply.
    Idempotent {
        /// The idempotency key, with the digest of `command`.
        request: IdempotentRequest,
        /// The encoded write.
        command: Bytes,
    },
    /// Returns the optional bytes that [`StoreReply`](Self::StoreReply) has stored for `request`.
    FindReply {
        /// The idempotency key, with the digest of a transaction's arguments.
        request: IdempotentRequest,
    },
    /// Stores the reply of the enclosing transaction, and returns `()`.
    StoreReply {
        /// See [`FindReply`](Self::FindReply).
        request: IdempotentRequest,
        /// The reply, or `None` if another entity of the transaction has it. `None` is refused if the key is unexpired here.
        reply: Option<Bytes>,
    },
    /// Returns the entity's optional [`Shapes`](kvs_core::codec::Shapes).
    Shapes,
    /// Returns the entity's stored size in bytes (`u64`), or `None` if it doesn't exist.
    Size {
        /// The number of rows up to which the size is exact.
        exact_rows: u32,
    },
    /// Is refused. It keeps the number of the next variant, whose bytes are stored.
    Reserved,
    /// Like [`StoreReply`](Self::StoreReply) without a reply, but for the lowest name. It tells a retry to look at the other names.
    /// It is refused if this entity has the key already, even an expired one.
    RedirectReply {
        /// See [`FindReply`](Self::FindReply).
        request: IdempotentRequest,
    },
}

/// The reply to [`KeyCommand::FindReply`]. The first two variants are encoded like an `Option`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum FoundReply {
    Absent,
    Here(Bytes),
    /// See [`KeyCommand::RedirectReply`].
    Elsewhere,
    /// A redirection whose window has passed. The garbage collector may have deleted the reply.
    PerhapsElsewhere,
}

impl KeyCommand {
    pub(crate) fn is_query(&self) -> bool {
        matches!(
            self,
            Self::Lifetime { .. } | Self::FindReply { .. } | Self::Shapes | Self::Size { .. }
        )
    }
}
