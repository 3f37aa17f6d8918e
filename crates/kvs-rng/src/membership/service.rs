//! Runs the gossip protocol on a network.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::net::{Datagrams, Network};
use kvs_core::env::{Background, Env};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::advert::Advert;
use super::config::{Config, MembershipError};
use super::datagram::{Envelope, GossipKey};
use super::gossip::Gossip;
use super::identity::Identity;
use super::limits::{DATAGRAM_MAX, RECEIVE_BURST};
use super::view::{Counters, Members};
use super::warnings::DropWarnings;
use crate::identity::NodeId;
use crate::scheduling::SchedulingDelay;

/// How long a send may wait for buffer space before the datagram is dropped.
const SEND_TIMEOUT: Duration = Duration::from_millis(100);

/// The delay after a receive error.
const RECEIVE_PAUSE: Duration = Duration::from_millis(50);

/// The list of live members, maintained in the background until this handle is dropped.
///
/// Dropping it doesn't notify peers, so they must detect the failure. Use [`leave`](Self::leave) to tell them.
pub struct Membership {
    shared: Arc<Shared>,
    _driver: Background,
}

/// State shared by the handle and its background task.
struct Shared {
    gossip: Mutex<Gossip>,
    socket: Arc<dyn Datagrams>,
    members: watch::Sender<Arc<Members>>,
    /// Wakes the driver when a timer may have moved earlier.
    changed: Notify,
    start: Instant,
    node: NodeId,
    bound: SocketAddr,
    advertised: SocketAddr,
}

impl Membership {
    /// Starts gossiping. No peer needs to be up yet, because seeds are retried indefinitely.
    ///
    /// Must be called on a runtime, where it spawns a task. Network errors never stop that task.
    ///
    /// # Errors
    /// [`MembershipError`]: the configuration is invalid, or the address is taken.
    pub async fn start(
        config: Config,
        network: &dyn Network,
        env: &Env,
    ) -> Result<Self, MembershipError> {
        config.check()?;
        let failed = |source| MembershipError::Bind { address: config.bind, source };
        let socket = network.datagrams(config.bind).await.map_err(failed)?;
        let bound = socket.address().map_err(failed)?;
        let advertised = advertised(config.advertise, bound);
        let identity = Identity {
            node: config.node,
            incarnation: config.incarnation,
            address: advertised,
            renewals: 0,
        };
        let envelope = Envelope::new(&config.cluster, &config.keys);
        let mut gossip = Gossip::new(identity, config.timing, envelope, env.random.clone());
        gossip.add_seeds(Duration::ZERO, config.seeds);
        let shared = Arc::new(Shared {
            members: watch::Sender::new(gossip.members().clone()),
            gossip: Mutex::new(gossip),
            socket,
            changed: Notify::new(),
            start: Instant::now(),
            node: config.node,
            bound,
            advertised,
        });
        let driver = Background::run(drive(shared.clone()));
        Ok(Self { shared, _driver: driver })
    }

    /// Returns the nodes that appear to be up, including this one.
    pub fn members(&self) -> Arc<Members> {
        self.shared.members.borrow().clone()
    }

    /// Subscribes to [`members`](Self::members). Changes in quick succession may be coalesced.
    pub fn subscribe(&self) -> watch::Receiver<Arc<Members>> {
        self.shared.members.subscribe()
    }

    /// Returns whether the node appears to be up. This node always does.
    pub fn is_up(&self, node: &NodeId) -> bool {
        self.shared.members.borrow().contains_key(node)
    }

    /// Advertises `advert` to current and future members, until it is replaced. In a small cluster, all members have it
    /// within a second.
    pub fn advertise(&self, advert: Advert) {
        self.shared.command(|gossip, now| gossip.advertise(now, advert));
    }

    /// Adds seed addresses, which are tried whenever no known member has them. Pass the addresses of all nodes in the
    /// layout, so that the sides of a long partition can reconnect. Seeds beyond the first 64 are ignored.
    pub fn add_seeds(&self, seeds: Vec<SocketAddr>) {
        self.shared.command(|gossip, now| gossip.add_seeds(now, seeds));
    }

    /// Replaces the keys. The first encrypts, and any of them decrypts.
    pub(crate) fn set_keys(&self, keys: &[GossipKey]) {
        self.shared.gossip.lock().envelope.set_keys(keys);
    }

    /// Returns a node that has expected another node at this address since the last call.
    pub(crate) fn take_stray_sender(&self) -> Option<SocketAddr> {
        self.shared.gossip.lock().stray_sender.take()
    }

    /// Gives suspects more time while this node's own tasks run late.
    pub(crate) fn allow_for(&self, delay: SchedulingDelay) {
        self.shared.gossip.lock().delay = delay;
    }

    /// Announces that this node is leaving, so that peers mark it down immediately, and stops gossiping.
    /// [`members`](Self::members) no longer changes. The node can be restarted on the same disk later.
    pub async fn leave(&self) {
        self.shared.command(Gossip::leave);
        self.shared.flush().await;
    }

    /// Returns the advertised address, which peers use for both gossip and requests.
    pub fn address(&self) -> SocketAddr {
        self.shared.advertised
    }

    /// Returns the address that the socket is bound to.
    pub fn bound_address(&self) -> SocketAddr {
        self.shared.bound
    }

    /// Returns the counters since startup.
    pub fn counters(&self) -> Counters {
        self.shared.gossip.lock().counters()
    }
}

/// Drops IPv6 flow labels and scopes. They aren't encoded, and an identity must round-trip unchanged.
fn advertised(wanted: Option<SocketAddr>, bound: SocketAddr) -> SocketAddr {
    let address = wanted.unwrap_or(bound);
    let port = if address.port() == 0 { bound.port() } else { address.port() };
    SocketAddr::new(address.ip(), port)
}

impl Shared {
    /// Runs a command from outside the driver, and wakes the driver.
    fn command(&self, command: impl FnOnce(&mut Gossip, Duration)) {
        self.act(command);
        self.changed.notify_one();
    }

    /// Runs `action` at the current time, and publishes the resulting members.
    fn act<R>(&self, action: impl FnOnce(&mut Gossip, Duration) -> R) -> R {
        let mut gossip = self.gossip.lock();
        let result = action(&mut gossip, self.start.elapsed());
        // Still under the lock, so that an older view never replaces a newer one.
        self.publish(gossip.members());
        result
    }

    fn publish(&self, now: &Arc<Members>) {
        self.members.send_if_modified(|published| {
            let modified = !Arc::ptr_eq(published, now);
            if modified {
                self.log_changes(published, now);
                *published = now.clone();
            }
            modified
        });
    }

    fn log_changes(&self, before: &Members, now: &Members) {
        let nodes: BTreeSet<_> = before.keys().chain(now.keys()).collect();
        for node in nodes {
            match (before.get(node), now.get(node)) {
                (Some(seen), None) => {
                    tracing::info!(us = %self.node, %node, address = %seen.address, "gossip reports a peer as down");
                }
                (None, Some(seen)) => {
                    tracing::info!(us = %self.node, %node, address = %seen.address, "gossip reports a peer as up");
                }
                (Some(before), Some(now)) if before.incarnation != now.incarnation => {
                    tracing::info!(us = %self.node, %node, address = %now.address, "was restarted");
                }
                _ => {}
            }
        }
    }

    /// Sends the queued datagrams. Those that fail are dropped and counted, which the protocol tolerates.
    async fn flush(&self) {
        loop {
            let next = self.gossip.lock().outgoing();
            let Some((to, datagram)) = next else { return };
            match timeout(SEND_TIMEOUT, self.socket.send(&datagram, to)).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => self.gossip.lock().unsent(),
                // The send buffer is full, so leave the rest for later.
                Err(_) => return self.gossip.lock().unsent(),
            }
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.gossip.lock().deadline().and_then(|at| self.start.checked_add(at))
    }
}

/// Feeds datagrams and time to the state machine, forever.
async fn drive(shared: Arc<Shared>) {
    // One extra byte, to detect oversized datagrams.
    let mut buffer = [0; DATAGRAM_MAX + 1];
    let mut warnings = DropWarnings::default();
    let mut burst = 0;
    loop {
        if burst == RECEIVE_BURST {
            burst = 0;
            shared.act(Gossip::elapse);
        }
        shared.flush().await;
        let deadline = shared.deadline();
        let due = async {
            match deadline {
                Some(at) => sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            // Receive first, so that acks buffered during a process pause don't count as missing.
            received = shared.socket.receive(&mut buffer) => {
                burst += 1;
                match received {
                    Ok((length, from)) => {
                        let datagram = buffer.get(..length).unwrap_or_default();
                        let received = shared.act(|gossip, now| gossip.receive(now, datagram, from));
                        if let Err(dropped) = received {
                            warnings.about(shared.start.elapsed(), from, &dropped);
                        }
                    }
                    Err(error) => {
                        tracing::debug!(%error, address = %shared.bound, "can't receive datagrams");
                        sleep(RECEIVE_PAUSE).await;
                    }
                }
            }
            () = shared.changed.notified() => {}
            () = due => shared.act(Gossip::elapse),
        }
    }
}
