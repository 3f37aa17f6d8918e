//! The steps of [building](kvs_core::internal::staging) a large value beside the old one.

use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::Expiry;
use kvs_core::entity::lifecycle::KeyRange;
use serde::{Deserialize, Serialize};

/// A step of a build. One that names an `id` fails if that build is no longer running.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
#[doc(hidden)]
pub enum BuildCommand {
    /// Starts a build, ends any other, and returns its random id (`u64`).
    Begin,
    /// Claims the range for its rows. Returns `false` if it has deleted garbage there instead, and must be repeated.
    Claim { id: u64, rows: KeyRange, is_exclusive: bool },
    /// Writes rows. The one with the empty key is the new header. Returns `()`. Safe to repeat.
    Add { id: u64, rows: Vec<(Bytes, Bytes)> },
    /// Runs an encoded command of one of Redis' types on the new value, and returns its reply.
    Run { id: u64, command: Bytes },
    /// Replaces the entity with the new value, with the `expiry` or else that in its header. Returns `()`.
    Swap { id: u64, expiry: Option<Expiry> },
    /// Ends the build and keeps its rows, which the next command of the transaction links in. Returns `()`.
    Keep { id: u64 },
    /// Ends the build, whose rows become garbage. Returns `()`.
    Abort { id: u64 },
    /// Holds back the entity's writers for a few seconds. Returns its [`Watched`](crate::Watched) token, or `None` if another
    /// holder does.
    Fence { holder: u64 },
    /// Makes the commit of the transaction end the fences of `holder` on its entities. Returns `()`.
    Unfence { holder: u64 },
    /// Ends the build, and keeps its value as the remnant of an entity that was deleted at `deleted_ms`. If it `replaces`, it deletes
    /// the existing remnants with that time. Returns `()`.
    Retire { id: u64, deleted_ms: u64, replaces: bool },
}

impl BuildCommand {
    /// Returns whether readers see the step's writes.
    pub(crate) fn is_visible(&self) -> bool {
        matches!(self, Self::Swap { .. })
    }
}
