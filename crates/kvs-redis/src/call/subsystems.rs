//! The state of a [`Server`](super::Server), grouped by subject.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use kvs::Kvs;
use kvs::entities::Locks;
use kvs::env::{Env, open_files_max};
use kvs::internal::ReplyCache;
use kvs::internal::key_events::KeyEvents;
use kvs_frontend::status::diagnostics::Diagnostics;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::batch::Owners;
use super::forwarded::Pipelines;
use super::table::Table;
use crate::state::chunk_hints::Hints;
use crate::state::disk_sync::DiskSync;
use crate::state::pubsub::PubSub;
use crate::state::sentinel::Sentinel;
use crate::state::{
    Budgets, ClientInfo, Cursors, KeyCounter, Memory, Monitors, Outage, Stats, Topology, tracking,
};
use crate::wire::Response;

/// Maximum number of connections. The limit is lowered to half of the process' open file limit if that is smaller.
const CLIENTS_MAX: usize = 10_000;
/// Maximum number of commands that build a large result at once. Each has its own memory for sorting.
const LARGE_COMMANDS_MAX: usize = 2;

/// The connected clients, and their limits.
pub(crate) struct Connections {
    /// Maximum number of connections. Further ones get an error and are closed.
    pub(crate) max: usize,
    /// Maximum number of unauthenticated connections. Beyond it, the oldest one is closed.
    pub(crate) unauthenticated_max: usize,
    /// The number of clients that have a blocked command.
    pub(crate) blocked: AtomicU64,
    pub(super) last_id: AtomicU64,
    pub(super) by_id: Mutex<BTreeMap<u64, Arc<ClientInfo>>>,
}

impl Default for Connections {
    fn default() -> Self {
        let max = CLIENTS_MAX.min(open_files_max() / 2);
        Self {
            max,
            unauthenticated_max: max / 2,
            blocked: AtomicU64::new(0),
            last_id: AtomicU64::new(0),
            by_id: Mutex::default(),
        }
    }
}

/// What limits the work in progress.
pub(crate) struct Capacity {
    /// The memory budget for buffered requests and replies.
    pub(crate) memory: Memory,
    /// The admission control budgets.
    pub(crate) budgets: Budgets,
    /// A permit for each running command whose result is too large for a transaction.
    pub(crate) large_commands: Semaphore,
}

impl Default for Capacity {
    fn default() -> Self {
        Self {
            memory: Memory::default(),
            budgets: Budgets::default(),
            large_commands: Semaphore::new(LARGE_COMMANDS_MAX),
        }
    }
}

/// What the server remembers between commands to make later ones cheaper.
pub(crate) struct Caches {
    pub(crate) key_count: KeyCounter,
    pub(crate) cursors: Cursors,
    pub(crate) replies: ReplyCache<Response>,
    pub(crate) chunk_hints: Arc<Hints>,
}

impl Caches {
    pub(super) fn new(env: &Env) -> Self {
        Self {
            key_count: KeyCounter::default(),
            cursors: Cursors::new(env),
            replies: ReplyCache::default(),
            chunk_hints: Arc::default(),
        }
    }
}

/// How one client's command reaches other clients.
pub(crate) struct Messaging {
    pub(crate) pubsub: PubSub,
    /// The events of this node's keys and commands.
    pub(crate) key_events: Arc<KeyEvents>,
    /// Exists while a client has `CLIENT TRACKING` on.
    pub(crate) tracking: Mutex<Weak<tracking::Table>>,
    /// For each key, the clients that are blocked in a pop, in order.
    pub(crate) pop_queues: Arc<Locks>,
}

impl Messaging {
    pub(super) fn new(kvs: &Kvs, env: &Env) -> Self {
        Self {
            key_events: kvs.key_events(),
            pubsub: PubSub::new(kvs.clone(), env.clone()),
            tracking: Mutex::default(),
            pop_queues: Arc::default(),
        }
    }
}

/// The ways to the other nodes' servers.
pub(crate) struct Peers {
    /// Forwards transactions to the nodes that own their keys. Unset without a cluster.
    pub(crate) owners: OnceLock<Owners>,
    /// The same for pipelines.
    pub(crate) pipelines: OnceLock<Pipelines>,
    pub(crate) disk_sync: Arc<DiskSync>,
}

impl Peers {
    pub(super) fn new(kvs: &Kvs) -> Self {
        let disk_sync = DiskSync::new(kvs.clone());
        Self { owners: OnceLock::new(), pipelines: OnceLock::new(), disk_sync }
    }
}

/// What tells clients which node to use.
#[derive(Default)]
pub(crate) struct Discovery {
    /// The servers that cluster clients see. `None` without `--redis-cluster`.
    pub(crate) topology: Option<Arc<Topology>>,
    /// The services that Sentinel clients see. `None` without `--redis-sentinel`.
    pub(crate) sentinel: Option<Sentinel>,
    pub(crate) outage: Outage,
}

/// What `INFO`, `SLOWLOG` and `MONITOR` show.
pub(crate) struct Telemetry {
    /// Forty random hex digits that identify this process.
    pub(crate) run_id: String,
    pub(crate) stats: Stats,
    pub(crate) diagnostics: Arc<Diagnostics>,
    pub(crate) monitors: Arc<Monitors>,
    pub(super) started: Duration,
}

impl Telemetry {
    pub(super) fn new(commands: &'static Table, env: &Env) -> Self {
        let random = || format!("{:016x}", env.random.next_u64());
        Self {
            run_id: [random(), random(), random()].concat().chars().take(40).collect(),
            stats: Stats::new(commands.all().iter().map(|command| command.name)),
            diagnostics: Arc::default(),
            monitors: Arc::default(),
            started: env.clock.monotonic(),
        }
    }
}
