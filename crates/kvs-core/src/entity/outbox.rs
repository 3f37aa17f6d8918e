//! The outbox, through which an entity adds entries to a feed exactly once.
//!
//! A command writes only its own entity, and a feed may have another owner. So the entity stores the entry with a
//! [`CommandId`](crate::CommandId), and a background task delivers it (the *transactional outbox* pattern):
//!
//! 1. It runs the type's [`Outbox`](super::operation::LifecycleStep::Outbox) command, which returns the next entry.
//! 2. It adds the entry to the feed under the stored id.
//! 3. It runs the command again, with a [`Receipt`].
//!
//! After a crash or a failover, any node repeats these steps, and the feed recognizes the id. An entity that is deleted or expires
//! leaves a copy of its header, until the outbox is empty.

use serde::{Deserialize, Serialize};

use crate::codec::Bytes;

/// A feed entry that an entity has committed to adding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outgoing {
    /// The command id of all attempts to add the entry.
    pub id: [u8; 16],
    /// The feed's name.
    pub feed: Bytes,
    /// The encoded entry.
    pub entry: Bytes,
}

/// The outcome of adding the [`Outgoing`] entry with this id. An entity ignores receipts for other ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Receipt {
    /// The feed has the entry.
    Delivered([u8; 16]),
    /// The feed will never add an entry under this id, so the entry needs a new one.
    Refused([u8; 16]),
}

/// The state of an entity's outbox.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    /// The entry to deliver.
    pub next: Option<Outgoing>,
    /// Whether this command created that entry, so that no earlier attempt can have delivered it.
    pub is_new: bool,
    /// The time at which the entity will have another entry even without a write, in milliseconds since 1970 UTC.
    pub due_ms: Option<u64>,
}
