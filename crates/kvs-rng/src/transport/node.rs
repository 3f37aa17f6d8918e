//! The transport handle: startup, calls and shutdown.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::net::Network;
use kvs_core::env::{Env, spawn};
use kvs_core::limits;
use kvs_macros::SendSync;
use parking_lot::RwLock;
use tokio::time::{Instant, timeout};

use super::client::Failure;
use super::config::Config;
use super::counters::PeerCounters;
use super::endpoint::{Node, accept};
use super::error::{CallError, ConnectError, Reason, StartError};
use super::frame::FRAME_MAX;
use super::handshake::{Channel, Peer};
use super::phase::{Ending, Phase, Phases};
use super::pool::{BackOff, Pool};
use super::secure::noise::ClusterKeys;
use super::server::Server;
use super::service::Service;
use super::watchdog::Watchdog;
use crate::identity::{ClusterId, NodeId};
use crate::scheduling::SchedulingDelay;

/// The destination of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    /// The expected node, or `None` to accept any node.
    pub id: Option<NodeId>,
    /// Its address.
    pub address: SocketAddr,
}

/// This node's RPC client and server. Clones are cheap and share state.
///
/// Dropping the last clone closes all connections. If the service holds a clone itself, call
/// [`shutdown`](Self::shutdown) instead.
#[derive(Clone, SendSync)]
pub struct Transport {
    node: Arc<Node>,
    pool: Arc<Pool>,
    ending: Arc<Ending>,
    address: SocketAddr,
    relays: Arc<RwLock<BTreeMap<NodeId, Target>>>,
    pub(crate) delay: SchedulingDelay,
}

impl Transport {
    /// Listens, and serves the requests of other nodes with `service`.
    pub async fn start(
        config: Config,
        network: Arc<dyn Network>,
        env: Env,
        service: Arc<dyn Service>,
    ) -> Result<Self, StartError> {
        config.check()?;
        let failed = |source| StartError::Listen { address: config.listen, source };
        let listener = network.listen(config.listen).await.map_err(failed)?;
        let address = listener.address().map_err(failed)?;
        let phases = Phases::default();
        let server = Server {
            service,
            requests_max: config.requests_in_flight_max,
            keep_alive: config.keep_alive,
            phases: phases.clone(),
            _watchdog: Watchdog::start(),
        };
        let back_off = BackOff { min: config.back_off_min, max: config.back_off_max };
        let advertised = config.advertise.unwrap_or(address);
        let (delay, keep_alive) = (config.delay.clone(), config.keep_alive);
        let node = Arc::new(Node::new(config, network, advertised));
        spawn(accept(node.clone(), listener, Arc::new(server)));
        let pool = Arc::new(Pool::new(node.clone(), env, back_off, delay.clone()));
        spawn(Pool::close_idle(Arc::downgrade(&pool), keep_alive));
        let ending = Arc::new(Ending(phases));
        Ok(Self { node, pool, ending, address, relays: Arc::default(), delay })
    }

    /// Sends a request to `to` and waits for the response, for at most `deadline` in total.
    ///
    /// Dropping the future cancels the call, but the request may still be executed.
    pub async fn call(
        &self,
        to: Target,
        channel: Channel,
        method: u16,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, CallError> {
        let not_sent = |reason| CallError::NotSent { to: to.address, reason };
        limits::at_most("request length in bytes", body.len(), FRAME_MAX)
            .map_err(|error| not_sent(error.into()))?;
        let end = Instant::now() + deadline;
        let client = match self.pool.connection(to.address, channel, deadline, end).await {
            Ok(client) => client,
            Err(reason) => {
                if let (Some(id), Reason::Unreachable { .. }) = (to.id, &reason) {
                    self.node.counters.of(id).failed();
                }
                return Err(not_sent(reason));
            }
        };
        let found = client.peer().node;
        if let Some(expected) = to.id
            && expected != found
        {
            return Err(not_sent(Reason::WrongNode { expected, found }));
        }
        client.call(method, body, deadline, end).await.map_err(|failure| match failure {
            Failure::NotSent(reason) => not_sent(reason),
            Failure::Lost(reason) => CallError::Lost { to: to.address, reason },
            Failure::Fault(fault) => CallError::Fault { to: to.address, fault },
        })
    }

    /// Returns the peer at `address`, and connects if necessary.
    pub async fn peer(
        &self,
        address: SocketAddr,
        channel: Channel,
        deadline: Duration,
    ) -> Result<Peer, CallError> {
        let end = Instant::now() + deadline;
        match self.pool.connection(address, channel, deadline, end).await {
            Ok(client) => Ok(client.peer().clone()),
            Err(reason) => Err(CallError::NotSent { to: address, reason }),
        }
    }

    /// Returns whether the last attempt to connect to `address` failed. The peer may have returned since.
    pub fn has_failed(&self, address: SocketAddr) -> bool {
        self.pool.has_failed(address, Channel::Control)
    }

    /// The node that forwards requests to `node`, while there is no direct connection. [`call`](Self::call) itself is always
    /// direct.
    pub(crate) fn relay_to(&self, node: NodeId) -> Option<Target> {
        self.relays.read().get(&node).copied()
    }

    /// Replaces the table behind [`relay_to`](Self::relay_to).
    pub(crate) fn set_relays(&self, relays: BTreeMap<NodeId, Target>) {
        *self.relays.write() = relays;
    }

    /// Identifies the node that is at `address` now, using a temporary connection. This bypasses the pool, so it takes
    /// no longer than connecting does.
    pub async fn look(&self, address: SocketAddr) -> Result<Peer, ConnectError> {
        Ok(self.node.open(address, Channel::Control).await?.0)
    }

    /// Returns the listen address.
    pub fn local_address(&self) -> SocketAddr {
        self.address
    }

    /// Announces `cluster` as this node's cluster in future handshakes.
    pub fn set_cluster(&self, cluster: ClusterId) {
        self.node.set_cluster(cluster);
    }

    /// Replaces the cluster keys, unless connections are secured otherwise. If the first key changes, outbound connections
    /// are replaced without failing a call. Inbound connections whose key is gone accept no more requests.
    pub(crate) fn set_cluster_keys(&self, keys: ClusterKeys) {
        if self.node.set_cluster_keys(keys) {
            self.pool.renew();
        }
    }

    /// Returns the traffic with each peer since startup, ordered by id.
    pub fn counters(&self) -> Vec<(NodeId, PeerCounters)> {
        self.node.counters.snapshot()
    }

    /// Closes the transport immediately, as if the process had been killed. Running requests are aborted.
    pub fn close(&self) {
        let Ending(phases) = &*self.ending;
        phases.advance(Phase::Closed);
        self.pool.close();
    }

    /// Shuts down gracefully. New connections and requests are rejected. Running requests have until `deadline` to
    /// finish, and may still make calls. Returns whether they all finished.
    pub async fn shutdown(&self, deadline: Duration) -> bool {
        let Ending(phases) = &*self.ending;
        phases.advance(Phase::Draining);
        let finished = timeout(deadline, phases.finished()).await.is_ok();
        phases.advance(Phase::Closed);
        self.pool.close();
        finished
    }
}
