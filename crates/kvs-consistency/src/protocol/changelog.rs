//! What can be asked of the [ledger](kvs_core::entity::ledger) of a part of a store.

use kvs_core::codec::Bytes;
use kvs_core::entity::Place;
use serde::{Deserialize, Serialize};

/// A command or query of a ledger, about the hashes in its part of the store. Repeating one does no harm.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LedgerCommand {
    /// Has hashes marked for an index with each change from now on, and some of those that are there already. Answered
    /// with where to go on with these: an optional [`Place`].
    Follow {
        /// The index.
        follower: Follower,
        /// From where on hashes are marked that are there; none are if it isn't said.
        place: Option<Place>,
    },
    /// Ends that, and deletes some marks; answered with whether there is more to do.
    Unfollow {
        /// The index.
        index: String,
    },
    /// Asks which hashes are marked: optional [`Marks`](crate::Marks), none if nobody follows with this number.
    Marked {
        /// The number of the marks.
        number: u32,
    },
    /// Deletes marks, unless their hashes were changed since.
    Seen {
        /// The number of the marks.
        number: u32,
        /// The marks.
        marks: Vec<Mark>,
    },
}

impl LedgerCommand {
    /// Whether it only reads.
    pub fn is_query(&self) -> bool {
        matches!(self, Self::Marked { .. })
    }
}

/// An index that follows hashes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Follower {
    /// The name of the index.
    pub index: String,
    /// That of its marks.
    pub number: u32,
    /// What the names of the hashes begin with.
    pub prefixes: Vec<Bytes>,
}

/// A hash that was changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// Another one after each change.
    pub stamp: u64,
    /// The hash's name.
    pub name: Bytes,
}

/// Some hashes that were changed, and whether there are more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marks {
    /// The hashes.
    pub marks: Vec<Mark>,
    /// Whether there are others.
    pub more: bool,
}
