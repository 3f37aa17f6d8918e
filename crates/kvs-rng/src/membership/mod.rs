//! Gossip-based failure detection.
//!
//! Each node periodically probes a random peer. If the peer doesn't respond, the node asks three others to probe it. If
//! they fail too, the peer is *suspected*, and is declared down unless it refutes that in time. Updates are piggybacked
//! on the probes. Each node's load is therefore independent of the cluster size, and all nodes agree within seconds
//! with high probability (Das, Gupta, Motivala, *SWIM: Scalable Weakly-consistent Infection-style Process Group
//! Membership Protocol*, DSN 2002). The `foca` crate implements the protocol. This module adds identities, timers,
//! networking and rejoining.
//!
//! **Gossip never decides data placement.** A failure detector can't distinguish a slow node or a broken link from a
//! dead node. Replica sets come only from the agreed [`layout`](crate::layout). Gossip only determines which replicas
//! are tried first, and what operators see. No data is moved or deleted because a node appeared to be down.
//!
//! # A worked example
//! In a cluster of A, B and C, node C is killed. Within half a second, or a probe or two later, A probes C, gets no ack
//! in 200 ms, and asks B to probe it. Half a second after its probe, A suspects C and tells B. After 1.5 s without a
//! refutation, A declares C down, and B knows within 200 ms. When C restarts with a higher incarnation, it contacts its
//! seeds and is accepted immediately. Had C only been paused, it would learn on waking that it is down. A down identity
//! stays down, so C would rejoin under its next one (a *renewal*).
//!
//! # After a partition
//! Each side considers the other down. Both keep retrying down nodes and seeds without a known member, so they
//! reconnect within seconds once the partition heals. An isolated node tries its seeds every second. Down nodes are
//! remembered for a day. After a longer partition only the seeds can reconnect the sides, hence
//! [`Membership::add_seeds`].
//!
//! # What else it carries
//! Gossip also spreads each node's [`Advert`], the version and digest of its layout, so that a node with an outdated
//! layout soon notices. It carries no data.
//!
//! # What it does not handle
//! - Without a cluster key, anyone who can reach the port can forge messages.
//! - An attacker who replays datagrams may make a dead node appear up for a while.
//! - A node that can send but not receive is repeatedly declared down and rejoins, at a limited rate. Between rejoins
//!   it hears nothing, so its view is frozen.
//!
//! # Modules
//! `identity` defines member identities and their order, `datagram` the encryption, and `message` the payloads.
//! `detector` wraps foca. `gossip` is the state machine, and `service` runs it on a network.

mod advert;
mod config;
mod datagram;
mod detector;
mod drop_reason;
mod gossip;
mod identity;
mod limits;
mod message;
mod packet;
mod rejoin_limit;
mod service;
#[cfg(test)]
mod tests;
mod timers;
mod view;
mod warnings;

pub use advert::Advert;
pub use config::{Config, MembershipError, Timing};
pub use datagram::GossipKey;
pub use service::Membership;
pub use view::{Counters, Members, Seen, State};
