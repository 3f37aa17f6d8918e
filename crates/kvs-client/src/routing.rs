//! Sends a command to the server that owns its entity, so that it needn't be forwarded.
//!
//! A busy client regularly asks each of its servers what that server owns (`RING.OWNED`). It never learns a new address. Any server
//! serves any key, so a stale or missing hint only costs a hop. The links to owners are separate from the pool's other links, and
//! never fail over.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::Database;
use kvs_core::bucket::Hashing;
use kvs_core::env::spawn;
use parking_lot::Mutex;
use redis::cmd;
use serde::Deserialize;
use tokio::time::Instant;

use crate::{Address, CONNECTIONS_MAX, Link};

/// A refresh needs this many commands since the last one, so that a quiet client asks rarely.
const REFRESH_COMMANDS: u32 = 100;
/// The minimum time between two refreshes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// Hints expire this long after a refresh became possible, because an address may have been reused.
const OVERDUE_MAX: Duration = Duration::from_secs(50);

/// A server's reply to `RING.OWNED`.
#[derive(Default, Deserialize)]
struct Hint {
    cluster: String,
    hash_length: u8,
    buckets: u32,
    hash_tags: bool,
    /// In ascending order.
    owned: Vec<u32>,
    databases: Vec<u8>,
}

impl Hint {
    async fn fetch(link: &mut Link) -> Option<Self> {
        let server = link.connection().await.ok()?;
        serde_json::from_str(&server.query::<String>(&cmd("RING.OWNED"), false).await.ok()?).ok()
    }

    /// Returns the bucket of a stored name, or `None` if the server has reported no ring.
    fn bucket(&self, name: &[u8]) -> Option<u32> {
        let hashing = Hashing::new(self.hash_length, self.buckets).ok()?;
        Some(if self.hash_tags { hashing } else { hashing.without_groups() }.bucket(name).0)
    }

    fn claims(&self, database: Database, bucket: u32) -> bool {
        match database.number() {
            0 => self.owned.binary_search(&bucket).is_ok(),
            number => self.databases.contains(&number),
        }
    }
}

/// What a client knows about one server.
struct Server {
    address: Address,
    hint: Hint,
    idle: Vec<Link>,
}

/// A link to the server with the index `server`.
pub(crate) struct Route {
    pub(crate) server: usize,
    pub(crate) link: Link,
}

/// The hints of a pool's servers, and the links to them.
pub(crate) struct Routing {
    /// In the order of the pool's addresses.
    servers: Mutex<Vec<Server>>,
    password: Option<String>,
    reply_timeout: Duration,
    /// The number of commands since the last refresh, and the earliest time for the next one.
    refresh: Mutex<(u32, Instant)>,
}

impl Routing {
    /// Returns `None` unless there are several servers to choose from.
    pub(crate) fn new(
        addresses: &[Address],
        password: Option<String>,
        reply_timeout: Duration,
    ) -> Option<Arc<Self>> {
        let server = |address| Server { address, hint: Hint::default(), idle: Vec::new() };
        let servers = Mutex::new(addresses.iter().cloned().map(server).collect());
        let refresh = Mutex::new((0, Instant::now()));
        (addresses.len() > 1).then(|| Arc::new(Self { servers, password, reply_timeout, refresh }))
    }

    /// Returns a link to the owner of the stored name `name`, for a command that would otherwise go to the server `usual`. Starts a
    /// refresh of the hints if one is due.
    pub(crate) fn route(self: &Arc<Self>, name: &[u8], usual: usize) -> Option<Route> {
        if self.count_command() {
            let servers = self.servers.lock().len();
            for route in (0..servers).filter_map(|server| self.route_to(server)) {
                spawn(self.clone().refresh(route));
            }
        }
        self.route_to(self.owner(name, usual)?)
    }

    /// Keeps a working link for later commands.
    pub(crate) fn release(&self, Route { server, link }: Route) {
        let mut servers = self.servers.lock();
        if let Some(server) = servers.get_mut(server).filter(|it| it.idle.len() < CONNECTIONS_MAX) {
            server.idle.push(link);
        }
    }

    /// Stops routing to a server until the next refresh.
    pub(crate) fn forget(&self, route: &Route) {
        if let Some(Server { hint, idle, .. }) = self.servers.lock().get_mut(route.server) {
            hint.owned.clear();
            hint.databases.clear();
            idle.clear();
        }
    }

    /// Counts a command, drops expired hints, and returns whether a refresh is due.
    fn count_command(&self) -> bool {
        let (commands, earliest) = &mut *self.refresh.lock();
        *commands = commands.saturating_add(1);
        let now = Instant::now();
        if now >= *earliest + OVERDUE_MAX {
            for Server { hint, idle, .. } in self.servers.lock().iter_mut() {
                (*hint, *idle) = Default::default();
            }
        }
        let is_due = *commands >= REFRESH_COMMANDS && now >= *earliest;
        if is_due {
            (*commands, *earliest) = (0, now + REFRESH_INTERVAL);
        }
        is_due
    }

    async fn refresh(self: Arc<Self>, mut route: Route) {
        let Some(hint) = Hint::fetch(&mut route.link).await else { return self.forget(&route) };
        if let Some(server) = self.servers.lock().get_mut(route.server) {
            server.hint = hint;
        }
        self.release(route);
    }

    /// Only the cluster of `usual` counts, because the addresses may include a standby or a former primary.
    fn owner(&self, name: &[u8], usual: usize) -> Option<usize> {
        let servers = self.servers.lock();
        let usual = &servers.get(usual)?.hint;
        let (database, bucket) = (Database::of(name), usual.bucket(name)?);
        let is_owner = |hint: &Hint| hint.cluster == usual.cluster && hint.claims(database, bucket);
        servers.iter().position(|server| is_owner(&server.hint))
    }

    fn route_to(&self, server: usize) -> Option<Route> {
        let mut servers = self.servers.lock();
        let Server { address, idle, .. } = servers.get_mut(server)?;
        let link = idle.pop().unwrap_or_else(|| {
            Link::new(slice::from_ref(address), self.password.as_deref(), 0)
                .answering_within(self.reply_timeout)
        });
        Some(Route { server, link })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn routing() -> Arc<Routing> {
        Routing::new(&vec!["127.0.0.1:1".parse().unwrap(); 3], None, Duration::ZERO).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_refresh_needs_both_commands_and_time() {
        let routing = routing();
        let refreshes = |commands| (0..commands).filter(|_| routing.count_command()).count();
        assert_eq!((refreshes(99), refreshes(1), refreshes(1_000)), (0, 1, 0));
        tokio::time::advance(REFRESH_INTERVAL).await;
        assert_eq!(refreshes(1), 1);
        tokio::time::advance(REFRESH_INTERVAL).await;
        assert_eq!((refreshes(99), refreshes(1)), (0, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_stays_in_its_cluster_and_ignores_failed_owners_and_old_hints() {
        let routing = routing();
        let claims = [("old", vec![0]), ("new", vec![]), ("new", vec![0])];
        for (server, (cluster, owned)) in routing.servers.lock().iter_mut().zip(claims) {
            let cluster = cluster.to_owned();
            server.hint = Hint { cluster, hash_length: 8, buckets: 1, owned, ..Hint::default() };
        }
        let owners = || [0, 1, 2].map(|usual| routing.owner(b"key", usual));
        assert_eq!(owners(), [Some(0), Some(2), Some(2)]);
        routing.forget(&routing.route_to(2).unwrap());
        assert_eq!(owners(), [Some(0), None, None]);
        tokio::time::advance(OVERDUE_MAX).await;
        assert!(routing.route(b"key", 0).is_none());
    }
}
