//! Transport configuration.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;

pub use kvs_core::internal::PROTOCOL;

use super::admission::Door;
use super::handshake::CLUSTER_NAME_MAX;
use super::secure::Security;
use crate::identity::{ClusterId, Incarnation, NodeId};
use crate::scheduling::SchedulingDelay;

/// The configuration of a [`Transport`](super::Transport).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// The listen address. Port 0 picks a free port.
    pub listen: SocketAddr,
    /// The address that peers connect to, if it differs from `listen`.
    pub advertise: Option<SocketAddr>,
    /// This node's id.
    pub node: NodeId,
    /// This node's incarnation, which counts its starts.
    pub incarnation: Incarnation,
    /// The cluster's name, at most 128 bytes; the same on all nodes.
    pub cluster_name: String,
    /// The cluster, once this node is a member of one.
    pub cluster: Option<ClusterId>,
    /// The protocol versions this node speaks; the highest that both sides speak is used.
    pub protocols: RangeInclusive<u16>,
    /// This node's feature bits. [`Peer`](super::Peer) has those that both sides support.
    pub features: u64,
    /// How connections are secured. Must be the same on all nodes.
    pub security: Security,
    /// The maximum number of inbound connections. Each peer needs at least two. Default 2048.
    pub connections_max: usize,
    /// The maximum number of concurrent requests per connection. Default 256.
    pub requests_in_flight_max: usize,
    /// The connect timeout. Default 1 s.
    pub connect_timeout: Duration,
    /// The handshake timeout. Default 5 s.
    pub handshake_timeout: Duration,
    /// How long a peer may be silent before its connection is closed. Pings are sent at a quarter of this interval, so
    /// it must be about the same on all nodes. A node on a busy machine waits longer. A connection without calls is
    /// closed after about five of these intervals, or one for bulk transfers. At least 4 ms. Default 2 s.
    pub keep_alive: Duration,
    /// The delay after the first failed connection attempt. It doubles with each failure, and jitter removes up to half
    /// of it. Default 100 ms.
    pub back_off_min: Duration,
    /// The maximum delay between connection attempts. Default 2 s.
    pub back_off_max: Duration,
    /// An optional admission hook. By default, every compatible peer is accepted.
    pub door: Option<Arc<dyn Door>>,
    /// Stretches the time after which a peer counts as silent or unreachable.
    pub(crate) delay: SchedulingDelay,
}

impl Config {
    /// Creates the default configuration for a node.
    pub fn new(
        node: NodeId,
        incarnation: Incarnation,
        cluster_name: impl Into<String>,
        listen: SocketAddr,
    ) -> Self {
        Self {
            listen,
            advertise: None,
            node,
            incarnation,
            cluster_name: cluster_name.into(),
            cluster: None,
            protocols: 1..=PROTOCOL,
            features: 0,
            security: Security::Plain,
            connections_max: 2048,
            requests_in_flight_max: 256,
            connect_timeout: Duration::from_secs(1),
            handshake_timeout: Duration::from_secs(5),
            keep_alive: Duration::from_secs(2),
            back_off_min: Duration::from_millis(100),
            back_off_max: Duration::from_secs(2),
            door: None,
            delay: SchedulingDelay::default(),
        }
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let error = |what| Err(ConfigError(what));
        if self.cluster_name.len() > CLUSTER_NAME_MAX {
            return error("the cluster name is longer than 128 bytes");
        }
        if self.protocols.is_empty() {
            return error("the range of protocol versions is empty");
        }
        if self.connections_max == 0 || self.requests_in_flight_max == 0 {
            return error("the limits of connections and requests in flight must be at least 1");
        }
        if self.requests_in_flight_max > u16::MAX.into() {
            return error("the limit of requests in flight must be at most 65535");
        }
        if self.keep_alive < Duration::from_millis(4) {
            return error("the keep-alive time must be at least 4 ms");
        }
        Ok(())
    }
}

/// The configuration is invalid. Not retryable.
#[derive(Clone, Copy, Debug, Error)]
#[error("transport: {0}")]
pub struct ConfigError(pub(super) &'static str);
