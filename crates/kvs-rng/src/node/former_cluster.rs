//! Stops a member that lost its disk and, for lack of seeds, bootstrapped a cluster of its own.
//!
//! Such a node looks like the first node of a new cluster until its former peers gossip to it. Gossip proves nothing, because it
//! also goes to removed members and reused addresses. So the node fetches the sender's layout, and stops only if that has a
//! member with this node's name and address.
//!
//! The check runs only just after the bootstrap, and only while the node is the sole member. An established cluster is therefore
//! never stopped. The result is stored, so that a supervisor's restart doesn't make the node serve again.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::WriteSet;
use kvs_core::env::net::Network;
use kvs_core::format::envelope::Envelope;
use kvs_core::{DbaError, RowKind, Store, Value};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::error::NodeError;
use super::layouts::LayoutManager;
use super::methods;
use crate::bucket_store::BucketStores;
use crate::consensus;
use crate::layout::{Layout, Member};
use crate::membership::Membership;
use crate::peers::Layouts;
use crate::transport;

/// How long the check runs. Peers contact a missing member at least every ten seconds.
const WINDOW: Duration = Duration::from_secs(60);
/// The polling interval.
const PERIOD: Duration = Duration::from_millis(100);
/// The timeout for fetching a layout, and the pause before the next attempt.
const TIMEOUT: Duration = Duration::from_secs(1);

const NAME: &[u8] = b"node/former-cluster";

/// The check of a node that has just bootstrapped a cluster.
pub(super) struct FormerClusterCheck {
    pub(super) me: Member,
    /// This node's transport settings without its cluster, so that any cluster accepts the handshake.
    pub(super) visitor: transport::Config,
    pub(super) network: Arc<dyn Network>,
    pub(super) membership: Arc<Membership>,
    pub(super) layouts: Arc<LayoutManager>,
    pub(super) store: Store,
    pub(super) bucket_stores: BucketStores,
}

impl FormerClusterCheck {
    /// If the former cluster appears, stops serving data and sends the address of one of its members to `found`.
    pub(super) async fn run(self, found: watch::Sender<Option<SocketAddr>>) {
        let Some(address) = self.find().await else { return };
        tracing::error!("{}", NodeError::FormerCluster { address });
        if let Err(error) = save(&self.store, Some(address)).await {
            tracing::error!(%error, "could not record the former cluster");
        }
        for bucket_store in self.bucket_stores.iter() {
            if let Err(error) = bucket_store.close().await {
                tracing::warn!(%error, "the clean stop could not be recorded");
            }
        }
        found.send_replace(Some(address));
    }

    async fn find(&self) -> Option<SocketAddr> {
        let until = Instant::now() + WINDOW;
        let is_new = || {
            Instant::now() < until
                && self.layouts.current().is_some_and(|layout| layout.members().len() == 1)
        };
        while is_new() {
            let senders = self.senders();
            for &address in &senders {
                let layout = self.layout_at(address).await;
                if layout.is_some_and(|layout| has_predecessor(&layout, &self.me)) && is_new() {
                    return Some(address);
                }
            }
            sleep(if senders.is_empty() { PERIOD } else { TIMEOUT }).await;
        }
        None
    }

    /// Returns the nodes that gossip to this one and belong to a cluster, unlike a node that is about to join.
    fn senders(&self) -> BTreeSet<SocketAddr> {
        let members = self.membership.members();
        let others =
            members.iter().filter(|(id, seen)| **id != self.me.id && seen.advert.is_some());
        others.map(|(_, seen)| seen.address).chain(self.membership.take_stray_sender()).collect()
    }

    async fn layout_at(&self, address: SocketAddr) -> Option<Layout> {
        let (config, network) = (self.visitor.clone(), self.network.clone());
        let request = (methods::CONSENSUS, consensus::layout_request()?);
        let response = transport::call_once(config, network, address, request, TIMEOUT).await?;
        consensus::layout_in(&response)
    }
}

/// Returns whether `layout` has another node with the name and address of `me`.
fn has_predecessor(layout: &Layout, me: &Member) -> bool {
    layout
        .members()
        .values()
        .any(|it| it.id != me.id && it.address == me.address && it.name == me.name)
}

/// Fails if an earlier run has found the former cluster. If the new cluster `is_intended`, forgets that result instead.
pub(super) async fn check_stored(store: &Store, is_intended: bool) -> Result<(), NodeError> {
    let stored = match store.raw().get(key()).await {
        // Few nodes have this row, so damage near it must not prevent a start.
        Err(error) if error.is_damage() => None,
        stored => stored?,
    };
    match stored {
        None => Ok(()),
        Some(_) if is_intended => Ok(save(store, None).await?),
        Some(bytes) => Err(NodeError::FormerCluster { address: decode(&bytes)? }),
    }
}

fn decode(bytes: &[u8]) -> Result<SocketAddr, DbaError> {
    let text = String::from_bytes(Envelope::decode(bytes)?.payload)?;
    text.parse::<SocketAddr>().map_err(|error| DbaError::decode("former cluster", error))
}

async fn save(store: &Store, address: Option<SocketAddr>) -> Result<(), DbaError> {
    let value = address.map(|address| address.to_string().to_bytes()).transpose()?;
    let row = value.map(|value| Envelope::new(&value).encode());
    let mut writes = WriteSet::default();
    writes.stored(&key(), row.as_deref());
    store.vital().raw().write(writes).await
}

fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::NodeId;
    use crate::node::{Node, NodeConfig};

    #[tokio::test]
    async fn a_reused_address_or_name_is_no_evidence() {
        let elsewhere = "127.0.0.1:0".parse().unwrap();
        let node = Node::start(&Store::memory(), NodeConfig::new("ada", elsewhere)).await.unwrap();
        let (layout, new) = (node.layout().unwrap(), NodeId::new(node.env()));
        for (id, name, address, expected) in [
            (new, "ada", node.address(), true),
            (new, "bob", node.address(), false),
            (new, "ada", elsewhere, false),
            (node.id(), "ada", node.address(), false),
        ] {
            assert_eq!(has_predecessor(&layout, &Member::new(id, name, address)), expected);
        }
    }
}
