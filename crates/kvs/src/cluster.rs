//! A replicated store on several nodes (feature `cluster`).
//!
//! [`Kvs::cluster`] starts a node in this process. The API is the same as for an embedded store, and every node can
//! access all data:
//!
//! - Each record has N replicas, and accepts writes while any W of them respond ([`kvs_rng`]).
//! - Each entity, such as a feed, leaderboard or table, has one node at a time as its *owner*. The handles send their
//!   commands to that node ([`kvs_consistency`]).
//!
//! `docs/guide/consistency.md` describes a cluster's guarantees, and `docs/operating/cluster.md` how to run one.
//!
//! ```
//! use kvs::{ClusterConfig, Kvs};
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! # let temp = tempfile::tempdir()?;
//! # let dir = temp.path();
//! let mut config = ClusterConfig::new(dir, "127.0.0.1:0".parse()?);
//! config.node.name = "ada".to_owned();
//! let kvs = Kvs::cluster(config).await?;
//! kvs.put("greeting", &"hello".to_owned()).await?;
//! assert_eq!(kvs.get::<String>("greeting").await?.as_deref(), Some("hello"));
//! assert_eq!(kvs.feed::<String>("posts").add(&"first".to_owned()).await?.0, 1);
//! kvs.shutdown().await;
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! # Custom entities
//! You can define your own entities, for state that one process at a time should change, such as a match in progress.
//! Your handler runs on the entity's owner. [`kvs_sharding`] describes the guarantees, and how such an entity persists
//! its state.
//!
//! ```
//! use kvs::cluster::sharding::{Call, stateless};
//! use kvs::{ClusterConfig, Kvs};
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! # let temp = tempfile::tempdir()?;
//! # let dir = temp.path();
//! let kvs = Kvs::cluster(ClusterConfig::new(dir, "127.0.0.1:0".parse()?)).await?;
//! let shout = stateless(|_: Call, text: String| async move { text.to_uppercase() });
//! // Start the region on every node, under a unique name.
//! let matches = kvs.sharding().ok_or("not a cluster")?.start("matches", shout)?;
//! // Send from any node: the handler runs on the owner of `match/7`.
//! assert_eq!(matches.send(b"match/7", "goal".to_owned()).await?, "GOAL");
//! # kvs.shutdown().await;
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! # Concurrent writes to a record
//! Two clients may write a record without seeing each other's value. The cluster keeps both values as *siblings*, and
//! you choose what a reader gets:
//!
//! - By default the last write wins ([`LastWriteWins`]).
//! - A custom function can merge the siblings ([`Merge`]).
//! - [`Kvs::get_siblings`] returns all of them, and [`Kvs::put_with_token`] replaces them with one value.
//!
//! ```
//! use std::collections::BTreeSet;
//! use std::sync::Arc;
//! use kvs::cluster::Merge;
//! use kvs::{ClusterConfig, Kvs, Value, shaped};
//!
//! type Cart = BTreeSet<String>;
//! # let cart = |item: &str| Cart::from([item.to_owned()]);
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! # let temp = tempfile::tempdir()?;
//! # let dir = temp.path();
//! let mut config = ClusterConfig::new(dir, "127.0.0.1:0".parse()?);
//! // Use the same resolver on all nodes. It gets the encoded siblings of any record.
//! config.node.resolver = Arc::new(Merge::new(|_key, carts| {
//!     let carts = carts.iter().filter_map(|cart| Cart::from_bytes(cart).ok());
//!     shaped::encode(&carts.flatten().collect::<Cart>()).unwrap_or_default()
//! }));
//! let kvs = Kvs::cluster(config).await?;
//!
//! // Two clients both find no cart, and each creates one.
//! let nothing = kvs.get_siblings::<Cart>("cart/ada").await?.token;
//! kvs.put_with_token("cart/ada", &cart("milk"), &nothing).await?;
//! kvs.put_with_token("cart/ada", &cart("eggs"), &nothing).await?;
//! assert_eq!(kvs.get::<Cart>("cart/ada").await?.map(|cart| cart.len()), Some(2));
//!
//! // Resolve the siblings explicitly with a write.
//! let found = kvs.get_siblings::<Cart>("cart/ada").await?;
//! assert_eq!(found.values, [cart("milk"), cart("eggs")]);
//! kvs.put_with_token("cart/ada", &cart("omelette"), &found.token).await?;
//! assert_eq!(kvs.get_siblings::<Cart>("cart/ada").await?.values, [cart("omelette")]);
//! # kvs.shutdown().await;
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvs_consistency::internal::CrossBucket;
use kvs_consistency::{EntityHandler, Executor, NodeEntities, REGION};
use kvs_core::env::Env;
use kvs_core::memory::Pool;
use kvs_core::store::Folder;
use kvs_core::{DbaError, EntityStore, Store};
use kvs_macros::boxed;
use kvs_rng::log::FORWARDED_CALLS_MAX;
use kvs_sharding::{Config, Sharding};
use tokio::runtime::Handle;

use crate::error::{Error, Result};
use crate::kvs::Kvs;
use crate::options::{Backend, Options};

pub use kvs_core::Siblings;
pub use kvs_core::engine::EngineStats;
pub use kvs_core::store::DiskRoom;
pub use kvs_sharding as sharding;

pub use kvs_rng::consensus::ProposeError;
pub use kvs_rng::coordinator::{PreparedWrite, Ring};
pub use kvs_rng::hash::{Hashing, HashingError, group};
pub use kvs_rng::identity::{ClusterId, NodeId};
pub use kvs_rng::layout::{
    Change, DatabaseState, DatabaseStates, Forecast, Format, Layout, Loading, Member, Prospect,
    Quorum, QuorumSetting,
};
pub use kvs_rng::log::{Logs, Owner, OwnerCallError, Owners, RegionHandler};
pub use kvs_rng::membership::{GossipKey, State};
pub use kvs_rng::node::{
    ClusterKeyError, DiskStatus, Exposed, KeyFingerprint, KeyFingerprints, MemberStatus, Node,
    NodeConfig, NodeError, OverdueTransaction, READ_LEASE, RingState, SCRUB_INTERVAL, Status,
    StopBlocker, StoppedNode, TransactionReport, Unready,
};
pub use kvs_rng::replica::Condition;
pub use kvs_rng::transport::PeerCounters;
pub use kvs_rng::transport::handshake::CLUSTER_NAME_MAX;
pub use kvs_rng::transport::secure::Security;
pub use kvs_rng::transport::secure::noise::KeyError;
pub use kvs_rng::transport::secure::tls::{CertificateError, Certificates};
pub use kvs_rng::version::{CausalToken, LastWriteWins, Merge, Resolved, Resolver, Sibling};

/// The configuration of a cluster node.
#[derive(Clone)]
pub struct ClusterConfig {
    /// The node's data directory.
    pub dir: PathBuf,
    /// The storage options.
    pub storage: Options,
    /// The node's settings, such as its address and the nodes to join.
    pub node: NodeConfig,
}

impl ClusterConfig {
    /// Configures a node with its data in `dir` that listens for other nodes on `listen`. It bootstraps a new cluster
    /// unless you set [`NodeConfig::join`].
    pub fn new(dir: impl Into<PathBuf>, listen: SocketAddr) -> Self {
        let node = NodeConfig::new(listen.to_string(), listen);
        Self { dir: dir.into(), storage: Options::new(), node }
    }
}

impl Kvs {
    /// Starts a cluster node, and returns once it is a member. That is immediate unless the node joins a cluster for
    /// the first time.
    ///
    /// # Errors
    /// Fails for the same reasons as [`Options::open`] and [`Node::start`].
    #[boxed]
    pub async fn cluster(config: ClusterConfig) -> Result<Self> {
        let ClusterConfig { dir, storage, mut node } = config;
        if storage.is_in_memory() {
            // Retained log entries take memory from the data.
            node.log_retention = node.log_retention.min(Pool::MemoryBackend.bytes() as u64 / 8);
        }
        let is_replicated = kvs_rng::node::is_replicated(&dir).await;
        let store =
            kvs_core::env::blocking(move || open_store(&storage, &dir, is_replicated)).await?;
        let node = Node::start(&store, node).await?;
        let (owners, entities) = (node.owners(), node.entities());
        Ok(Self::on_node(node, owners, entities))
    }

    /// Creates the store of a running `node`, given its owner directory and entity store, or wrappers of them.
    ///
    /// Unstable: this exists for the simulation.
    #[doc(hidden)]
    pub fn on_node(node: Node, owners: Arc<dyn Owners>, entities: Arc<dyn EntityStore>) -> Self {
        let (env, copies) = (node.env().clone(), node.store().copies());
        let limits = forwarding_limits(Handle::current().metrics().num_workers());
        let sharding = Sharding::new(owners.clone(), env.clone(), limits);
        let entities =
            start_entities(entities.clone(), &owners, &sharding, &env).with_events(entities);
        let kvs = Self::from_node(node, sharding, entities, copies, env);
        crate::internal::key_events::publisher::serve_peers(kvs.key_events(), &*owners);
        kvs
    }
}

/// Opens a node's store even if it has lost writes, because other replicas may have them. If it `is_replicated`, an engine that is
/// too damaged to open is replaced with an empty one.
fn open_store(storage: &Options, dir: &Path, is_replicated: bool) -> Result<Store> {
    Folder::restore_marker(dir, &Backend::ALL.map(Backend::name))?;
    let opened = match storage.open_store(dir) {
        Err(Error::Dba(DbaError::LostWrites { .. })) => {
            Folder::accept_loss(dir)?;
            storage.open_store(dir)
        }
        opened => opened,
    };
    match opened {
        Err(Error::Dba(error)) if error.is_damage() && is_replicated => {
            let cause = error.damage_cause();
            tracing::error!(
                cause,
                "the store is too damaged to open, so this node fetches all its data from other replicas"
            );
            let backend = storage.backend_of(dir)?;
            Folder::set_aside(dir, backend.name())?;
            storage.clone().backend(backend).open_store(dir)
        }
        opened => opened,
    }
}

/// Opens the data directory of a stopped node. Creates nothing.
///
/// # Errors
/// Fails if the directory can't be opened, or for the same reasons as [`StoppedNode::open`].
pub async fn stopped_node(dir: impl Into<PathBuf>, storage: &Options) -> Result<StoppedNode> {
    let (dir, storage) = (dir.into(), storage.clone());
    if !Options::exists(&dir)? {
        return Err(NodeError::NoNode.into());
    }
    let store = kvs_core::env::blocking(move || storage.open_store(&dir)).await?;
    Ok(StoppedNode::open(&store).await?)
}

/// Sizes the limits on forwarded messages by the runtime's `workers` and the memory budget. Each call is in flight for two
/// round trips, so the limit on calls caps the throughput of a large machine.
fn forwarding_limits(workers: usize) -> Config {
    const CALLS_PER_WORKER: usize = 64;
    const BUDGET_BYTES_PER_CALL: usize = 128 << 10;
    let (mut limits, budget) = (Config::default(), Pool::Replication.bytes());
    let calls = (workers * CALLS_PER_WORKER).min(budget / BUDGET_BYTES_PER_CALL);
    limits.calls_max = calls.clamp(limits.calls_max, FORWARDED_CALLS_MAX);
    limits.held_bytes_max = budget.max(limits.message_bytes_max);
    limits
}

/// Starts this node's region of entities, and returns an executor that routes commands to their owners.
fn start_entities(
    store: Arc<dyn EntityStore>,
    owners: &Arc<dyn Owners>,
    sharding: &Sharding,
    env: &Env,
) -> Executor {
    #[expect(clippy::expect_used, reason = "the node's first regions, with valid limits")]
    let expect = |started: Result<_, _>| started.expect("each region is started only once");
    let cross_bucket = CrossBucket::start(store.clone(), env.clone(), |name, handler, limits| {
        expect(sharding.with_limits(limits).start(name, handler))
    });
    let handler = EntityHandler::new(store.clone(), env.clone());
    let region = expect(sharding.start(REGION, handler.with_cross_bucket(cross_bucket.clone())));
    let router = NodeEntities::new(region, store, env.clone()).with_cross_bucket(cross_bucket);
    Executor::remote(crate::nearby::connect(router, owners))
}
