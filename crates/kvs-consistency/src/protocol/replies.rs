//! The commands that carry stored replies in a restore or a move.

use kvs_core::Database;
use kvs_core::codec::Bytes;
use kvs_core::entity::Place;
use serde::{Deserialize, Serialize};

/// A command on the stored replies of a name, whose entity needn't exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ReplyCommand {
    /// Returns a page of the stored [`Names`](kvs_core::entity::Names) that have replies. The entity that it is sent to only selects
    /// the node.
    Names {
        /// The prefix of the names.
        prefix: Bytes,
        /// The cursor to start from.
        place: Place,
    },
    /// Returns a page of [`EntityRows`](crate::EntityRows).
    Read {
        /// The clustering key to start after.
        after: Option<Bytes>,
    },
    /// Deletes a page of replies. Returns the key to continue after, if more may remain, and the token.
    Clear {
        /// The clustering key to start after.
        after: Option<Bytes>,
        /// The random bytes that the first page has returned. They identify the stored results of earlier pages, which must stay:
        /// without its result, a delayed duplicate would run again, and delete restored replies.
        token: Option<[u8; 8]>,
    },
    /// Adds the replies that the name lacks. Safe to repeat.
    Add {
        /// Clustering keys and values.
        rows: Vec<(Bytes, Bytes)>,
    },
    /// Returns the last clustering key of the idempotency keys, or `None` if there are none to copy.
    Uncopied {
        /// The database that they are copied to.
        target: Database,
    },
    /// Records that the idempotency keys were copied. Safe to repeat.
    MarkCopied {
        /// The reply of [`Uncopied`](Self::Uncopied) before the copy.
        last: Bytes,
        /// The database that they were copied to.
        target: Database,
    },
}

impl ReplyCommand {
    pub(crate) fn is_query(&self) -> bool {
        matches!(self, Self::Names { .. } | Self::Read { .. } | Self::Uncopied { .. })
    }
}
