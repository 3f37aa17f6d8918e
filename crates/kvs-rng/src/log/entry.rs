//! Epochs, positions and entries: the elements of a bucket's log.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::identity::{Incarnation, NodeId};

/// One period in which a node owned a bucket, or tried to. It corresponds to a Raft term.
///
/// An epoch is never reused. A node picks a counter above all that it knows, and if a crash makes it forget one, its
/// next incarnation differs. Epochs are ordered by counter first, so any node can outbid any epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Epoch {
    /// Incremented by every take-over.
    pub counter: u64,
    /// The owner.
    pub node: NodeId,
    /// The owner's incarnation.
    pub incarnation: Incarnation,
}

impl Epoch {
    /// Returns the lowest epoch, in which the bucket has no owner.
    pub fn none() -> Self {
        Self { counter: 0, node: NodeId::from_bytes([0; 16]), incarnation: Incarnation(0) }
    }
}

impl Default for Epoch {
    fn default() -> Self {
        Self::none()
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}/{}", self.counter, self.node, self.incarnation.0)
    }
}

impl fmt::Debug for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The epoch and index of a log entry.
///
/// Two logs with an entry at the same position are identical up to that entry. Positions are ordered by epoch first, so
/// the log of the later owner is more up to date, whatever its length.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The epoch in which the entry was first appended.
    pub epoch: Epoch,
    /// The entry's index, starting at 1. Zero is before the first entry.
    pub seq: u64,
}

impl Position {
    /// Creates a position.
    pub fn new(epoch: Epoch, seq: u64) -> Self {
        Self { epoch, seq }
    }

    /// Returns the position before the first entry.
    pub fn start() -> Self {
        Self::default()
    }
}

impl fmt::Debug for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.epoch, self.seq)
    }
}

/// One entry of a log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Entry<P> {
    /// The layout version of the epoch's [`Voters`](super::core::Voters).
    pub layout: u64,
    /// The entry's position.
    pub position: Position,
    /// The previous entry's position.
    pub prev: Position,
    /// The command's writes, or `None` for the no-op entry that completes a take-over.
    pub payload: Option<P>,
}

impl<P: Payload> Entry<P> {
    /// Returns the entry's approximate size in bytes.
    pub fn size(&self) -> usize {
        ENTRY_OVERHEAD + self.payload.as_ref().map_or(0, P::size)
    }
}

/// The approximate size of an entry, excluding its payload.
const ENTRY_OVERHEAD: usize = 128;

/// The contents of a log entry, which are opaque to the protocol.
pub trait Payload: Clone + fmt::Debug + PartialEq {
    /// Returns the approximate size in bytes, in memory and in a message.
    fn size(&self) -> usize;
}
