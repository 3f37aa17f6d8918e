//! The Redis servers of the ring, as cluster clients and [Sentinel](super::sentinel) clients discover them.
//!
//! Each server polls the others for their addresses. Servers that briefly disagree do no harm, because every node forwards
//! any command, and none ever redirects a client.
//!
//! Slots don't map to buckets, so cluster clients see one shard with all slots: the live server with the lowest id is its
//! primary, and the others are replicas. During an [outage](super::outage), a server tells them that its own side has failed
//! and that the other side is online.

use std::collections::BTreeMap;
use std::future::ready;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use kvs::cluster::{Node, NodeId, OwnerCallError};
use kvs::env::Background;
use kvs::internal::Service;
use kvs::{Database, Kvs};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;

use super::outage::Outage;

/// The services that reply with a server's [`Announcement`], as JSON. A server may have either setting without the other.
const CLUSTER: Service = Service { region: "redis-endpoint", timeout: TIMEOUT };
const SENTINEL: Service = Service { region: "redis-sentinel", timeout: TIMEOUT };
/// How long a poll waits for a reply.
const TIMEOUT: Duration = Duration::from_secs(1);
/// A server counts as failed once it has missed this many polls in a row.
const MISSES_MAX: u8 = 2;

/// The address at which clients reach a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Endpoint {
    /// `None` if the server listens on all interfaces and its ring is confined to one machine.
    host: Option<String>,
    pub(crate) port: u16,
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

    /// Returns the host for a client that has connected to `local_ip`.
    pub(crate) fn host(&self, local_ip: IpAddr) -> String {
        self.host.clone().unwrap_or_else(|| local_ip.to_canonical().to_string())
    }

    /// Returns the default for a server that listens at `bound`, on a node that its peers reach at `peer_ip`.
    fn of_listener(bound: SocketAddr, peer_ip: Option<IpAddr>) -> Self {
        let own = Some(bound.ip()).filter(|ip| !ip.is_unspecified());
        let host = own.or(peer_ip.filter(|ip| !ip.is_loopback()));
        Self { host: host.map(|ip| ip.to_string()), port: bound.port() }
    }
}

/// A server's reply to a poll.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Announcement {
    #[serde(flatten)]
    pub(super) endpoint: Endpoint,
    /// The databases that a sentinel owns, or would take over with their next command.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) owns: Vec<Database>,
    /// The port that is only a sentinel, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) sentinel_port: Option<u16>,
}

/// The servers of the ring that have `--redis-cluster` set, or those that have `--redis-sentinel` set.
pub(crate) struct Topology {
    service: Service,
    /// This server's configured endpoint.
    advertised: Option<Endpoint>,
    /// Each server's latest announcement, and the polls that it has missed in a row.
    servers: Mutex<BTreeMap<NodeId, (Announcement, u8)>>,
}

/// A server, as one client sees it.
pub(crate) struct ClusterNode {
    pub(crate) node: NodeId,
    /// Forty hex digits.
    pub(crate) id: String,
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Where it answers as a sentinel.
    pub(crate) sentinel_port: u16,
    pub(crate) is_online: bool,
    pub(crate) is_myself: bool,
}

/// The result of polling one member.
enum Polled {
    Online(Announcement),
    /// The node is up, but has no such server.
    NoServer,
    /// The node is up, but its server is stopping or sends its clients away.
    Withdrawn,
    Unreachable,
}

impl Polled {
    fn of(reply: Result<Vec<u8>, OwnerCallError>) -> Self {
        match reply {
            Ok(json) => serde_json::from_slice(&json).map_or(Self::Withdrawn, Self::Online),
            Err(OwnerCallError::NoRegion { .. }) => Self::NoServer,
            Err(_) => Self::Unreachable,
        }
    }
}

impl Topology {
    /// The pause between two polls.
    pub(crate) const PERIOD: Duration = Duration::from_millis(500);

    /// Creates the topology for cluster clients.
    pub(crate) fn new(advertised: Option<Endpoint>) -> Self {
        Self { service: CLUSTER, advertised, servers: Mutex::default() }
    }

    pub(super) fn of_sentinels(advertised: Option<Endpoint>) -> Self {
        Self { service: SENTINEL, ..Self::new(advertised) }
    }

    /// Announces this server, which listens at `bound`, and tracks the others until the handle is dropped. Does nothing
    /// without a cluster.
    pub(crate) async fn start(
        self: Arc<Self>,
        kvs: Kvs,
        bound: SocketAddr,
        stop: watch::Receiver<bool>,
    ) -> Option<Background> {
        let node = kvs.node()?;
        self.announce(node, bound, stop);
        self.poll(node).await;
        Some(Background::run(async move {
            let Some(node) = kvs.node() else { return };
            loop {
                sleep(Self::PERIOD).await;
                self.poll(node).await;
            }
        }))
    }

    /// Starts answering the polls of other servers, until this one stops. It listens at `bound`.
    pub(crate) fn announce(
        self: &Arc<Self>,
        node: &Node,
        bound: SocketAddr,
        stop: watch::Receiver<bool>,
    ) {
        let me = node.id();
        let peer_ip = node.layout().and_then(|it| Some(it.member(me)?.address.ip()));
        let endpoint = self.advertised.clone();
        let endpoint = endpoint.unwrap_or_else(|| Endpoint::of_listener(bound, peer_ip));
        self.servers
            .lock()
            .insert(me, (Announcement { endpoint, owns: Vec::new(), sentinel_port: None }, 0));
        let topology = self.clone();
        self.service.serve(&*node.owners(), move |_, _| {
            // The channel closes when the server is dropped.
            let is_running = stop.has_changed().is_ok() && !*stop.borrow();
            let servers = topology.servers.lock();
            let own = servers.get(&me).filter(|(_, misses)| is_running && *misses == 0);
            ready(serde_json::to_vec(&own.map(|(announcement, _)| announcement)).ok())
        });
    }

    pub(crate) fn announce_sentinel_port(&self, me: NodeId, port: u16) {
        if let Some((announcement, _)) = self.servers.lock().get_mut(&me) {
            announcement.sentinel_port = Some(port);
        }
    }

    /// Changes what the server `me` announces. While it is down, all servers count it as failed.
    pub(super) fn report(&self, me: NodeId, owns: Vec<Database>, is_down: bool) {
        if let Some((announcement, misses)) = self.servers.lock().get_mut(&me) {
            announcement.owns = owns;
            *misses = if is_down { MISSES_MAX } else { 0 };
        }
    }

    /// Asks the other members for their announcements. Returns whether this node has reached a majority of the members.
    pub(super) async fn poll(&self, node: &Node) -> bool {
        let Some(layout) = node.layout() else { return false };
        let replies: BTreeMap<_, _> = self.service.call_all(Some(node), &[]).collect().await;
        let mut servers = self.servers.lock();
        servers.retain(|id, _| *id == node.id() || replies.contains_key(id));
        let mut unreachable = 0;
        for (id, reply) in replies {
            let reply = Polled::of(reply);
            unreachable += usize::from(matches!(reply, Polled::Unreachable));
            if let Polled::Online(announcement) = reply {
                servers.insert(id, (announcement, 0));
            } else if matches!(reply, Polled::NoServer) {
                servers.remove(&id);
            } else if let Some((_, misses)) = servers.get_mut(&id) {
                *misses = misses.saturating_add(1);
            }
        }
        2 * unreachable < layout.members().len()
    }

    /// Returns whether the server `id` answers a poll right now.
    pub(crate) async fn responds(&self, node: &Node, id: NodeId) -> bool {
        let reply = self.service.call(&*node.owners(), id, Vec::new()).await;
        matches!(Polled::of(reply), Polled::Online(_))
    }

    /// Returns the servers that haven't failed.
    pub(super) fn online(&self) -> BTreeMap<NodeId, Announcement> {
        let servers = self.servers.lock();
        let online = servers.iter().filter(|(_, (_, misses))| *misses < MISSES_MAX);
        online.map(|(id, (announcement, _))| (*id, announcement.clone())).collect()
    }

    /// Returns the servers for a client that has connected to `local_ip`, the primary first.
    pub(crate) fn nodes(&self, me: NodeId, outage: &Outage, local_ip: IpAddr) -> Vec<ClusterNode> {
        let servers = self.servers.lock();
        let (is_down, has_left) = (outage.is_down(), outage.has_left());
        let is_online = |id: &NodeId, misses: u8| match is_down {
            false => misses < MISSES_MAX,
            true => *id != me && (has_left || misses >= MISSES_MAX),
        };
        let describe = |(id, (server, misses)): (&NodeId, &(Announcement, u8))| ClusterNode {
            node: *id,
            id: format!("{:032x}00000000", u128::from_be_bytes(*id.as_bytes())),
            host: server.endpoint.host(local_ip),
            port: server.endpoint.port,
            sentinel_port: server.sentinel_port.unwrap_or(server.endpoint.port),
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
    fn the_format_of_announcements_is_stable() {
        for json in [r#"{"host":null,"port":7}"#, r#"{"host":"a","port":7,"owns":[1,15]}"#] {
            let announcement: Announcement = serde_json::from_str(json).unwrap();
            assert_eq!(serde_json::to_string(&announcement).unwrap(), json);
        }
    }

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
