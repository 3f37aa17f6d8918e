//! Entries with their metadata, and the arguments and replies of the commands on them.

use kvs_core::Result;
use serde::{Deserialize, Serialize};

use crate::entry::Eid;
use crate::position::FeedPosition;
use crate::retention::Retention;

/// The maximum length of an entry's key, in bytes.
pub const ENTRY_KEY_BYTES_MAX: usize = 512;

/// An entry with its time, key and revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedItem<T> {
    /// The entry's id.
    pub eid: Eid,
    /// When the entry was added, in milliseconds since 1970 UTC on the owner's clock. It never decreases within a feed,
    /// and an edit keeps it. `None` for an entry that was added in version 1 of the format.
    pub time_ms: Option<u64>,
    /// The key that the caller chose, if any.
    pub key: Option<String>,
    /// 1 for a new entry. Each edit adds 1.
    pub revision: u64,
    /// The value.
    pub value: T,
}

impl<T> FeedItem<T> {
    /// Returns the entry's place in time.
    pub fn stamp(&self) -> EntryStamp {
        EntryStamp { time_ms: self.time_ms.unwrap_or(0), eid: self.eid }
    }

    /// Returns the same metadata with another value.
    pub fn with_value<U>(self, value: U) -> FeedItem<U> {
        let Self { eid, time_ms, key, revision, .. } = self;
        FeedItem { eid, time_ms, key, revision, value }
    }

    /// Converts the value.
    pub fn try_map<U>(self, convert: impl FnOnce(T) -> Result<U>) -> Result<FeedItem<U>> {
        let Self { eid, time_ms, key, revision, value } = self;
        Ok(FeedItem { eid, time_ms, key, revision, value: convert(value)? })
    }
}

/// An entry's time and id. Within a feed, stamps sort like ids. An entry without a time has the time 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EntryStamp {
    /// Milliseconds since 1970 UTC.
    pub time_ms: u64,
    /// The entry's id.
    pub eid: Eid,
}

/// Selects an entry by id or by key. An [`Eid`] and a string both convert into it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryRef {
    /// The entry with this id.
    Eid(Eid),
    /// The entry with this key.
    Key(String),
}

impl From<Eid> for EntryRef {
    fn from(eid: Eid) -> Self {
        Self::Eid(eid)
    }
}

impl From<String> for EntryRef {
    fn from(key: String) -> Self {
        Self::Key(key)
    }
}

impl From<&str> for EntryRef {
    fn from(key: &str) -> Self {
        Self::Key(key.to_owned())
    }
}

/// The conditions of an add. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddOptions {
    /// The entry's key: 1 to [`ENTRY_KEY_BYTES_MAX`] bytes. If an entry has this key, nothing is added.
    pub key: Option<String>,
    /// Add only if this is the feed's [head](FeedInfo::head). An existing key takes precedence, so that a retry of a
    /// successful add is not a conflict.
    pub if_head: Option<Eid>,
}

impl AddOptions {
    /// Sets the [key](#structfield.key).
    #[must_use]
    pub fn key(self, key: impl Into<String>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Sets the [expected head](#structfield.if_head).
    #[must_use]
    pub fn if_head(self, head: Eid) -> Self {
        Self { if_head: Some(head), ..self }
    }
}

/// The outcome of a conditional add.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[must_use = "the entry may not have been added"]
pub enum Added {
    /// The entry was added with this id, which is the new head. Of several entries, this is the last one.
    New(Eid),
    /// This entry already has the key. Nothing was changed.
    Exists(Eid),
    /// The feed's head is not the expected one. Nothing was changed.
    Conflict {
        /// The actual [head](FeedInfo::head).
        head: Eid,
    },
}

/// The entry that a put or an edit wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The entry's id.
    pub eid: Eid,
    /// The entry's new revision: 1 if it was added.
    pub revision: u64,
}

/// A summary of a feed. A feed that doesn't exist has the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FeedInfo {
    /// The number of entries.
    pub len: u64,
    /// The id of the most recently added entry, even if it was removed since. 0 for a new feed.
    pub head: Eid,
    /// The time of that entry, if it had one.
    pub time_ms: Option<u64>,
    /// The feed's retention.
    pub retention: Retention,
    /// The position after the feed's latest change.
    pub position: FeedPosition,
}
