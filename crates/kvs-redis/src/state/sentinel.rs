//! The services that Sentinel clients see, and the choice of their masters.
//!
//! A service stands for a database, and its master is the server that owns the database. That is only a routing hint: the
//! bucket's log decides who commits, and any other server forwards. So sentinels hold no election. Each applies the same rules
//! to the same [announcements](super::topology):
//!
//! - If no online server owns the database, the master is its first online replica, or else the server with the lowest id.
//! - A failed master is replaced at once. A live one stays until another server has been the better choice for a while.
//! - A server that reaches no majority changes nothing. Clients listen to all sentinels, and would follow it to the wrong side
//!   of a partition.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use kvs::Database;
use kvs::cluster::{Node, NodeId, Owner};
use parking_lot::Mutex;

use super::topology::{Announcement, Endpoint, Topology};

/// The channel that announces a new master.
pub(crate) const SWITCH_MASTER: &str = "+switch-master";
/// A server replaces a live master after being the better choice in this many polls in a row.
const STABLE_POLLS: u8 = 10;
/// No master is replaced for this many polls after a partition, because its links don't all recover at once.
const RECOVERY_POLLS: u8 = 4;

type Servers = BTreeMap<NodeId, Announcement>;

/// The Sentinel state of a server.
pub(crate) struct Sentinel {
    pub(crate) topology: Arc<Topology>,
    /// The database of each service, as clients number it.
    pub(crate) services: BTreeMap<String, Database>,
    view: Mutex<View>,
}

/// What this server has told its clients.
#[derive(Default)]
struct View {
    masters: BTreeMap<String, Master>,
    online: Servers,
    /// What remains of the [`RECOVERY_POLLS`].
    polls_to_skip: u8,
}

struct Master {
    id: NodeId,
    endpoint: Endpoint,
    /// The latest poll's choice, and the number of polls in a row that have made it.
    candidate: (NodeId, u8),
}

/// A change to a service.
pub(crate) struct Event {
    pub(crate) service: String,
    pub(crate) change: Change,
    /// The former master, or the replica that has changed.
    pub(crate) server: Endpoint,
    pub(crate) master: Endpoint,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    MasterReplaced,
    ReplicaDown,
    ReplicaUp,
}

impl Sentinel {
    /// Creates a sentinel with the default services and the `configured` ones, which take precedence.
    pub(crate) fn new(advertised: Option<Endpoint>, configured: &[(String, Database)]) -> Self {
        let mut services = BTreeMap::from([("mymaster".to_owned(), Database::ZERO)]);
        services.extend(Database::all().map(|database| (format!("db{database}"), database)));
        services.extend(configured.iter().cloned());
        let topology = Arc::new(Topology::of_sentinels(advertised));
        Self { topology, services, view: Mutex::default() }
    }

    /// Returns the latest master of `service`, which may have failed since.
    pub(crate) fn master(&self, service: &str) -> Option<NodeId> {
        self.view.lock().masters.get(service).map(|master| master.id)
    }

    /// Polls the other servers, and returns what has changed. The ring serves `database_0` as database 0. `is_down` tells whether
    /// this node has an [outage](super::outage).
    pub(crate) async fn poll(
        &self,
        node: &Node,
        database_0: Database,
        is_down: bool,
    ) -> Vec<Event> {
        self.topology.report(node.id(), owned_databases(node), is_down);
        let has_majority = self.topology.poll(node).await && !is_down;
        let Some(layout) = node.layout() else { return Vec::new() };
        let services = self.services.iter().map(|(name, database)| {
            let database = if database.is_zero() { database_0 } else { *database };
            (name.as_str(), database, layout.replicas(layout.bucket_of(&database.qualify(b""))))
        });
        let online = self.topology.online();
        self.view.lock().update(services, online, has_majority)
    }
}

/// Returns the databases whose next command would run on `node`. Database 0 has no single owner.
fn owned_databases(node: &Node) -> Vec<Database> {
    let owners = node.owners();
    Database::all().skip(1).filter(|it| owners.owner(&it.qualify(b"")) == Owner::Here).collect()
}

impl View {
    /// Applies the result of a poll. Each of the `services` comes with its database and that database's replicas.
    fn update<'a>(
        &mut self,
        services: impl IntoIterator<Item = (&'a str, Database, &'a [NodeId])>,
        online: Servers,
        has_majority: bool,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        self.polls_to_skip =
            if has_majority { self.polls_to_skip.saturating_sub(1) } else { RECOVERY_POLLS };
        if !has_majority || (self.polls_to_skip > 0 && !self.masters.is_empty()) {
            return events;
        }
        let before = mem::replace(&mut self.online, online);
        let online = &self.online;
        for (name, database, replicas) in services {
            let current = self.masters.get(name).map(|master| master.id);
            let Some(best) = Master::choose(database, replicas, online, current) else { continue };
            let Some(master) = self.masters.get_mut(name) else {
                self.masters.insert(name.to_owned(), best);
                continue;
            };
            let former = master.consider(best, online);
            let event = |change: Change, server: &Endpoint| Event {
                service: name.to_owned(),
                change,
                server: server.clone(),
                master: master.endpoint.clone(),
            };
            events.extend(former.map(|it| event(Change::MasterReplaced, &it)));
            for (change, these, those) in
                [(Change::ReplicaDown, &before, online), (Change::ReplicaUp, online, &before)]
            {
                let changed =
                    these.iter().filter(|(id, _)| **id != master.id && !those.contains_key(*id));
                events.extend(changed.map(|(_, it)| event(change, &it.endpoint)));
            }
        }
        events
    }
}

impl Master {
    /// Returns the best of the `online` servers. If several claim the database, the `current` master keeps it.
    fn choose(
        database: Database,
        replicas: &[NodeId],
        online: &Servers,
        current: Option<NodeId>,
    ) -> Option<Self> {
        let ranked = || replicas.iter().chain(online.keys()).copied();
        let owns = |id: &NodeId| online.get(id).is_some_and(|it| it.owns.contains(&database));
        let owner = current.into_iter().chain(ranked()).find(owns);
        let id = owner.or_else(|| ranked().find(|id| online.contains_key(id)))?;
        Some(Self { id, endpoint: online.get(&id)?.endpoint.clone(), candidate: (id, 0) })
    }

    /// Records that `best` is a poll's choice. If it replaces this master, returns the former endpoint.
    fn consider(&mut self, best: Self, online: &Servers) -> Option<Endpoint> {
        let (candidate, polls) = self.candidate;
        let polls = if candidate == best.id { polls.saturating_add(1) } else { 1 };
        self.candidate = (best.id, polls);
        let is_alive = online.get(&self.id).is_some_and(|it| it.endpoint == self.endpoint);
        if is_alive && (best.id == self.id || polls < STABLE_POLLS) {
            return None;
        }
        Some(mem::replace(self, best).endpoint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies a poll for a database whose replicas are the servers 3 and 2. Returns the master and the changes.
    fn poll(
        view: &mut View,
        online: &[u8],
        owners: &[u8],
        has_majority: bool,
    ) -> (u16, Vec<Change>) {
        let (database, id) = (Database::new(1).unwrap(), |n: u8| NodeId::from_bytes([n; 16]));
        let servers = online.iter().map(|n| {
            let endpoint = Endpoint::parse(&format!("host:{n}")).unwrap();
            let owns = Vec::from_iter(owners.contains(n).then_some(database));
            (id(*n), Announcement { endpoint, owns, sentinel_port: None })
        });
        let replicas = [id(3), id(2)];
        let events =
            view.update([("jobs", database, &replicas[..])], servers.collect(), has_majority);
        (view.masters["jobs"].endpoint.port, events.iter().map(|event| event.change).collect())
    }

    #[test]
    fn a_failed_owner_is_replaced_at_once_by_a_replica_or_else_by_any_server() {
        let view = &mut View::default();
        let failover = vec![Change::MasterReplaced, Change::ReplicaDown];
        assert_eq!(poll(view, &[1, 2, 3, 4], &[2], true), (2, vec![]));
        assert_eq!(poll(view, &[1, 3, 4], &[], true), (3, failover.clone()));
        assert_eq!(poll(view, &[1, 4], &[], true), (1, failover));
        assert_eq!(poll(view, &[1, 2, 4], &[2], true), (1, vec![Change::ReplicaUp]));
    }

    #[test]
    fn a_live_master_yields_only_to_a_stable_and_undisputed_owner() {
        let view = &mut View::default();
        for owners in [&[2_u8][..], &[3], &[2], &[], &[2, 3], &[2, 3], &[3]] {
            for _ in 1..STABLE_POLLS {
                assert_eq!(poll(view, &[1, 2, 3], owners, true), (2, vec![]));
            }
        }
        assert_eq!(poll(view, &[1, 2, 3], &[3], true), (3, vec![Change::MasterReplaced]));
    }

    #[test]
    fn a_server_that_is_cut_off_announces_nothing_during_or_after_the_partition() {
        let view = &mut View::default();
        poll(view, &[1, 2, 3], &[2], true);
        for _ in 0..=STABLE_POLLS {
            assert_eq!(poll(view, &[3], &[3], false), (2, vec![]));
        }
        assert_eq!(poll(view, &[1, 3], &[3], true), (2, vec![]));
        for _ in 0..RECOVERY_POLLS {
            assert_eq!(poll(view, &[1, 2, 3], &[2], true), (2, vec![]));
        }
    }
}
