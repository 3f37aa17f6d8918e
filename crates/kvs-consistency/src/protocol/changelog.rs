//! Commands on a bucket's change log.

use kvs_core::codec::Bytes;
use kvs_core::entity::Place;
use serde::{Deserialize, Serialize};

/// A command or query on a bucket's change log, which records changed hashes for search indexes. All are idempotent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LedgerCommand {
    /// Subscribes an index to all later writes, and marks a page of existing keys as dirty. Returns the cursor of the
    /// next page as an optional [`Place`].
    Follow {
        /// The subscription.
        follower: Follower,
        /// The cursor of the existing keys to mark; `None` marks none.
        place: Option<Place>,
    },
    /// Unsubscribes an index and deletes a page of its entries. Returns whether to repeat the command.
    Unfollow {
        /// The index's name.
        index: String,
    },
    /// Returns a page of dirty keys as optional [`Marks`]; `None` if no subscription has this number.
    Marked {
        /// The subscription's number.
        number: u32,
    },
    /// Acknowledges dirty keys: deletes their entries, unless the keys have changed again.
    Seen {
        /// The subscription's number.
        number: u32,
        /// The entries to acknowledge.
        marks: Vec<Mark>,
    },
}

impl LedgerCommand {
    /// Returns whether the command only reads.
    pub fn is_query(&self) -> bool {
        matches!(self, Self::Marked { .. })
    }
}

/// A search index's subscription to the change log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Follower {
    /// The index's name.
    pub index: String,
    /// The subscription's number, which is part of each entry's row key.
    pub number: u32,
    /// The key prefixes that the index covers.
    pub prefixes: Vec<Bytes>,
}

/// A change log entry: a dirty key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// A random value that changes with each write.
    pub stamp: u64,
    /// The key's name.
    pub name: Bytes,
}

/// A page of dirty keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marks {
    /// The entries.
    pub marks: Vec<Mark>,
    /// Whether more entries exist.
    pub more: bool,
}
