//! State that all connections share.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use kvs::entities::operation::Since;
use kvs::entities::{Executor, Locks, ReplyCache};
use kvs::env::{Env, open_files_max};
use kvs::key_events::KeyEvents;
use kvs::{CallOptions, Database, Kvs};
use kvs_frontend::access::tls::Tls;
use kvs_frontend::access::users::Users;
use kvs_frontend::parse::id_window::IdWindow;
use kvs_frontend::port::RedisStrings;
use kvs_frontend::status::Node;
use kvs_frontend::status::diagnostics::Diagnostics;
use kvs_macros::SendSync;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Semaphore, watch};

use super::batch::{Batch, Owners};
use super::client::Client;
use super::forwarded::Pipelines;
use super::table::Table;
use crate::script::Scripts;
use crate::state::chunk_hints::Hints;
use crate::state::disk_sync::DiskSync;
use crate::state::pubsub::PubSub;
use crate::state::sentinel::Sentinel;
use crate::state::{
    Budgets, ClientInfo, ClusterNode, Cursors, KeyCounter, Memory, Monitors, Outage, Records,
    Settings, Stats, Topology, tracking,
};
use crate::wire::Response;

/// Maximum number of connections. The limit is lowered to half of the process' open file limit if that is smaller.
const CLIENTS_MAX: usize = 10_000;
/// Maximum number of commands that build a large result at once. Each has its own memory for sorting.
const LARGE_COMMANDS_MAX: usize = 2;

/// Executes a batch atomically, and returns the array of its replies, or an error.
pub(crate) type RunBatch =
    for<'a> fn(Batch, &'a Arc<Server>, &'a CallOptions) -> BoxFuture<'a, Response>;

/// A store, served over the Redis protocol.
#[derive(SendSync)]
pub(crate) struct Server {
    pub(crate) commands: &'static Table,
    /// Lets a handler run commands in a transaction, which is the job of a higher layer.
    pub(crate) run_batch: RunBatch,
    pub(crate) records: Arc<dyn Records>,
    pub(crate) kvs: Kvs,
    /// Whether strings are stored as entities or as records.
    pub(crate) strings: RedisStrings,
    /// The window of the idempotency keys that clients send.
    pub(crate) id_window: IdWindow,
    /// The source of `RING.STATUS`.
    pub(crate) node: Arc<dyn Node>,
    pub(crate) users: Users,
    pub(crate) tls: Tls,
    /// The clock and the random number generator.
    pub(crate) env: Env,
    /// Forty random hex digits that identify this process in `INFO`.
    pub(crate) run_id: String,
    pub(crate) stats: Stats,
    pub(crate) diagnostics: Arc<Diagnostics>,
    pub(crate) monitors: Arc<Monitors>,
    /// The number of clients that have a blocked command.
    pub(crate) blocked_clients: AtomicU64,
    pub(crate) keys: KeyCounter,
    pub(crate) cursors: Cursors,
    pub(crate) cached_replies: ReplyCache<Response>,
    pub(crate) chunk_hints: Arc<Hints>,
    pub(crate) disk_sync: Arc<DiskSync>,
    /// The memory budget for buffered requests and replies.
    pub(crate) memory: Memory,
    /// The admission control budgets.
    pub(crate) budgets: Budgets,
    /// A permit for each running command whose result is too large for a transaction.
    pub(crate) large_commands: Semaphore,
    /// Maximum number of unauthenticated connections. Beyond it, the oldest one is closed.
    pub(crate) unauthenticated_max: usize,
    /// Maximum number of connections. Further ones get an error and are closed.
    pub(crate) clients_max: usize,
    /// Forwards transactions to the nodes that own their keys. Unset without a cluster.
    pub(crate) owners: OnceLock<Owners>,
    /// The same for pipelines.
    pub(crate) pipelines: OnceLock<Pipelines>,
    pub(crate) pubsub: PubSub,
    pub(crate) settings: Settings,
    /// The events of this node's keys and commands.
    pub(crate) key_events: Arc<KeyEvents>,
    /// Exists while a client has `CLIENT TRACKING` on.
    pub(crate) tracking: Mutex<Weak<tracking::Table>>,
    /// The servers that cluster clients see. `None` without `--redis-cluster`.
    pub(crate) topology: Option<Arc<Topology>>,
    /// The services that Sentinel clients see. `None` without `--redis-sentinel`.
    pub(crate) sentinel: Option<Sentinel>,
    pub(crate) outage: Outage,
    pub(crate) scripts: Scripts,
    /// For each key, the clients that are blocked in a pop, in order.
    pub(crate) pop_queues: Arc<Locks>,
    /// Becomes `true` at shutdown, which interrupts blocking commands.
    pub(crate) stop: watch::Sender<bool>,
    /// The view of each database, by number.
    databases: Vec<Executor>,
    started: Duration,
    last_client_id: AtomicU64,
    clients: Mutex<BTreeMap<u64, Arc<ClientInfo>>>,
}

impl Server {
    /// Like [`new`](Self::new), given what the higher layers provide.
    pub(crate) fn with_commands(
        (commands, run_batch): (&'static Table, RunBatch),
        kvs: Kvs,
        strings: RedisStrings,
        node: Arc<dyn Node>,
        users: impl Into<Users>,
        env: Env,
    ) -> Self {
        let random = || format!("{:016x}", env.random.next_u64());
        let clients_max = CLIENTS_MAX.min(open_files_max() / 2);
        let run_id: String = [random(), random(), random()].concat().chars().take(40).collect();
        Self {
            commands,
            run_batch,
            records: Arc::new(kvs.records()),
            disk_sync: DiskSync::new(kvs.clone()),
            settings: Settings::default(),
            key_events: kvs.key_events(),
            tracking: Mutex::default(),
            pubsub: PubSub::new(kvs.clone(), env.clone()),
            databases: Database::all().map(|it| kvs.entities().database(it)).collect(),
            kvs,
            strings,
            id_window: IdWindow::default(),
            node,
            users: users.into(),
            tls: Tls::default(),
            run_id,
            stats: Stats::new(commands.all().iter().map(|command| command.name)),
            diagnostics: Arc::default(),
            monitors: Arc::default(),
            blocked_clients: AtomicU64::new(0),
            last_client_id: AtomicU64::new(0),
            keys: KeyCounter::default(),
            cursors: Cursors::new(&env),
            cached_replies: ReplyCache::default(),
            chunk_hints: Arc::default(),
            memory: Memory::default(),
            budgets: Budgets::default(),
            large_commands: Semaphore::new(LARGE_COMMANDS_MAX),
            unauthenticated_max: clients_max / 2,
            clients_max,
            owners: OnceLock::new(),
            pipelines: OnceLock::new(),
            topology: None,
            sentinel: None,
            outage: Outage::default(),
            scripts: Scripts::default(),
            pop_queues: Arc::default(),
            stop: watch::Sender::new(false),
            started: env.clock.monotonic(),
            clients: Mutex::default(),
            env,
        }
    }

    /// Sets the connection limit.
    #[cfg(test)]
    pub(crate) fn clients_max(self, clients_max: usize) -> Self {
        Self { clients_max, ..self }
    }

    /// Sets the size of each memory pool in bytes, without an overdraft.
    #[cfg(test)]
    pub(crate) fn memory(self, bytes: usize) -> Self {
        Self { memory: Memory::new(|_| bytes, 0), ..self }
    }

    /// Sets the limit on unauthenticated connections.
    #[cfg(test)]
    pub(crate) fn unauthenticated_max(self, unauthenticated_max: usize) -> Self {
        Self { unauthenticated_max, ..self }
    }

    /// Returns the executor for the keys of `database`. That of database 0 also takes stored names.
    pub(crate) fn database(&self, database: Database) -> &Executor {
        self.databases.get(usize::from(database.number())).unwrap_or(self.kvs.entities())
    }

    /// Returns whether the store has the features of level 2, as an embedded one does.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.kvs.node().is_none_or(|node| node.entities().is_upgraded())
    }

    /// Like [`is_upgraded`](Self::is_upgraded), for level 3.
    pub(crate) fn has_level_3(&self) -> bool {
        self.kvs.node().is_none_or(|node| node.entities().cluster().supports(b"", Since::Level3))
    }

    /// Returns this node's zone, if it has one.
    pub(crate) fn zone(&self) -> Option<String> {
        let node = self.kvs.node()?;
        Some(node.layout()?.member(node.id())?.zone.clone()).filter(|zone| !zone.is_empty())
    }

    /// Returns whether the ring has other members.
    pub(crate) fn has_peers(&self) -> bool {
        let layout = self.kvs.node().and_then(|node| node.layout());
        layout.is_some_and(|layout| layout.members().len() > 1)
    }

    /// Returns the servers for a cluster client that has connected to `local_ip`, the primary first. Returns `None` without
    /// `--redis-cluster`.
    pub(crate) fn cluster_nodes(&self, local_ip: IpAddr) -> Option<Vec<ClusterNode>> {
        Some(self.topology.as_ref()?.nodes(self.kvs.node()?.id(), &self.outage, local_ip))
    }

    /// Returns whether cluster clients see this server as a replica.
    pub(crate) fn is_cluster_replica(&self) -> bool {
        let both = self.topology.as_ref().zip(self.kvs.node());
        both.is_some_and(|(topology, node)| topology.is_replica(node.id()))
    }

    /// Returns the number of clients with a blocked command.
    pub(crate) fn blocked_clients(&self) -> u64 {
        self.blocked_clients.load(Ordering::Relaxed)
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.env.clock.monotonic().saturating_sub(self.started)
    }

    /// Registers a new connection. Returns `None` if the connection limit is reached.
    pub(crate) fn register(
        self: &Arc<Self>,
        from: SocketAddr,
        at: SocketAddr,
    ) -> Option<(Client, Registration)> {
        self.stats.connections.add(1);
        let id = self.last_client_id.fetch_add(1, Ordering::Relaxed) + 1;
        let info = Arc::new(ClientInfo::new(id, from, at, self.env.clock.monotonic()));
        let mut clients = self.clients();
        let is_refused = clients.len() >= self.clients_max;
        let outcome = if is_refused { "refused" } else { "accepted" };
        metrics::counter!("kvs_redis_connections_total", "outcome" => outcome).increment(1);
        if is_refused {
            self.stats.refused.add(1);
            return None;
        }
        clients.insert(id, info.clone());
        let registration = Registration { server: self.clone(), id };
        Some((Client::new(self.clone(), info), registration))
    }

    /// Locks the list of connected clients, which is keyed by id.
    pub(crate) fn clients(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<ClientInfo>>> {
        self.clients.lock()
    }
}

/// A guard that removes a client from the list when dropped.
pub(crate) struct Registration {
    server: Arc<Server>,
    id: u64,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.server.clients().remove(&self.id);
        metrics::counter!("kvs_redis_disconnections_total").increment(1);
    }
}
