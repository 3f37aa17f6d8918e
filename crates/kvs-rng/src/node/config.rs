//! What a node is told at its start.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::Env;
use kvs_core::env::net::{Network, Sockets};

use super::gc::CollectionPace;
use crate::consensus::{self, ConsensusConfig};
use crate::coordinator::TRANSFER_RATE;
use crate::hash::Hashing;
use crate::layout::{Level, Quorum, VIRTUAL_NODES_DEFAULT, WEIGHT_DEFAULT};
use crate::log::core::Limits;
use crate::membership::{GossipKey, Timing};
use crate::transport::Security;
use crate::transport::secure::noise::{ClusterKeys, KeyError};
use crate::version::{LastWriteWins, Resolver};

/// How long leases may be that a node grants, if it grants any.
pub const READ_LEASE: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(60);

/// How a [`Node`](super::Node) is to be.
///
/// What is marked *when founding* belongs to the cluster: the founder's values hold for its life, and
/// a node that joins takes them over. Given there all the same, they must be the cluster's.
#[derive(Clone)]
#[non_exhaustive]
pub struct NodeConfig {
    /// Has no effect: the node asks its store [whether it is durable](kvs_core::Store::is_durable). Then a loss of power
    /// takes nothing that the node acknowledged; after one it only reads from its peers what it had minted last, and
    /// mints again then.
    pub durable: bool,
    /// The network. Default the operating system's.
    pub network: Arc<dyn Network>,
    /// Time and randomness. Default the operating system's.
    pub env: Env,
    /// The node's name, for people.
    pub name: String,
    /// The cluster's name; nodes of other names are refused. Default `kvs`.
    pub cluster_name: String,
    /// Where to listen for other nodes: TCP, and UDP on the same port.
    pub listen: SocketAddr,
    /// Where others reach this node, if not at `listen`.
    pub advertise: Option<SocketAddr>,
    /// Members of the cluster to join, as `host:port`: any of them that can be reached. None: found a
    /// cluster. A node that is part of one already looks there for the others if they have all moved.
    pub join: Vec<String>,
    /// Replicas, and how many of them a write and a read need; *when founding*, default 1,1,1.
    pub quorum: Option<Quorum>,
    /// Whether a quorum is taken in which a read may miss a write. Default false.
    pub allow_weak_quorum: bool,
    /// How partitions map to buckets; *when founding*, default 32 bits and 1,024 buckets.
    pub hashing: Option<Hashing>,
    /// Places of each node on the ring; *when founding*, default 128.
    pub virtual_nodes: Option<u32>,
    /// The feature level of a ring that this node founds; ignored otherwise. Default [`Level::LATEST`]. Only at
    /// [`Level::BASE`] can nodes of older releases join.
    pub level: Level,
    /// The zone the node is in; replicas are spread over zones. Default none.
    pub zone: String,
    /// Its share of the data, compared with that of others. Default 100.
    pub weight: u32,
    /// Makes one value of those that were written at the same time, when a record is read: the same on all
    /// nodes. Default [`LastWriteWins`].
    pub resolver: Arc<dyn Resolver>,
    /// How long an operation may wait for replicas. Default 3 s.
    pub gather_timeout: Duration,
    /// How long a connection to another node may be silent before it is given up: about the same on all nodes.
    /// Default 2 s.
    pub keep_alive: Duration,
    /// For how long this node grants *leases* to the owners of entities: for so long it lets nobody take
    /// over from them. An owner with the leases of a majority answers reads without asking anybody; in
    /// return, a bucket whose owner is gone waits for them to run out. Zero: no leases, neither granted nor
    /// asked for; else 100 ms to a minute. Best the same at all nodes, but safe if it isn't. Default zero.
    pub read_lease: Duration,
    /// Most bytes of records that the node takes over in a second from other nodes, as they move or are compared, and most
    /// bytes of entities that it sends to new replicas; 0 for as many as there are. Default 64 MiB.
    pub transfer_rate: u64,
    /// When deleted and expired records are worth to be removed for good; what counts is the setting of the node that leads
    /// the consensus on the layout.
    pub collections: CollectionPace,
    /// How much each log of entities holds, for tests and simulations; its `lease` is not looked at. Default
    /// [`Limits::DEFAULT`].
    pub log_limits: Limits,
    /// Whether the node may listen without protection where other machines reach it: whoever does can read
    /// and write everything. For a network that lets in nobody else. Default false.
    pub allow_unprotected: bool,
    /// How connections are protected; see [`protect`](Self::protect). Default not at all, which only does for
    /// addresses of this machine.
    pub security: Security,
    /// The keys that protect gossip, the first of them for sending; see
    /// [`protect`](Self::protect).
    pub gossip_keys: Vec<GossipKey>,
    /// Names the present boot of the machine, if it is known: what was not synced before it is lost.
    pub boot_id: Option<String>,
    /// The pace of the failure detector.
    pub timing: Timing,
    /// The pace of the consensus on the layout.
    pub consensus: ConsensusConfig,
    /// How long the store may take no writes, for another reason than a full disk, until this node's part in
    /// the consensus ends and the node has to be started again. An engine that has met a full disk takes some
    /// seconds to recover. Default a minute.
    pub disk_patience: Duration,
    /// After how much silence of whoever saves the ring it takes writes again, for tests and simulations; what counts is the
    /// setting of the node that leads the consensus on the layout. Default 30 s.
    pub saver_silence: Duration,
}

impl NodeConfig {
    /// The defaults: a node without a cluster key, that founds a cluster of its own.
    pub fn new(name: impl Into<String>, listen: SocketAddr) -> Self {
        Self {
            durable: false,
            network: Arc::new(Sockets),
            env: Env::system(),
            name: name.into(),
            cluster_name: "kvs".to_owned(),
            listen,
            advertise: None,
            join: Vec::new(),
            quorum: None,
            allow_weak_quorum: false,
            hashing: None,
            virtual_nodes: None,
            level: Level::LATEST,
            zone: String::new(),
            weight: WEIGHT_DEFAULT,
            resolver: Arc::new(LastWriteWins),
            gather_timeout: Duration::from_secs(3),
            keep_alive: Duration::from_secs(2),
            read_lease: Duration::ZERO,
            transfer_rate: TRANSFER_RATE,
            collections: CollectionPace::default(),
            log_limits: Limits::DEFAULT,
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
    /// A key that is too short.
    pub fn protect(&mut self, key: &[u8]) -> Result<(), KeyError> {
        self.security = Security::Noise(ClusterKeys::new([key])?);
        self.gossip_keys = vec![GossipKey::derive(key)];
        Ok(())
    }

    pub(super) fn virtual_nodes(&self) -> u32 {
        self.virtual_nodes.unwrap_or(VIRTUAL_NODES_DEFAULT)
    }
}
