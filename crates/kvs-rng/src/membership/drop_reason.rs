//! Why a datagram was dropped.

use std::net::SocketAddr;

use thiserror::Error;

use super::datagram::OpenError;
use super::limits::MEMBERS_MAX;
use super::view::Counters;
use crate::identity::{Incarnation, NodeId};

/// Why a datagram was dropped. Its sender is not told.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum Dropped {
    #[error(transparent)]
    Unopened(#[from] OpenError),
    #[error("not a gossip message")]
    NoMessage,
    #[error("malformed packet: {0}")]
    Packet(String),
    #[error(
        "sent by {from} to node {to}, which is not this node; either two nodes claim one address, or that \
         node used this address before"
    )]
    Misaddressed { to: NodeId, from: SocketAddr },
    #[error(
        "a process at {address} claims to be this node, with incarnation {} (this process has {}): the data \
         directory was copied; the higher incarnation wins", incarnation.0,
        ours.0
    )]
    Impostor { address: SocketAddr, incarnation: Incarnation, ours: Incarnation },
    #[error("the member table is at its limit of {MEMBERS_MAX} nodes")]
    Crowded,
}

impl Dropped {
    pub(super) fn packet(error: impl ToString) -> Self {
        Self::Packet(error.to_string())
    }

    pub(super) fn count(&self, counters: &mut Counters) {
        let counter = match self {
            Self::Unopened(_) => &mut counters.foreign,
            Self::NoMessage | Self::Packet(_) => &mut counters.malformed,
            Self::Misaddressed { .. } => &mut counters.misaddressed,
            Self::Impostor { .. } => &mut counters.impostors,
            Self::Crowded => &mut counters.crowded,
        };
        *counter += 1;
    }
}
