//! Node configuration.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::Env;
use kvs_core::env::net::{Network, Sockets};
use kvs_core::memory::Pool;

use super::cluster_keys;
use super::gc::CollectionPace;
use crate::consensus::{self, ConsensusConfig};
use crate::coordinator::TRANSFER_RATE;
use crate::hash::Hashing;
use crate::layout::{Quorum, VIRTUAL_NODES_DEFAULT, WEIGHT_DEFAULT};
use crate::log::RETAINED_BYTES_MAX;
use crate::log::core::Limits;
use crate::membership::{GossipKey, Timing};
use crate::transport::Security;
use crate::transport::secure::noise::KeyError;
use crate::version::{LastWriteWins, Resolver};

/// The valid range of [`NodeConfig::read_lease`], other than zero.
pub const READ_LEASE: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(60);

/// The configuration of a [`Node`](super::Node).
///
/// Settings marked *bootstrap* are cluster-wide. The first node fixes them, and joining nodes adopt them. If a joining
/// node sets one, the value must match the cluster's.
#[derive(Clone)]
#[non_exhaustive]
pub struct NodeConfig {
    /// Ignored: the node asks its store [whether it is durable](kvs_core::Store::is_durable). A durable store loses no
    /// acknowledged write in a power failure. Afterwards the node only fetches the versions that it assigned last from
    /// its peers, and then resumes coordinating writes.
    pub durable: bool,
    /// The network. Default: the operating system's sockets.
    pub network: Arc<dyn Network>,
    /// The clock and random number generator. Default: the operating system's.
    pub env: Env,
    /// The node's display name.
    pub name: String,
    /// The version that [`Node::releases`](super::Node::releases) reports for this node. It is only displayed. Default:
    /// that of this crate.
    pub version: String,
    /// The cluster's name. Nodes with a different one are rejected. Default `kvs`.
    pub cluster_name: String,
    /// The address for traffic between nodes: TCP, and UDP on the same port.
    pub listen: SocketAddr,
    /// The address at which other nodes reach this one, if it differs from `listen`.
    pub advertise: Option<SocketAddr>,
    /// Seed members, as `host:port`; one reachable seed is enough. If empty, the node bootstraps a new cluster. An
    /// existing member uses the seeds only to find peers that have changed their addresses.
    pub join: Vec<String>,
    /// Whether the first seed in `join` bootstraps a cluster once all other seeds have answered that they belong to
    /// none. All nodes can then have the same configuration. Default false.
    pub bootstrap: bool,
    /// Whether a node without seeds needs [`bootstrap`](Self::bootstrap) to start a new cluster. Then a member that has
    /// lost its disk can't start an empty one by mistake. Default false.
    pub requires_bootstrap: bool,
    /// Whether a node without seeds keeps the cluster that it bootstrapped, even if another one lists it as a member; see
    /// [`NodeError::FormerCluster`](super::NodeError::FormerCluster). Default false.
    pub keep_new_cluster: bool,
    /// Whether a new node replaces the member with its name instead of the member at its address, for networks in
    /// which addresses change. Two running nodes must never share a name. Default false.
    pub replace_by_name: bool,
    /// A fixed replication factor, with the write and read quorums. *Bootstrap*. By default the quorum
    /// [follows the members](Quorum::for_members). A member that restarts with the current quorum fixes it.
    pub quorum: Option<Quorum>,
    /// Whether to accept a quorum in which a read may miss a write. Default false.
    pub allow_weak_quorum: bool,
    /// The mapping from partitions to buckets. *Bootstrap*, default 32 bits and 1,024 buckets.
    pub hashing: Option<Hashing>,
    /// The number of virtual nodes per member. *Bootstrap*, default 128.
    pub virtual_nodes: Option<u32>,
    /// The node's zone. Replicas are spread across zones. Default none.
    pub zone: String,
    /// The node's share of the data, relative to the other nodes' weights. Default 100.
    pub weight: u32,
    /// Resolves concurrent versions of a record on read. It must be the same on all nodes. Default [`LastWriteWins`].
    pub resolver: Arc<dyn Resolver>,
    /// How long an operation may wait for replicas. Default 3 s.
    pub gather_timeout: Duration,
    /// The idle timeout of a connection to another node. Use about the same value on all nodes. Default 2 s.
    pub keep_alive: Duration,
    /// The duration of the read leases that this node grants to bucket owners. While a lease is valid, the node rejects
    /// take-overs. An owner with leases from a majority serves reads locally, but a failover has to wait for the leases
    /// to expire.
    ///
    /// Zero neither grants nor requests leases; otherwise 100 ms to a minute. Different values on different nodes are
    /// safe. Default zero.
    pub read_lease: Duration,
    /// The rate limit in bytes per second for records that this node pulls during a rebalance or anti-entropy, and for
    /// entities that it sends to new replicas. 0 means unlimited. Default 64 MiB.
    pub transfer_rate: u64,
    /// The budget in bytes for the log entries that this node keeps on disk for lagging replicas. It never uses more
    /// than half of the free disk space. Default 8 GiB.
    pub log_retention: u64,
    /// The longest pause between two scrubs, which verify the checksums of all data on this node's disk. A small store is
    /// scrubbed more often. Zero turns scheduled scrubs off. Default a day.
    pub scrub_interval: Duration,
    /// When to garbage-collect deleted and expired records. The layout leader's setting applies.
    pub collections: CollectionPace,
    /// The size limits of each entity log, for tests and simulations. Its `lease` is ignored. Default
    /// [`Limits::DEFAULT`], within the [memory budget](kvs_core::memory).
    pub log_limits: Limits,
    /// Whether the node may listen on a non-loopback address without authentication. Anyone who can connect can then
    /// read and write all data, so use it only on a trusted network. Default false.
    pub allow_unprotected: bool,
    /// Authentication and encryption of connections; see [`protect`](Self::protect). Default none, which is allowed
    /// only on loopback.
    pub security: Security,
    /// The keys that protect gossip. The first one is used for sending; see [`protect`](Self::protect).
    pub gossip_keys: Vec<GossipKey>,
    /// Identifies the machine's current boot, if known. After a reboot, unsynced writes are assumed lost.
    pub boot_id: Option<String>,
    /// The timing of the failure detector.
    pub timing: Timing,
    /// The timing of the layout's Raft group.
    pub consensus: ConsensusConfig,
    /// How long the store may reject writes, for any reason but a full disk, before the node's Raft instance stops and
    /// the node needs a restart. An engine takes a few seconds to recover from a full disk. Default a minute.
    pub disk_patience: Duration,
    /// How long a backup may go without a heartbeat before the ring unblocks writes and drops its snapshot, for tests
    /// and simulations. For writes, the layout leader's setting applies, and grows while it is short of CPU. Default 30 s.
    pub saver_silence: Duration,
}

impl NodeConfig {
    /// Returns the defaults: a node without a cluster key that bootstraps a new cluster.
    pub fn new(name: impl Into<String>, listen: SocketAddr) -> Self {
        Self {
            durable: false,
            network: Arc::new(Sockets),
            env: Env::system(),
            name: name.into(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_name: "kvs".to_owned(),
            listen,
            advertise: None,
            join: Vec::new(),
            bootstrap: false,
            requires_bootstrap: false,
            keep_new_cluster: false,
            replace_by_name: false,
            quorum: None,
            allow_weak_quorum: false,
            hashing: None,
            virtual_nodes: None,
            zone: String::new(),
            weight: WEIGHT_DEFAULT,
            resolver: Arc::new(LastWriteWins),
            gather_timeout: Duration::from_secs(3),
            keep_alive: Duration::from_secs(2),
            read_lease: Duration::ZERO,
            transfer_rate: TRANSFER_RATE,
            log_retention: RETAINED_BYTES_MAX,
            scrub_interval: super::SCRUB_INTERVAL,
            collections: CollectionPace::default(),
            // All logs together hold twice as much as one.
            log_limits: Limits { held_bytes: Pool::EntityLogs.bytes() / 2, ..Limits::DEFAULT },
            allow_unprotected: false,
            security: Security::Plain,
            gossip_keys: Vec::new(),
            boot_id: crate::replica::boot_id(),
            timing: Timing::default(),
            consensus: ConsensusConfig::default(),
            disk_patience: consensus::PATIENCE,
            saver_silence: super::read_only::SILENCE_MAX,
        }
    }

    /// Protects connections and gossip with a key that all nodes share.
    ///
    /// # Errors
    /// The key is too short.
    pub fn protect(&mut self, key: &[u8]) -> Result<(), KeyError> {
        self.protect_with(key, None)
    }

    /// Like [`protect`](Self::protect), but also accepts the key `alternate` from other nodes. A node needs that if it
    /// starts during a [rotation](super::Node::set_cluster_keys).
    ///
    /// # Errors
    /// A key is too short.
    pub fn protect_with(&mut self, key: &[u8], alternate: Option<&[u8]>) -> Result<(), KeyError> {
        let (connections, gossip) = cluster_keys::derive(key, alternate)?;
        (self.security, self.gossip_keys) = (Security::Noise(connections), gossip);
        Ok(())
    }

    pub(super) fn virtual_nodes(&self) -> u32 {
        self.virtual_nodes.unwrap_or(VIRTUAL_NODES_DEFAULT)
    }
}
