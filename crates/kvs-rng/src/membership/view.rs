//! A node's view of its peers.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::advert::Advert;
use crate::identity::{Incarnation, NodeId};

/// The nodes that appear to be up, including this one. A missing node is down or unknown.
pub type Members = BTreeMap<NodeId, Seen>;

/// A node that appears to be up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Its gossip address. It serves requests on the same port over TCP.
    pub address: SocketAddr,
    /// Its incarnation, which increases with each restart.
    pub incarnation: Incarnation,
    /// Whether it is suspected.
    pub state: State,
    /// Its latest advert, if one has arrived. Usually less than a second old, or up to ten seconds on a bad network.
    pub advert: Option<Advert>,
}

/// The failure detector's state for a live node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The node responds, as far as is known.
    Up,
    /// The node missed a probe. It counts as up until the suspicion times out.
    Suspect,
}

/// Gossip counters since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Datagrams received, including invalid ones.
    pub received: u64,
    /// Datagrams handed to the network.
    pub sent: u64,
    /// Datagrams that were not sent, because of a network error or a full queue.
    pub unsent: u64,
    /// Datagrams dropped because of a wrong key, another cluster, or corruption.
    pub foreign: u64,
    /// Authentic datagrams dropped because they were malformed.
    pub malformed: u64,
    /// Datagrams dropped because they were meant for another node. A few are normal after a disk is wiped. Many mean
    /// that two nodes claim one address.
    pub misaddressed: u64,
    /// Datagrams dropped because another process claims to be this node. Any such datagram means that a data directory
    /// was copied.
    pub impostors: u64,
    /// Datagrams dropped because the member table is full.
    pub crowded: u64,
    /// How often this node was falsely declared down and rejoined.
    pub renewals: u64,
    /// Non-fatal errors inside the failure detector.
    pub faults: u64,
}
