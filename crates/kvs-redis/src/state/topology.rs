//! The topology that Redis Cluster clients see.
//!
//! Slots don't map to buckets, and every node forwards any command. So the ring appears as one shard with all slots:
//! the live server with the lowest id is its primary, and the others are replicas. Each server polls the others for their
//! addresses. Servers that briefly disagree do no harm, because none of them ever redirects a client.
//!
//! During an [outage](super::outage), a server reports its own side as failed and the other side as online.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use kvs::Kvs;
use kvs::cluster::{Node, NodeId, OwnerCallError, RegionHandler};
use kvs::env::Background;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;

use super::outage::Outage;

/// The region that replies with a server's [`Endpoint`], as JSON.
const REGION: &str = "redis-endpoint";
/// The interval between polls, and their timeout.
const PERIOD: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(1);
/// A server counts as failed once it has missed this many polls in a row.
const MISSES_MAX: u8 = 2;

/// The address at which clients reach a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Endpoint {
    /// `None` if the server listens on all interfaces and its ring is confined to one machine.
    host: Option<String>,
    port: u16,
}

impl Endpoint {
    /// Parses `host:port`. An IPv6 address loses its brackets, as in Redis' replies.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        Some(Self {
            host: Some(host.trim_matches(['[', ']']).to_owned()),
            port: port.parse().ok()?,
        })
    }

    /// Returns the default for a server that listens at `bound`, on a node that its peers reach at `peer_ip`.
    fn of_listener(bound: SocketAddr, peer_ip: Option<IpAddr>) -> Self {
        let own = Some(bound.ip()).filter(|ip| !ip.is_unspecified());
        let host = own.or(peer_ip.filter(|ip| !ip.is_loopback()));
        Self { host: host.map(|ip| ip.to_string()), port: bound.port() }
    }
}

/// The servers of the ring that have `--redis-cluster` set.
pub(crate) struct Topology {
    /// This server's configured endpoint.
    advertised: Option<Endpoint>,
    /// Each server's endpoint, and the polls that it has missed in a row.
    servers: Mutex<BTreeMap<NodeId, (Endpoint, u8)>>,
}

/// A server, as one client sees it.
pub(crate) struct ClusterNode {
    /// Forty hex digits.
    pub(crate) id: String,
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) is_online: bool,
    pub(crate) is_myself: bool,
}

impl Topology {
    pub(crate) fn new(advertised: Option<Endpoint>) -> Self {
        Self { advertised, servers: Mutex::default() }
    }

    /// Asks the other members for their endpoints.
    async fn poll(&self, node: &Node) {
        let Some(layout) = node.layout() else { return };
        let owners = node.owners();
        let others: Vec<_> =
            layout.members().keys().copied().filter(|id| *id != node.id()).collect();
        let calls = others.iter().map(|id| owners.call(*id, REGION, Vec::new(), TIMEOUT));
        let replies = join_all(calls).await;
        let mut servers = self.servers.lock();
        servers.retain(|id, _| *id == node.id() || others.contains(id));
        for (id, reply) in others.into_iter().zip(replies) {
            let has_no_server = matches!(reply, Err(OwnerCallError::NoRegion { .. }));
            if let Some(endpoint) = reply.ok().and_then(|it| serde_json::from_slice(&it).ok()) {
                servers.insert(id, (endpoint, 0));
            } else if has_no_server {
                servers.remove(&id);
            } else if let Some((_, misses)) = servers.get_mut(&id) {
                *misses = misses.saturating_add(1);
            }
        }
    }
}

/// Replies with this server's endpoint until the server stops.
struct Announcer(watch::Receiver<bool>, Endpoint);

#[async_trait]
impl RegionHandler for Announcer {
    async fn call(&self, _: NodeId, _: Vec<u8>) -> Vec<u8> {
        // The channel closes when the server is dropped.
        let is_running = self.0.has_changed().is_ok() && !*self.0.borrow();
        serde_json::to_vec(&is_running.then_some(&self.1)).unwrap_or_default()
    }
}

impl Topology {
    /// Announces this server, which listens at `bound`, and tracks the others until the handle is dropped. Does nothing
    /// without a cluster.
    pub(crate) async fn start(
        self: Arc<Self>,
        kvs: Kvs,
        bound: SocketAddr,
        stop: watch::Receiver<bool>,
    ) -> Option<Background> {
        let node = kvs.node()?;
        let peer_ip = node.layout().and_then(|it| Some(it.member(node.id())?.address.ip()));
        let endpoint = self.advertised.clone();
        let endpoint = endpoint.unwrap_or_else(|| Endpoint::of_listener(bound, peer_ip));
        self.servers.lock().insert(node.id(), (endpoint.clone(), 0));
        node.owners().on_call(REGION, Arc::new(Announcer(stop, endpoint)));
        self.poll(node).await;
        Some(Background::run(async move {
            let Some(node) = kvs.node() else { return };
            loop {
                sleep(PERIOD).await;
                self.poll(node).await;
            }
        }))
    }

    /// Returns the servers for a client that has connected to `local_ip`, the primary first.
    pub(crate) fn nodes(&self, me: NodeId, outage: &Outage, local_ip: IpAddr) -> Vec<ClusterNode> {
        let servers = self.servers.lock();
        let (is_down, has_left) = (outage.is_down(), outage.has_left());
        let is_online = |id: &NodeId, misses: u8| match is_down {
            false => misses < MISSES_MAX,
            true => *id != me && (has_left || misses >= MISSES_MAX),
        };
        let describe = |(id, (endpoint, misses)): (&NodeId, &(Endpoint, u8))| ClusterNode {
            id: format!("{:032x}00000000", u128::from_be_bytes(*id.as_bytes())),
            host: endpoint.host.clone().unwrap_or_else(|| local_ip.to_canonical().to_string()),
            port: endpoint.port,
            is_online: is_online(id, *misses),
            is_myself: *id == me,
        };
        let mut nodes: Vec<_> = servers.iter().map(describe).collect();
        nodes.sort_by_key(|node| !node.is_online);
        nodes
    }

    /// Returns whether cluster clients see the server `me` as a replica.
    pub(crate) fn is_replica(&self, me: NodeId) -> bool {
        self.servers.lock().range(..me).any(|(_, (_, misses))| *misses < MISSES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_listener_is_advertised_at_the_address_that_peers_use() {
        let host = |bound: &str, peer: &str| {
            Endpoint::of_listener(bound.parse().unwrap(), peer.parse().ok()).host
        };
        assert_eq!(host("192.0.2.1:1", "192.0.2.2").as_deref(), Some("192.0.2.1"));
        assert_eq!(host("0.0.0.0:1", "192.0.2.2").as_deref(), Some("192.0.2.2"));
        assert_eq!(host("[::]:1", "127.0.0.1"), None);
        let json = serde_json::to_string(&Endpoint::parse("[::1]:7")).unwrap();
        assert_eq!(json, r#"{"host":"::1","port":7}"#);
    }
}
