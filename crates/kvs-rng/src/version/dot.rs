//! The unique id of a write.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::identity::NodeId;

/// Identifies a write by the node that versioned it and that node's write counter.
///
/// A node counts its writes from 1 across all keys. One key's dots therefore have gaps, and no two writes share a dot.
/// Dots are ordered by node, then counter, which says nothing about time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Dot {
    /// The node that versioned the write.
    pub node: NodeId,
    /// The node's write counter, starting at 1.
    pub counter: u64,
}

impl Dot {
    /// Creates the dot for write `counter` of `node`.
    pub fn new(node: NodeId, counter: u64) -> Self {
        Self { node, counter }
    }
}

impl fmt::Display for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.node, self.counter)
    }
}
