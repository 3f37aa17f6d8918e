//! What all clients of a server share.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use kvs::Kvs;
use kvs::env::{Env, open_files_max};
use tokio::sync::watch;

use super::admission::Budgets;
use super::client::{Client, ClientInfo};
use super::exec::ExecRouter;
use super::key_count::KeyCounter;
use super::memory::Memory;
use super::store::Records;
use crate::frontend::Node;
use crate::frontend::RedisStrings;
use crate::frontend::auth::Passwords;
use crate::frontend::tls::Tls;

/// Most clients at a time, and of the files that the process may have open they take a half at most. One
/// more is told so and disconnected.
const CLIENTS_MAX: usize = 10_000;

/// A store behind the Redis protocol.
pub(crate) struct Server {
    /// The records.
    pub(crate) records: Arc<dyn Records>,
    /// Feeds, sorted sets, leaderboards, registers.
    pub(crate) kvs: Kvs,
    /// Where Redis' strings are kept.
    pub(crate) strings: RedisStrings,
    /// The node, which tells about its ring.
    pub(crate) node: Arc<dyn Node>,
    /// What clients have to give first, if anything.
    pub(crate) passwords: Passwords,
    /// Whether what they say is encrypted.
    pub(crate) tls: Tls,
    /// The time, for `TIME` and for ages.
    pub(crate) env: Env,
    /// Forty hex digits that are this process' own.
    pub(crate) run_id: String,
    /// What has happened so far.
    pub(crate) counters: Counters,
    /// How many keys there are.
    pub(crate) keys: KeyCounter,
    /// Behind which name `RANDOMKEY` looks next.
    pub(crate) random_after: Mutex<Vec<u8>>,
    /// What clients may hold together.
    pub(crate) memory: Memory,
    /// Limits the commands that run at once.
    pub(crate) budgets: Budgets,
    /// Most clients at a time that have not given the password. For one more the oldest is disconnected.
    pub(crate) unauthenticated_max: usize,
    /// Most clients at a time.
    pub(crate) clients_max: usize,
    /// Where transactions go whose keys another node owns.
    pub(crate) exec_router: OnceLock<ExecRouter>,
    /// Whether it stops, for what would go on for long.
    pub(crate) stop: watch::Sender<bool>,
    started: Duration,
    clients: Mutex<BTreeMap<u64, Arc<ClientInfo>>>,
}

/// What has happened since the start.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Connections, the refused ones among them.
    pub(crate) connections: AtomicU64,
    /// Connections that were one too many.
    pub(crate) refused: AtomicU64,
    /// Commands, the refused ones among them.
    pub(crate) commands: AtomicU64,
    /// Error replies.
    pub(crate) errors: AtomicU64,
}

impl Server {
    /// A server of the `records` and entities of `node`. Without a password everybody who can connect may do
    /// everything.
    pub(crate) fn new(
        records: Arc<dyn Records>,
        kvs: Kvs,
        strings: RedisStrings,
        node: Arc<dyn Node>,
        passwords: impl Into<Passwords>,
        env: Env,
    ) -> Self {
        let random = || format!("{:016x}", env.random.next_u64());
        let clients_max = CLIENTS_MAX.min(open_files_max() / 2);
        let run_id: String = [random(), random(), random()].concat().chars().take(40).collect();
        Self {
            records,
            kvs,
            strings,
            node,
            passwords: passwords.into(),
            tls: Tls::default(),
            run_id,
            counters: Counters::default(),
            keys: KeyCounter::default(),
            random_after: Mutex::default(),
            memory: Memory::default(),
            budgets: Budgets::default(),
            unauthenticated_max: clients_max / 2,
            clients_max,
            exec_router: OnceLock::new(),
            stop: watch::Sender::new(false),
            started: env.clock.monotonic(),
            clients: Mutex::default(),
            env,
        }
    }

    /// The same with encrypted connections.
    pub(crate) fn secured(self, tls: Tls) -> Self {
        Self { tls, ..self }
    }

    /// The same for fewer clients.
    #[cfg(test)]
    pub(crate) fn clients_max(self, clients_max: usize) -> Self {
        Self { clients_max, ..self }
    }

    /// The same with less memory for clients, in bytes.
    #[cfg(test)]
    pub(crate) fn memory(self, bytes: usize) -> Self {
        Self { memory: Memory::new(bytes, bytes), ..self }
    }

    /// The same for fewer clients without a password.
    #[cfg(test)]
    pub(crate) fn unauthenticated_max(self, unauthenticated_max: usize) -> Self {
        Self { unauthenticated_max, ..self }
    }

    /// How long it has been up.
    pub(crate) fn uptime(&self) -> Duration {
        self.env.clock.monotonic().saturating_sub(self.started)
    }

    /// Takes in a client; `None` if there are too many.
    pub(crate) fn welcome(
        self: &Arc<Self>,
        from: SocketAddr,
        at: SocketAddr,
    ) -> Option<(Client, Registration)> {
        let id = self.counters.connections.fetch_add(1, Ordering::Relaxed) + 1;
        let info = Arc::new(ClientInfo::new(id, from, at, self.env.clock.monotonic()));
        let mut clients = self.clients();
        let is_refused = clients.len() >= self.clients_max;
        let outcome = if is_refused { "refused" } else { "accepted" };
        metrics::counter!("kvs_redis_connections_total", "outcome" => outcome).increment(1);
        if is_refused {
            self.counters.refused.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        clients.insert(id, info.clone());
        let registration = Registration { server: self.clone(), id };
        Some((Client::new(self.clone(), info), registration))
    }

    /// The clients, by id.
    pub(crate) fn clients(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<ClientInfo>>> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A client's place in the list, which it leaves when this is dropped.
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
