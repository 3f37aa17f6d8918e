//! The messages of a remote transaction.

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_core::codec::Bytes;
use serde::{Deserialize, Serialize};

/// A token for an entity's state at the time it was [watched](crate::Executor::watch).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watched {
    pub(crate) number: u64,
    pub(crate) exists: bool,
}

/// Watched entities that must not have changed.
pub type Unchanged = Vec<(Arc<[u8]>, Watched)>;

/// A step of a remote transaction. It is sent to the entity with the lowest name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Together {
    /// The names of the entities.
    pub(crate) names: Vec<Bytes>,
    /// The entities that must not have changed.
    pub(crate) unchanged: Vec<(Bytes, Watched)>,
    /// All commands so far, encoded, each with its entity's name.
    pub(crate) commands: Vec<(Bytes, Bytes)>,
    /// Whether this step commits. Otherwise it only returns the reply to the last command.
    pub(crate) is_last: bool,
}

/// The reply to a step that doesn't commit.
#[derive(Serialize, Deserialize)]
pub(crate) struct StepReply {
    /// The reply to the last command, if there is one.
    pub(crate) answer: Option<Bytes>,
    /// A watch token for each entity.
    pub(crate) watched: Vec<(Bytes, Watched)>,
}

/// Converts a name to its wire form.
pub(crate) fn bytes(name: &[u8]) -> Bytes {
    Bytes(name.to_vec())
}

/// Converts names from their wire form.
pub(crate) fn names_of(names: &[Bytes]) -> BTreeSet<Arc<[u8]>> {
    names.iter().map(|name| name.0.as_slice().into()).collect()
}

/// Converts watched entities from their wire form.
pub(crate) fn unchanged_of(unchanged: &[(Bytes, Watched)]) -> Unchanged {
    unchanged.iter().map(|(name, watched)| (name.0.as_slice().into(), *watched)).collect()
}
