//! Decides which node bootstraps a cluster when all nodes have the same seed list.
//!
//! Only the first seed may, so two nodes never both do. It waits until every other seed has answered that it belongs
//! to no cluster. A first seed that has lost its disk therefore joins its old cluster, or waits for it.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use crate::identity::NodeId;
use crate::transport::handshake::{Cause, HandshakeError};
use crate::transport::{ConnectError, Transport};

/// The timeout for identifying the node at an address.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The node behind a seed's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Seed {
    Itself,
    /// Another node that belongs to no cluster.
    New(NodeId),
    /// A member of a cluster.
    Member,
    /// The name doesn't resolve, or no node accepts a connection there.
    Unreachable,
}

/// Returns whether this node, which advertises `own`, should bootstrap now. `seeds` has the addresses of each of the `names`.
pub(super) async fn is_due(
    transport: &Transport,
    own: SocketAddr,
    names: &[String],
    seeds: &[Vec<SocketAddr>],
) -> bool {
    let seeds = join_all(seeds.iter().map(|addresses| identify(transport, own, addresses))).await;
    if seeds.first() == Some(&Seed::Itself) && !seeds.contains(&Seed::Member) {
        for (seed, _) in names.iter().zip(&seeds).filter(|(_, it)| **it == Seed::Unreachable) {
            tracing::info!(seed, "bootstrapping a cluster needs an answer from this seed; waiting");
        }
    }
    is_first_of_new_nodes(&seeds)
}

fn is_first_of_new_nodes(seeds: &[Seed]) -> bool {
    let [Seed::Itself, others @ ..] = seeds else { return false };
    // If two names lead to one node, one of them is stale, and may hide a member.
    let new: BTreeSet<_> = others.iter().filter(|seed| matches!(seed, Seed::New(_))).collect();
    new.len() == others.len()
}

async fn identify(transport: &Transport, own: SocketAddr, addresses: &[SocketAddr]) -> Seed {
    // A connection to itself would log a warning each time.
    if addresses.contains(&own) {
        return Seed::Itself;
    }
    for address in addresses {
        match timeout(TIMEOUT, transport.look(*address)).await {
            Ok(Ok(peer)) if peer.cluster.is_some() => return Seed::Member,
            Ok(Ok(peer)) => return Seed::New(peer.node),
            Ok(Err(ConnectError::Handshake(
                HandshakeError::Refused(refusal) | HandshakeError::RefusedByPeer(refusal),
            ))) if refusal.cause == Cause::Itself => return Seed::Itself,
            _ => {}
        }
    }
    Seed::Unreachable
}

#[cfg(test)]
mod tests {
    use kvs_core::env::Env;

    use super::Seed::{Itself, Member, New, Unreachable};
    use super::*;

    #[test]
    fn only_the_first_of_new_seeds_bootstraps() {
        let [b, c] = [(); 2].map(|()| New(NodeId::new(&Env::system())));
        assert!(is_first_of_new_nodes(&[Itself]) && is_first_of_new_nodes(&[Itself, b, c]));
        for seeds in [
            [b, Itself, c],
            [Unreachable, Itself, c],
            [Itself, b, Member],
            [Itself, b, Unreachable],
            [Itself, b, b],
            [Itself, b, Itself],
        ] {
            assert!(!is_first_of_new_nodes(&seeds), "{seeds:?}");
        }
    }
}
