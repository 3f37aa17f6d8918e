//! State that all connections share.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kvs::entities::Executor;
use kvs::env::Env;
use kvs::internal::{MovePhase, PULL_JOB, for_job};
use kvs::{CallOptions, Database, Kvs};
use kvs_frontend::access::tls::Tls;
use kvs_frontend::access::users::Users;
use kvs_frontend::parse::id_window::IdWindow;
use kvs_frontend::port::RedisStrings;
use kvs_frontend::status::Node;
use kvs_macros::SendSync;
use parking_lot::MutexGuard;
use tokio::sync::watch;

use super::batch::Batch;
use super::client::Client;
use super::subsystems::{Caches, Capacity, Connections, Discovery, Messaging, Peers, Telemetry};
use super::table::Table;
use crate::script::Scripts;
use crate::state::{ClientInfo, ClusterNode, Records, Settings};
use crate::wire::Response;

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
    pub(crate) settings: Settings,
    pub(crate) scripts: Scripts,
    pub(crate) connections: Connections,
    pub(crate) capacity: Capacity,
    pub(crate) caches: Caches,
    pub(crate) messaging: Messaging,
    pub(crate) peers: Peers,
    pub(crate) discovery: Discovery,
    pub(crate) telemetry: Telemetry,
    /// Becomes `true` at shutdown, which interrupts blocking commands.
    pub(crate) stop: watch::Sender<bool>,
    /// The view of each database, by number.
    databases: Vec<Executor>,
    /// The same during a move, whose target admits only the commands that have pulled their keys.
    pulling: Vec<Executor>,
    /// The executor whose writes get their keyspace events from the owner. Redis commands report their own, and never use it.
    pub(crate) reporting: Executor,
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
        let reporting = kvs.entities().clone();
        let kvs = kvs::internal::key_events::without_events(&kvs);
        Self {
            commands,
            reporting,
            run_batch,
            telemetry: Telemetry::new(commands, &env),
            records: Arc::new(kvs.records()),
            strings,
            id_window: IdWindow::default(),
            node,
            users: users.into(),
            tls: Tls::default(),
            settings: Settings::default(),
            scripts: Scripts::default(),
            connections: Connections::default(),
            capacity: Capacity::default(),
            peers: Peers::new(&kvs),
            messaging: Messaging::new(&kvs, &env),
            caches: Caches::new(&env),
            discovery: Discovery::default(),
            stop: watch::Sender::new(false),
            pulling: Database::all()
                .map(|it| for_job(&kvs.entities().database(it), PULL_JOB))
                .collect(),
            databases: Database::all().map(|it| kvs.entities().database(it)).collect(),
            kvs,
            env,
        }
    }

    /// Sets the connection limit.
    #[cfg(test)]
    pub(crate) fn clients_max(mut self, max: usize) -> Self {
        self.connections.max = max;
        self
    }

    /// Sets the size of each memory pool in bytes, without an overdraft.
    #[cfg(test)]
    pub(crate) fn memory(mut self, bytes: usize) -> Self {
        self.capacity.memory = crate::state::Memory::new(|_| bytes, 0);
        self
    }

    /// Sets the limit on unauthenticated connections.
    #[cfg(test)]
    pub(crate) fn unauthenticated_max(mut self, max: usize) -> Self {
        self.connections.unauthenticated_max = max;
        self
    }

    /// Returns the executor for the keys of `database`. That of database 0 also takes stored names.
    pub(crate) fn database(&self, database: Database) -> &Executor {
        // Typed clients reach all databases through database 0, and pull no keys.
        let views =
            if !database.is_zero() && self.is_moving() { &self.pulling } else { &self.databases };
        views.get(usize::from(database.number())).unwrap_or(self.kvs.entities())
    }

    /// Returns the executor for the stored names of a Redis command's keys.
    pub(crate) fn stored_keys(&self) -> &Executor {
        self.pulling.first().filter(|_| self.is_moving()).unwrap_or(self.kvs.entities())
    }

    /// Returns whether this node knows of an unfinished move of database 0.
    pub(crate) fn is_moving(&self) -> bool {
        self.settings.get().is_some_and(|it| it.phase != MovePhase::Idle)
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

    /// Returns whether the ring has other members, and these stored `names` are in more than one of its buckets.
    pub(crate) fn spans_buckets(&self, names: impl IntoIterator<Item = impl AsRef<[u8]>>) -> bool {
        let layout = self.kvs.node().and_then(|node| node.layout());
        layout.filter(|layout| layout.members().len() > 1).is_some_and(|layout| {
            let mut buckets = names.into_iter().map(|name| layout.hashing().bucket(name.as_ref()));
            let first = buckets.next();
            buckets.any(|bucket| Some(bucket) != first)
        })
    }

    /// Returns the servers for a cluster client that has connected to `local_ip`, the primary first. Returns `None` without
    /// `--redis-cluster`.
    pub(crate) fn cluster_nodes(&self, local_ip: IpAddr) -> Option<Vec<ClusterNode>> {
        Some(self.discovery.topology.as_ref()?.nodes(
            self.kvs.node()?.id(),
            &self.discovery.outage,
            local_ip,
        ))
    }

    /// Returns whether cluster clients see this server as a replica.
    pub(crate) fn is_cluster_replica(&self) -> bool {
        let both = self.discovery.topology.as_ref().zip(self.kvs.node());
        both.is_some_and(|(topology, node)| topology.is_replica(node.id()))
    }

    /// Returns the number of clients with a blocked command.
    pub(crate) fn blocked_clients(&self) -> u64 {
        self.connections.blocked.load(Ordering::Relaxed)
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.env.clock.monotonic().saturating_sub(self.telemetry.started)
    }

    /// Registers a new connection. Returns `None` if the connection limit is reached.
    pub(crate) fn register(
        self: &Arc<Self>,
        from: SocketAddr,
        at: SocketAddr,
    ) -> Option<(Client, Registration)> {
        self.telemetry.stats.connections.add(1);
        let id = self.connections.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let info = Arc::new(ClientInfo::new(id, from, at, self.env.clock.monotonic()));
        let mut clients = self.clients();
        let is_refused = clients.len() >= self.connections.max;
        let outcome = if is_refused { "refused" } else { "accepted" };
        metrics::counter!("kvs_redis_connections_total", "outcome" => outcome).increment(1);
        if is_refused {
            self.telemetry.stats.refused.add(1);
            return None;
        }
        clients.insert(id, info.clone());
        let registration = Registration { server: self.clone(), id };
        Some((Client::new(self.clone(), info), registration))
    }

    /// Locks the list of connected clients, which is keyed by id.
    pub(crate) fn clients(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<ClientInfo>>> {
        self.connections.by_id.lock()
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
