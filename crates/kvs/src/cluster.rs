//! A store on many nodes (feature `cluster`).
//!
//! [`Kvs::cluster`] starts a node within this process. The API is that of an embedded store, and every
//! node reaches all data:
//!
//! - Each record is kept on N nodes, and takes writes while any W of them answer ([`kvs_rng`]).
//! - Each feed, sorted set, leaderboard, register and directory of files has one node at a time as its
//!   *owner*. The handles send their commands there ([`kvs_consistency`]).
//!
//! `docs/CONSISTENCY.md` says what a cluster promises, and `docs/OPERATIONS.md` how to run one.
//!
//! ```
//! use kvs::{ClusterConfig, Kvs};
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! # let folder = tempfile::tempdir()?;
//! # let dir = folder.path();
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
//! # Entities of your own
//! An entity may also be something of your own that is best changed by one process at a time, such as a
//! match that is being played. It has an owner among the nodes, where your handler runs. [`kvs_sharding`]
//! says what that promises, and how such an entity keeps its state.
//!
//! ```
//! use kvs::cluster::sharding::{Call, stateless};
//! use kvs::{ClusterConfig, Kvs};
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! # let folder = tempfile::tempdir()?;
//! # let dir = folder.path();
//! let kvs = Kvs::cluster(ClusterConfig::new(dir, "127.0.0.1:0".parse()?)).await?;
//! let shout = stateless(|_: Call, text: String| async move { text.to_uppercase() });
//! // On every node, under a name of its own.
//! let matches = kvs.sharding().ok_or("not a cluster")?.start("matches", shout)?;
//! // From any node: it runs at the owner of `match/7`.
//! assert_eq!(matches.send(b"match/7", "goal".to_owned()).await?, "GOAL");
//! # kvs.shutdown().await;
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! # Records that are written at the same time
//! Two clients may put a record without having seen each other's value. The cluster keeps both values, as
//! *siblings*. What a reader gets is your choice:
//!
//! - By default the last write wins ([`LastWriteWins`]).
//! - A function of yours merges the siblings ([`Merge`]).
//! - [`Kvs::get_siblings`] gives all of them, and [`Kvs::put_with_token`] writes one value in their place.
//!
//! ```
//! use std::collections::BTreeSet;
//! use std::sync::Arc;
//! use kvs::cluster::Merge;
//! use kvs::{ClusterConfig, Kvs, Value};
//!
//! type Cart = BTreeSet<String>;
//! # let cart = |item: &str| Cart::from([item.to_owned()]);
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! # let folder = tempfile::tempdir()?;
//! # let dir = folder.path();
//! let mut config = ClusterConfig::new(dir, "127.0.0.1:0".parse()?);
//! // The same on all nodes. It gets all records that have siblings, as they are stored.
//! config.node.resolver = Arc::new(Merge::new(|_key, carts| {
//!     let carts = carts.iter().filter_map(|cart| Cart::from_bytes(cart).ok());
//!     carts.flatten().collect::<Cart>().to_bytes().unwrap_or_default()
//! }));
//! let kvs = Kvs::cluster(config).await?;
//!
//! // Two clients find no cart, and make one.
//! let nothing = kvs.get_siblings::<Cart>("cart/ada").await?.token;
//! kvs.put_with_token("cart/ada", &cart("milk"), &nothing).await?;
//! kvs.put_with_token("cart/ada", &cart("eggs"), &nothing).await?;
//! assert_eq!(kvs.get::<Cart>("cart/ada").await?.map(|cart| cart.len()), Some(2));
//!
//! // Settled by hand, and for good.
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

use kvs_consistency::{EntityHandler, Executor, NodeEntities, REGION};
use kvs_core::env::Env;
use kvs_core::store::Folder;
use kvs_core::{CallOptions, DbaError, Key, Store, Value};
use kvs_sharding::{Config, Sharding};

use crate::error::{Error, Result};
use crate::kvs::Kvs;
use crate::options::Options;

pub use kvs_core::engine::EngineStats;
pub use kvs_core::store::DiskRoom;
pub use kvs_sharding as sharding;

pub use kvs_rng::consensus::ProposeError;
pub use kvs_rng::coordinator::Ring;
pub use kvs_rng::hash::{Hashing, HashingError};
pub use kvs_rng::identity::{ClusterId, NodeId};
pub use kvs_rng::layout::{Change, Forecast, Layout, Level, Member, Prospect, Quorum};
pub use kvs_rng::log::Logs;
pub use kvs_rng::membership::{GossipKey, State};
pub use kvs_rng::node::{
    Exposed, MemberStatus, Node, NodeConfig, NodeError, READ_LEASE, Release, RingState, Status,
    StopBlocker, StoppedNode, Unready,
};
pub use kvs_rng::replica::Condition;
pub use kvs_rng::transport::PeerCounters;
pub use kvs_rng::transport::handshake::CLUSTER_NAME_MAX;
pub use kvs_rng::transport::secure::Security;
pub use kvs_rng::transport::secure::noise::KeyError;
pub use kvs_rng::transport::secure::tls::{CertificateError, Certificates};
pub use kvs_rng::version::{CausalToken, LastWriteWins, Merge, Resolved, Resolver, Sibling};

/// How to take part in a cluster.
#[derive(Clone)]
pub struct ClusterConfig {
    /// The node's data folder.
    pub dir: PathBuf,
    /// How the folder is opened.
    pub storage: Options,
    /// The node itself: where it listens, whom it joins.
    pub node: NodeConfig,
}

impl ClusterConfig {
    /// A node in the folder `dir` that listens at `listen` for other nodes, and founds a cluster of
    /// its own unless told whom to join.
    pub fn new(dir: impl Into<PathBuf>, listen: SocketAddr) -> Self {
        let node = NodeConfig::new(listen.to_string(), listen);
        Self { dir: dir.into(), storage: Options::new(), node }
    }
}

/// All values of a record; see [`Kvs::get_siblings`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Siblings<T> {
    /// The values, in the same order on every node: none if there is no such record, more than one if
    /// they were written at the same time.
    pub values: Vec<T>,
    /// What was seen: to be given back with the write that takes its place.
    pub token: CausalToken,
}

impl Kvs {
    /// Starts a node of a cluster, and gives it when it is a member: at once if it is one already or
    /// founds one, else when the cluster has taken it in.
    ///
    /// # Errors
    /// What [`Options::open`] and [`Node::start`] refuse.
    pub async fn cluster(config: ClusterConfig) -> Result<Self> {
        let ClusterConfig { dir, storage, node } = config;
        let store = kvs_core::env::blocking(move || open_store(&storage, &dir)).await?;
        let node = Node::start(&store, node).await?;
        let env = node.env().clone();
        let sharding = Sharding::new(node.owners(), env.clone(), Config::default());
        let entities = entities(&node, &sharding, &env);
        Ok(Self::from_node(node, sharding, entities, store.copies(), env))
    }

    /// All values of the record `key` that were written at the same time, and the token to write another
    /// one in their place. Only on a cluster; an embedded store has one value of each record.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn get_siblings<T: Value>(&self, key: impl Into<Key>) -> Result<Siblings<T>> {
        let ring = self.ring("reading siblings")?;
        let read = ring.get_siblings(&key.into(), &CallOptions::default()).await?;
        let values =
            read.values.iter().map(|value| T::from_bytes(value)).collect::<Result<_, _>>()?;
        Ok(Siblings { values, token: read.token })
    }

    /// Sets the record `key` in place of all that was seen when `token` was given. What was written since
    /// stays beside it.
    ///
    /// # Errors
    /// As [`put`](Self::put); a token of another record is refused.
    pub async fn put_with_token<T: Value>(
        &self,
        key: impl Into<Key>,
        value: &T,
        token: &CausalToken,
    ) -> Result<()> {
        let (ring, value) = (self.ring("writing with a token")?, value.to_bytes()?);
        Ok(ring.put_with_token(&key.into(), value, token, &CallOptions::default()).await?)
    }

    /// Removes of the record `key` all that was seen when `token` was given. What was written since stays.
    ///
    /// # Errors
    /// As [`delete`](Self::delete); a token of another record is refused.
    pub async fn delete_with_token(&self, key: impl Into<Key>, token: &CausalToken) -> Result<()> {
        let ring = self.ring("deleting with a token")?;
        Ok(ring.delete_with_token(&key.into(), token, &CallOptions::default()).await?)
    }

    fn ring(&self, operation: &'static str) -> Result<&Ring> {
        let node =
            self.node().ok_or(DbaError::Unsupported { operation, on: "on an embedded store" })?;
        Ok(node.ring())
    }
}

/// Opens the store of a node, even if it has lost writes: other nodes have them.
fn open_store(storage: &Options, dir: &Path) -> Result<Store> {
    match storage.open_store(dir) {
        Err(Error::Dba(DbaError::LostWrites { .. })) => {
            Folder::accept_loss(dir)?;
            storage.open_store(dir)
        }
        opened => opened,
    }
}

/// The node in the folder `dir`, which must not run.
///
/// # Errors
/// What [`StoppedNode::open`] refuses; a folder that can't be opened. Nothing is created.
pub async fn stopped_node(dir: impl Into<PathBuf>, storage: &Options) -> Result<StoppedNode> {
    let (dir, storage) = (dir.into(), storage.clone());
    if !Options::exists(&dir)? {
        return Err(NodeError::NoNode.into());
    }
    let store = kvs_core::env::blocking(move || storage.open_store(&dir)).await?;
    Ok(StoppedNode::open(&store).await?)
}

/// The entities of the cluster: this node takes its part in running them, and reaches all.
fn entities(node: &Node, sharding: &Sharding, env: &Env) -> Executor {
    let started = sharding.start(REGION, EntityHandler::new(node.entities(), env.clone()));
    #[expect(
        clippy::expect_used,
        reason = "the node's first region, with the default configuration"
    )]
    let region = started.expect("a node has one region of entities");
    Executor::remote(Arc::new(NodeEntities::new(region, node.entities(), env.clone())))
}
