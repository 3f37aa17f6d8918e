//! Gossip configuration.

use std::io;
use std::net::SocketAddr;
use std::num::{NonZeroU8, NonZeroUsize};
use std::time::Duration;

use thiserror::Error;

use super::datagram::GossipKey;
use super::limits::{CLUSTER_NAME_MAX, KEYS_MAX, SEEDS_MAX};
use super::message::PACKET_MAX;
use crate::identity::{Incarnation, NodeId};

/// This node's identity, addresses and cluster.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node.
    pub node: NodeId,
    /// Its incarnation, which is persisted and increases with every start.
    pub incarnation: Incarnation,
    /// The cluster name, at most 255 bytes. Datagrams from other clusters are dropped.
    pub cluster: String,
    /// Up to 8 keys. The first encrypts, and any of them decrypts. Without keys, datagrams are plaintext and can be
    /// forged.
    pub keys: Vec<GossipKey>,
    /// The address to bind to. Port 0 picks a free port.
    pub bind: SocketAddr,
    /// The address that peers send to, if it differs from `bind`. Port 0 means the bound port. Required if `bind` is
    /// unspecified, such as 0.0.0.0. IPv6 scopes are dropped.
    pub advertise: Option<SocketAddr>,
    /// Up to 64 addresses of possible members. They may include this node's own.
    pub seeds: Vec<SocketAddr>,
    /// The protocol's intervals and timeouts.
    pub timing: Timing,
}

impl Config {
    /// Creates a configuration without keys or seeds.
    pub fn new(node: NodeId, incarnation: Incarnation, cluster: &str, bind: SocketAddr) -> Self {
        Self {
            node,
            incarnation,
            cluster: cluster.to_owned(),
            keys: Vec::new(),
            bind,
            advertise: None,
            seeds: Vec::new(),
            timing: Timing::default(),
        }
    }

    pub(super) fn check(&self) -> Result<(), MembershipError> {
        let refuse = |problem: String| Err(MembershipError::Config { problem });
        if self.cluster.len() > CLUSTER_NAME_MAX {
            let length = self.cluster.len();
            return refuse(format!(
                "the cluster name has {length} bytes, the limit is {CLUSTER_NAME_MAX}"
            ));
        }
        if self.keys.len() > KEYS_MAX {
            return refuse(format!("{} keys were given, the limit is {KEYS_MAX}", self.keys.len()));
        }
        if self.seeds.len() > SEEDS_MAX {
            return refuse(format!(
                "{} seeds were given, the limit is {SEEDS_MAX}",
                self.seeds.len()
            ));
        }
        let advertised = self.advertise.unwrap_or(self.bind);
        if advertised.ip().is_unspecified() {
            return refuse(format!(
                "peers can't send to {}: advertise a specific address",
                advertised.ip()
            ));
        }
        self.timing.check()
    }
}

/// The failure detector's timing.
///
/// The defaults suit 3 to 100 nodes in one data centre. A killed node is detected within about three seconds in a small
/// cluster, and five in one of 100 nodes. Each node sends and receives a few datagrams per second, regardless of the
/// cluster size. All durations must be above zero and at most an hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Timing {
    /// How often a member is probed. Default 500 ms.
    pub probe_period: Duration,
    /// The timeout before indirect probes are sent. It must be at most half the probe period, and should exceed the
    /// slowest normal round trip. Default 200 ms.
    pub probe_timeout: Duration,
    /// How long a suspected node has to refute the suspicion, in clusters of up to ten nodes. It grows with the
    /// logarithm of the cluster size. It should exceed any process pause that must be tolerated. A node on a busy machine
    /// waits longer. Default 1.5 s.
    pub suspicion: Duration,
    /// How often pending updates are gossiped to three members. Default 200 ms.
    pub gossip_period: Duration,
    /// How often a member is asked for its full member list. Default 10 s.
    pub announce_period: Duration,
    /// How often two down members are retried. Default 3 s.
    pub retry_period: Duration,
    /// How often the seeds are tried while no member is up. Otherwise, missing seeds are tried at ten times this
    /// interval. Default 1 s.
    pub seed_period: Duration,
    /// How often a node repeats its advert, in case it was lost. Default 10 s.
    pub advert_period: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            probe_period: Duration::from_millis(500),
            probe_timeout: Duration::from_millis(200),
            suspicion: Duration::from_millis(1500),
            gossip_period: Duration::from_millis(200),
            announce_period: Duration::from_secs(10),
            retry_period: Duration::from_secs(3),
            seed_period: Duration::from_secs(1),
            advert_period: Duration::from_secs(10),
        }
    }
}

/// How long a down member is remembered. During that time it is retried periodically, and can return only under a new
/// identity.
const REMEMBERED: Duration = Duration::from_hours(24);

/// The number of members used for an indirect probe or a gossip round.
const FAN_OUT: NonZeroUsize = NonZeroUsize::MIN.saturating_add(2);

/// The number of down members retried at a time.
const RETRIED: NonZeroUsize = NonZeroUsize::MIN.saturating_add(1);

/// How often each node retransmits an update. The usual choice is 4 log n, here for a few hundred nodes plus a margin.
const TRANSMISSIONS: NonZeroU8 = NonZeroU8::MIN.saturating_add(9);

impl Timing {
    fn check(&self) -> Result<(), MembershipError> {
        let durations = [
            ("probe_period", self.probe_period),
            ("probe_timeout", self.probe_timeout),
            ("suspicion", self.suspicion),
            ("gossip_period", self.gossip_period),
            ("announce_period", self.announce_period),
            ("retry_period", self.retry_period),
            ("seed_period", self.seed_period),
            ("advert_period", self.advert_period),
        ];
        for (name, duration) in durations {
            if duration.is_zero() || duration > Duration::from_hours(1) {
                let problem =
                    format!("{name} must be above zero and at most an hour, not {duration:?}");
                return Err(MembershipError::Config { problem });
            }
        }
        if self.probe_timeout * 2 > self.probe_period {
            let problem = format!(
                "probe_timeout ({:?}) must be at most half of probe_period ({:?})",
                self.probe_timeout, self.probe_period
            );
            return Err(MembershipError::Config { problem });
        }
        Ok(())
    }

    /// Returns foca's configuration for a node that sees `members` others.
    pub(super) fn detector(&self, members: usize) -> foca::Config {
        let periodic =
            |frequency, num_members| Some(foca::PeriodicParams { frequency, num_members });
        // Exact, because there are at most about a thousand members.
        #[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
        let scale = ((members + 1) as f64).log10().max(1.0);
        foca::Config {
            probe_period: self.probe_period,
            probe_rtt: self.probe_timeout,
            num_indirect_probes: FAN_OUT,
            max_transmissions: TRANSMISSIONS,
            suspect_to_down_after: self.suspicion.mul_f64(scale),
            remove_down_after: Some(REMEMBERED),
            max_packet_size: NonZeroUsize::MIN.saturating_add(PACKET_MAX - 1),
            notify_down_members: true,
            periodic_announce: periodic(self.announce_period, NonZeroUsize::MIN),
            periodic_announce_to_down_members: periodic(self.retry_period, RETRIED),
            periodic_gossip: periodic(self.gossip_period, FAN_OUT),
        }
    }
}

/// Gossip could not start. Nothing changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum MembershipError {
    /// The configuration is invalid. Not retryable.
    #[error("gossip can't start: {problem}")]
    Config {
        /// The problem.
        problem: String,
    },
    /// The address isn't local or is in use, or the system is out of sockets. Retryable.
    #[error("gossip can't bind to {address}: {source}")]
    Bind {
        /// The bind address.
        address: SocketAddr,
        /// The I/O error.
        #[source]
        source: io::Error,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> Config {
        let bind = SocketAddr::from(([127, 0, 0, 1], 0));
        Config::new(NodeId::from_bytes([1; 16]), Incarnation(1), "cluster", bind)
    }

    fn problem(change: impl FnOnce(&mut Config)) -> String {
        let mut config = config();
        change(&mut config);
        config.check().unwrap_err().to_string()
    }

    #[test]
    fn configurations_are_checked() {
        config().check().unwrap();
        let key = GossipKey::derive(b"key");
        assert!(problem(|c| c.cluster = "x".repeat(256)).contains("256 bytes"));
        assert!(problem(|c| c.keys = vec![key; 9]).contains("9 keys"));
        assert!(problem(|c| c.seeds = vec![c.bind; 65]).contains("65 seeds"));
        assert!(problem(|c| c.bind = ([0, 0, 0, 0], 1).into()).contains("0.0.0.0"));
        assert!(problem(|c| c.timing.suspicion = Duration::ZERO).contains("suspicion"));
        assert!(problem(|c| c.timing.probe_timeout = c.timing.probe_period).contains("half"));
    }

    #[test]
    fn keys_are_not_printed() {
        let key = GossipKey::derive(b"key");
        assert_eq!(format!("{key:?}"), "GossipKey(..)");
    }

    #[test]
    fn suspects_have_more_time_in_larger_clusters() {
        let timing = Timing::default();
        assert_eq!(timing.detector(2).suspect_to_down_after, timing.suspicion);
        assert_eq!(timing.detector(99).suspect_to_down_after, timing.suspicion * 2);
    }
}
