//! Opening outbound connections and accepting inbound ones.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::env::net::{BoxByteStream, Listener, Network};
use kvs_core::env::{WaitingRoom, spawn};
use parking_lot::RwLock;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use super::client::Client;
use super::config::Config;
use super::connection::{Established, FrameReader};
use super::counters::Counters;
use super::error::ConnectError;
use super::handshake::{self, Channel, HandshakeError, Hello, Peer};
use super::phase::Phase;
use super::pool::Dial;
use super::secure::Security;
use super::secure::noise::{ClusterKeys, NoiseKey};
use super::server::{HANDSHAKES_MAX, Server};
use crate::identity::ClusterId;

/// The delay after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How long running requests may take to finish after the key of their connection is removed.
const REVOKED_DRAIN_MAX: Duration = Duration::from_secs(10);

/// The state shared by all connections of a node.
pub(super) struct Node {
    config: Config,
    network: Arc<dyn Network>,
    /// This node's hello. The channel is set per connection.
    hello: RwLock<Hello>,
    /// The security of new connections, initially that of `config`.
    security: RwLock<Security>,
    /// Notified when the hello or the security changes.
    changed: Notify,
    pub(super) counters: Counters,
}

impl Node {
    /// Creates a node that advertises `address`.
    pub(super) fn new(config: Config, network: Arc<dyn Network>, address: SocketAddr) -> Self {
        let hello = Hello {
            protocol_min: *config.protocols.start(),
            protocol_max: *config.protocols.end(),
            features: config.features,
            cluster_name: config.cluster_name.clone(),
            cluster: config.cluster,
            node: config.node,
            incarnation: config.incarnation,
            address,
            channel: Channel::Control,
        };
        let (hello, changed, counters) = (RwLock::new(hello), Notify::new(), Counters::default());
        let security = RwLock::new(config.security.clone());
        Self { config, network, hello, security, changed, counters }
    }

    fn security(&self) -> Security {
        self.security.read().clone()
    }

    /// Replaces the cluster keys, if connections use them. Returns whether that changes the key of outbound connections.
    pub(super) fn set_cluster_keys(&self, keys: ClusterKeys) -> bool {
        let mut security = self.security.write();
        let Security::Noise(current) = &mut *security else { return false };
        let has_changed = !current.connects_like(&keys);
        *current = keys;
        drop(security);
        self.changed.notify_waiters();
        has_changed
    }

    /// Waits until `key` is no longer accepted, or forever for a connection without a key.
    async fn revoked(&self, key: Option<NoiseKey>) {
        let Some(key) = key else { return pending().await };
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            if matches!(self.security(), Security::Noise(keys) if !keys.accepts(&key)) {
                return;
            }
            changed.await;
        }
    }

    pub(super) fn set_cluster(&self, cluster: ClusterId) {
        self.change(|hello| hello.cluster = Some(cluster));
    }

    fn change(&self, change: impl FnOnce(&mut Hello)) {
        change(&mut self.hello.write());
        self.changed.notify_waiters();
    }

    /// Waits until a connected peer becomes incompatible, and returns the reason. That happens if this node joins a
    /// different cluster.
    async fn incompatible(&self, theirs: Option<ClusterId>) -> &'static str {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            let ours = self.hello(Channel::Control);
            if ours.cluster.zip(theirs).is_some_and(|(ours, theirs)| ours != theirs) {
                return "this node belongs to another cluster";
            }
            changed.await;
        }
    }

    fn hello(&self, channel: Channel) -> Hello {
        let hello = self.hello.read();
        Hello { channel, ..hello.clone() }
    }

    async fn handshake<T>(
        &self,
        shaking: impl Future<Output = Result<T, HandshakeError>>,
    ) -> Result<T, HandshakeError> {
        let limit = self.config.handshake_timeout;
        let shaken = timeout(limit, shaking).await;
        let shaken = shaken.unwrap_or(Err(HandshakeError::Timeout(limit)));
        if let (Err(HandshakeError::RefusedByPeer(refusal)), Some(door)) =
            (&shaken, &self.config.door)
        {
            door.turned_away(refusal).await;
        }
        shaken
    }

    async fn connecting(
        &self,
        stream: BoxByteStream,
        channel: Channel,
    ) -> Result<(Peer, Established), HandshakeError> {
        let stream = self.security().connecting(stream).await?;
        let (reader, mut writer) = tokio::io::split(stream);
        let mut reader = FrameReader::new(reader);
        let us = self.hello(channel);
        let peer =
            handshake::connecting(&mut reader, &mut writer, &us, self.config.door.as_deref())
                .await?;
        Ok((peer, Established { reader, writer }))
    }

    async fn listening(
        &self,
        stream: BoxByteStream,
    ) -> Result<(Peer, Established, Option<NoiseKey>), HandshakeError> {
        let (stream, key) = match self.security() {
            Security::Noise(keys) => {
                keys.accept(stream).await.map(|(stream, key)| (stream, Some(key)))?
            }
            other => (other.listening(stream).await?, None),
        };
        let (reader, mut writer) = tokio::io::split(stream);
        let mut reader = FrameReader::new(reader);
        let us = self.hello(Channel::Control);
        let peer =
            handshake::listening(&mut reader, &mut writer, us, self.config.door.as_deref()).await?;
        Ok((peer, Established { reader, writer }, key))
    }

    pub(super) async fn open(
        &self,
        address: SocketAddr,
        channel: Channel,
    ) -> Result<(Peer, Established), ConnectError> {
        let limit = self.config.connect_timeout;
        let connecting = timeout(limit, self.network.connect(address)).await;
        let stream = connecting.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        let stream = stream.map_err(|error| match error.kind() {
            io::ErrorKind::TimedOut => ConnectError::Timeout(limit),
            _ => error.into(),
        })?;
        Ok(self.handshake(self.connecting(stream, channel)).await?)
    }
}

#[async_trait]
impl Dial for Node {
    async fn dial(&self, address: SocketAddr, channel: Channel) -> Result<Client, ConnectError> {
        let (peer, mut connection) = match self.open(address, channel).await {
            Ok(opened) => opened,
            Err(error) => {
                tracing::warn!(%address, ?channel, %error, "can't connect to the peer");
                return Err(error);
            }
        };
        tracing::info!(%address, peer = %peer.node, ?channel, protocol = peer.protocol, "connected");
        let traffic = self.counters.of(peer.node);
        connection.reader.established(traffic.clone(), self.config.delay.clone());
        Ok(Client::start(peer, connection, self.config.keep_alive, traffic))
    }
}

/// Returns the node at `address` after one handshake, without starting a transport.
pub(crate) async fn identify(
    config: Config,
    network: Arc<dyn Network>,
    address: SocketAddr,
) -> Result<Peer, ConnectError> {
    let own = config.listen;
    Ok(Node::new(config, network, own).open(address, Channel::Control).await?.0)
}

/// Sends one request to `address`, without starting a transport. Returns `None` if that fails.
pub(crate) async fn call_once(
    config: Config,
    network: Arc<dyn Network>,
    address: SocketAddr,
    (method, body): (u16, Vec<u8>),
    limit: Duration,
) -> Option<Vec<u8>> {
    let own = config.advertise.unwrap_or(config.listen);
    let node = Node::new(config, network, own);
    let client = timeout(limit, node.dial(address, Channel::Control)).await.ok()?.ok()?;
    client.call(method, body, limit, Instant::now() + limit).await.ok()
}

/// Accepts connections until the transport drains. New connections beyond the limit are closed immediately, so
/// established ones are unaffected. If too many handshakes are pending, the oldest is closed.
pub(super) async fn accept(node: Arc<Node>, mut listener: Box<dyn Listener>, server: Arc<Server>) {
    let connections = Arc::new(Semaphore::new(node.config.connections_max));
    let mut handshakes = WaitingRoom::new(HANDSHAKES_MAX);
    let _task = server.phases.task();
    loop {
        let accepted = tokio::select! {
            biased;
            () = server.phases.reached(Phase::Draining) => return,
            accepted = listener.accept() => accepted,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Ok(connection) = connections.clone().try_acquire_owned() else {
            tracing::warn!(%from, "an inbound connection was closed: too many connections");
            continue;
        };
        let mut slot = handshakes.enter();
        let (node, server) = (node.clone(), server.clone());
        spawn(async move {
            let _task = server.phases.task();
            let shaken = tokio::select! {
                biased;
                () = server.phases.reached(Phase::Draining) => return,
                shaken = node.handshake(node.listening(stream)) => shaken,
                () = &mut slot => {
                    tracing::warn!(%from, "an inbound connection was closed: too many pending handshakes");
                    return;
                }
            };
            drop(slot);
            let (peer, mut established, key) = match shaken {
                Ok(shaken) => shaken,
                Err(error) => {
                    tracing::warn!(%from, %error, "an inbound connection was closed: handshake failed");
                    return;
                }
            };
            let traffic = node.counters.of(peer.node);
            established.reader.established(traffic.clone(), node.config.delay.clone());
            let id = peer.node;
            let Peer { protocol, cluster, incarnation, .. } = peer;
            if traffic.connected(incarnation) {
                tracing::info!(%from, peer = %id, protocol, "a peer connected");
            }
            let revoked = async {
                node.revoked(key).await;
                sleep(REVOKED_DRAIN_MAX).await;
            };
            let served = tokio::select! {
                biased;
                // The peer learns the reason when it reconnects.
                why = node.incompatible(cluster) => Err(why.to_owned()),
                () = revoked => Err("its cluster key was removed".to_owned()),
                served = server.serve(peer, established, traffic.clone(), node.revoked(key)) => served,
            };
            if let Err(error) = served {
                traffic.failed();
                tracing::warn!(%from, peer = %id, %error, "an inbound connection failed");
            }
            drop(connection);
        });
    }
}
