//! Commands on several entities, as they travel.

use std::sync::Arc;

use kvs_core::codec::Bytes;
use serde::{Deserialize, Serialize};

/// What was there of an entity when it was [watched](crate::Executor::watch).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watched {
    pub(crate) number: u64,
    pub(crate) exists: bool,
}

/// Entities that have to be as they were when they were watched.
pub type Unchanged = Vec<(Arc<[u8]>, Watched)>;

/// Commands on several entities, as they travel. It is sent to the first entity by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Together {
    /// The names of the entities.
    pub(crate) names: Vec<Bytes>,
    /// What has to be unchanged.
    pub(crate) unchanged: Vec<(Bytes, Watched)>,
    /// Names, and the bytes of the commands.
    pub(crate) commands: Vec<(Bytes, Bytes)>,
    /// Whether they are applied. Else it is asked what the last one answers.
    pub(crate) is_last: bool,
}

/// The answer to all but the last step.
#[derive(Serialize, Deserialize)]
pub(crate) struct Seen {
    /// The last command's, if there is one.
    pub(crate) answer: Option<Bytes>,
    /// What is there of all entities.
    pub(crate) watched: Vec<(Bytes, Watched)>,
}

/// A name as it travels.
pub(crate) fn bytes(name: &[u8]) -> Bytes {
    Bytes(name.to_vec())
}
