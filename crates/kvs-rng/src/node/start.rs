//! Node startup.
//!
//! A node whose disk has lost writes first restores its own state (`disk/startup.rs`).
//! A node whose ring was stored by an older release first checks that no member still runs it (`migration.rs`).
//!
//! 1. **Identity.** The node reads its id, or generates one in an empty directory. It increments and syncs its
//!    *incarnation*, which counts its starts (`identity.rs`).
//! 2. **Data.** The replica determines how the previous run ended, and whether it needs recovery (`replica/start.rs`).
//! 3. **Network.** The transport, gossip and the layout's Raft start. If the peers are not at their addresses in the
//!    layout, gossip tries the `join` addresses (`address_change.rs`).
//! 4. **Stale-directory check.** The node asks its peers whether its data directory is an old copy
//!    (`stale_directory.rs`). Only then does it open its logs and accept data requests.
//! 5. **Membership.** A node with a stored layout continues, whichever peers are up. A node without one joins through
//!    its seeds (`join.rs`), or bootstraps a cluster (`bootstrap.rs`). A node without seeds then watches for a cluster that
//!    it belonged to (`former_cluster.rs`).
//! 6. **Announcement.** If the node's name or address has changed, it proposes that change to the layout.
//! 7. **Migration.** The node raises the ring's format, if an older release has stored it (`migration.rs`).
//! 8. **Clock.** The node compares its clock with those of other members (`clock_monitor.rs`).

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use kvs_core::Store;
use kvs_core::env::Background;
use tokio::sync::watch;

use super::address_change::{self, Announcement};
use super::backup::{Registry, Snapshots};
use super::checkpoints::Checkpoints;
use super::clock_monitor::ClockMonitor;
use super::config::{NodeConfig, READ_LEASE};
use super::disk::{self, DiskSupervisor};
use super::dispatcher::Dispatcher;
use super::error::NodeError;
use super::former_cluster::{self, FormerClusterCheck};
use super::gc::GarbageCollector;
use super::health::Health;
use super::identity::Identity;
use super::join::Joiner;
use super::layouts::LayoutManager;
use super::link::{Link, PeerClient, Replicas};
use super::own_incarnations::OwnIncarnations;
use super::peer_incarnations::PeerIncarnations;
use super::quorum_decision::QuorumDecision;
use super::rebalancer::Rebalancer;
use super::relay::Relay;
use super::ring_clock::RingClock;
use super::routes::RouteFinder;
use super::seeds::Seeds;
use super::stale_directory::StaleDirectoryCheck;
use super::{
    Node, admission, bucket_cleanup, event_loop, freeze, idle_sync, join, migration, open_ports,
    read_only, releases,
};
use crate::bucket_store::BucketStores;
use crate::consensus::{self, Consensus, FoundError};
use crate::coordinator::{Coordinator, Ring};
use crate::hints::Hints;
use crate::identity::ClusterId;
use crate::layout::{Layout, MEMBERS_MAX, Member, Quorum, QuorumRule, QuorumSetting};
use crate::log::{self, Logs};
use crate::membership::{self, Membership};
use crate::peers::Layouts;
use crate::replica::{Condition, Replica};
use crate::scheduling::SchedulingDelay;
use crate::transport::{self, PROTOCOL, Transport};
use crate::version::{AHEAD_MAX, HybridClock, VersionVector};

/// Closes the transport and the logs on drop. The request handlers hold the transport, so reference counting alone
/// would never close it.
pub(super) struct CloseOnDrop(Transport, OnceLock<Logs>, Arc<PeerIncarnations>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
        self.2.close();
        if let Some(logs) = self.1.get() {
            logs.close();
        }
    }
}

pub(super) async fn start(store: &Store, mut config: NodeConfig) -> Result<Node, NodeError> {
    open_ports::check(&config)?;
    let quorum = config.quorum.unwrap_or_default();
    quorum.check(config.allow_weak_quorum)?;
    if !config.read_lease.is_zero() && !READ_LEASE.contains(&config.read_lease) {
        return Err(NodeError::ReadLease { found: config.read_lease });
    }
    disk::startup::open(store).await?;
    let stored_layout = consensus::held_layout(store).await?;
    if let Some(layout) = &stored_layout {
        migration::check_members(&config, layout).await?;
        if layout.members().len() == 1 {
            let is_intended = config.keep_new_cluster && config.join.is_empty();
            former_cluster::check_stored(store, is_intended).await?;
        }
    }
    let starts_alone = stored_layout.is_none() && config.join.is_empty();
    if starts_alone && config.requires_bootstrap && !config.bootstrap {
        return Err(NodeError::NoCluster);
    }
    let mut identity = Identity::next(store, &config.env, &config.cluster_name).await?;
    let id = identity.node;
    let store = &idle_sync::store(store, identity.incarnation).await?;
    if stored_layout.is_none() && !config.join.is_empty() {
        // No majority has confirmed the time of an embedded store, so it must not reach the ring.
        store.forget_time()?;
    }
    let ring_clock = RingClock::new(config.env.clock.clone(), store.expiry_horizon().cloned());
    let ring_clock = Arc::new(ring_clock);
    let store = &store.with_clock(ring_clock.steady.clone());
    config.env.clock = ring_clock.steady.clone();
    let hybrid = Arc::new(HybridClock::new(&config.env, AHEAD_MAX));
    disk::startup::prepare(store, &identity, stored_layout.as_ref()).await?;
    let (checkpoints, store) = &Checkpoints::open(store, stored_layout.is_some()).await?;
    let replica =
        Replica::open(store, id, hybrid.clone(), config.boot_id.clone(), store.is_durable())
            .await?;

    let hints = Hints::open(store).await?;
    let incarnations = PeerIncarnations::open(store, &replica).await?;

    let version = config.version.clone();
    let dispatcher = Arc::new(Dispatcher {
        version: version.clone(),
        quorum: config.quorum,
        ..Dispatcher::default()
    });
    let keys = dispatcher.keys.clone();
    keys.set(&config.gossip_keys);
    let delay = SchedulingDelay::default();
    let measuring = Background::run(delay.clone().measure());
    let mut transport_config = transport_config(&config, &identity);
    let mut visitor = transport_config.clone();
    transport_config.delay = delay.clone();
    transport_config.door = Some(incarnations.clone());
    let transport = Transport::start(
        transport_config,
        config.network.clone(),
        config.env.clone(),
        dispatcher.clone(),
    )
    .await?;
    let closing = CloseOnDrop(transport.clone(), OnceLock::new(), incarnations.clone());
    let address = advertised(&config, transport.local_address());
    // Check before gossip starts, so that a copy can't displace the running node.
    join::check_moved(&transport, stored_layout.as_ref(), id, address).await?;
    let membership = Membership::start(
        membership_config(&config, &identity, address, transport.local_address()),
        &*config.network,
        &config.env,
    )
    .await?;
    membership.allow_for(delay);
    let membership = Arc::new(membership);
    let client = PeerClient::new(&transport, &membership);
    let consensus = Consensus::start_on(
        consensus::Disk::new(store).with_patience(config.disk_patience),
        id,
        Arc::new(Link(client.clone())),
        admission::admission(&client, &dispatcher, id),
        &config.env,
        config.consensus.clone(),
    )
    .await?;
    let consensus = Arc::new(consensus);
    let layouts = Arc::new(LayoutManager::new(consensus.clone(), replica.clone(), store));
    // These are the only calls that set them.
    let _ = dispatcher.consensus.set(consensus.clone());
    let _ = dispatcher.clock.set(ring_clock.clone());
    let _ = dispatcher.relay.set(Relay { client: client.clone(), layouts: layouts.clone() });
    let _ = dispatcher.replica.set(replica.clone());
    let _ = dispatcher.incarnations.set(incarnations.clone());

    let me = Member {
        zone: config.zone.clone(),
        weight: config.weight,
        ..Member::new(id, &config.name, address)
    };
    let seeds = || Seeds::new(config.join.clone(), config.network.clone());
    let routes = RouteFinder {
        id,
        client: client.clone(),
        dispatcher: dispatcher.clone(),
        layouts: layouts.clone(),
    };
    let mut background = vec![
        measuring,
        Background::run(idle_sync::mark(store.clone())),
        Background::run(routes.run()),
    ];
    if stored_layout.is_some() && !config.join.is_empty() {
        let finding = address_change::find_others(seeds(), membership.clone(), layouts.clone(), id);
        background.push(Background::run(finding));
    }
    let peers = Arc::new(Replicas { client: client.clone(), layouts: layouts.clone() });
    let coordinator = Coordinator::new(
        id,
        replica.clone(),
        peers.clone(),
        layouts.clone(),
        hints,
        config.env.clone(),
        config.gather_timeout,
    );
    coordinator.limit_transfers(config.transfer_rate);
    let own = OwnIncarnations::begin(store, identity.incarnation, &config.env).await?;
    let mut stale_check = layouts.current().map(|layout| {
        StaleDirectoryCheck::new(&client, &replica, &incarnations, own, checkpoints, &layout)
    });
    if let Some(stale_check) = &mut stale_check {
        stale_check.ask().await;
    }
    background
        .extend(stale_check.map(|stale_check| Background::run(stale_check.ask_until_answered())));
    let checkpointing = checkpoints.clone().run(client.clone(), replica.clone(), layouts.clone());
    background.push(Background::run(checkpointing));
    let logs = open_logs(store, &config, &identity, &replica, peers, layouts.clone()).await?;
    logs.limit_transfers(config.transfer_rate);
    logs.limit_retention(config.log_retention);
    logs.require_checked_clock(ring_clock.is_checked.clone());
    let _ = closing.1.set(logs.clone());
    let clock = ring_clock.clone();
    logs.share_ring_time(ring_clock.steady.clone(), Box::new(move || clock.jumped_to_ms())).await?;
    // The logs close first, so that the replica's clean-stop marker covers the whole store.
    let bucket_stores: BucketStores =
        Arc::new([Box::new(logs.clone()), Box::new(coordinator.clone())]);
    layouts.begin(&bucket_stores).await.map_err(NodeError::Entering)?;
    // Accept data requests only now, so that no version is assigned before the stale-directory check and the layout.
    let _ = dispatcher.bucket_stores.set(bucket_stores.clone());
    let _ = dispatcher.coordinator.set(coordinator.clone());
    let _ = dispatcher.logs.set(logs.clone());
    let snapshots = Arc::new(Snapshots {
        node: id,
        store: store.clone(),
        env: config.env.clone(),
        client: client.clone(),
        layouts: layouts.clone(),
        replica: replica.clone(),
        logs: logs.clone(),
        resolver: config.resolver.clone(),
        registry: Registry::new(config.saver_silence),
    });
    let _ = dispatcher.snapshots.set(snapshots.clone());
    let disk = Arc::new(DiskSupervisor {
        id,
        store: store.clone(),
        client: client.clone(),
        consensus: consensus.clone(),
        layouts: layouts.clone(),
        coordinator: coordinator.clone(),
        logs: logs.clone(),
        snapshots: snapshots.registry.clone(),
        scrub_interval: config.scrub_interval,
        state: Default::default(),
        working: Default::default(),
    });
    let _ = dispatcher.disk.set(disk.clone());
    let rebalancer = Rebalancer {
        id,
        client: client.clone(),
        dispatcher: dispatcher.clone(),
        consensus: consensus.clone(),
        layouts: layouts.clone(),
        logs: logs.clone(),
    };
    let collector = GarbageCollector {
        id,
        client: client.clone(),
        dispatcher: dispatcher.clone(),
        consensus: consensus.clone(),
        layouts: layouts.clone(),
        pace: config.collections,
        marks: VersionVector::default(),
    };
    let events = event_loop::run(
        id,
        membership.clone(),
        layouts.clone(),
        bucket_stores.clone(),
        incarnations,
        ring_clock.clone(),
    );
    let ring = Ring::new(coordinator.clone(), config.resolver.clone());
    background.extend([
        coordinator.replaying(),
        coordinator.comparing(),
        coordinator.receiving(),
        logs.spread_owners(),
        logs.copying_records(Arc::new(ring.clone())),
        Background::run(replica.dirty_keys().clone().clean_up()),
        Background::run(events),
        Background::run(disk.clone().watch_stalls()),
        Background::run(disk.clone().maintain()),
        Background::run(freeze::watch(
            dispatcher,
            consensus.clone(),
            layouts.clone(),
            bucket_stores.clone(),
        )),
        Background::run(layouts.clone().follow()),
        Background::run(rebalancer.run()),
        Background::run(collector.run()),
        Background::run(read_only::watch(
            id,
            consensus.clone(),
            layouts.clone(),
            config.saver_silence,
            transport.delay.clone(),
        )),
        Background::run(bucket_cleanup::remove(
            id,
            layouts.clone(),
            bucket_stores.clone(),
            logs.clone(),
        )),
    ]);
    background.extend(bucket_stores.iter().map(|bucket_store| bucket_store.recovering()));

    // A node that was killed during its join may have received only the layouts from before it was added.
    let may_be_joining = identity.cluster.is_none() && !config.join.is_empty();
    let held = layouts.current();
    let layout = match held.clone().filter(|it| !may_be_joining || it.member(id).is_some()) {
        Some(layout) if check_cluster(&config, &identity, &layout).is_ok() => layout,
        // The ring's settings may have changed to match while this node was down.
        Some(layout) => {
            layouts.fetch_newest(id).await;
            layouts.newest().unwrap_or(layout)
        }
        None if config.join.is_empty() => bootstrap(&config, &consensus, me.clone()).await?,
        None => {
            let joiner = Joiner {
                config: &config,
                transport: &transport,
                membership: &membership,
                consensus: &consensus,
                bucket_stores: &bucket_stores,
                me: &me,
                check: &|layout| check_joinable(&config, held.as_deref(), layout),
            };
            match joiner.join(seeds()).await? {
                Some(layout) => layout,
                None => bootstrap(&config, &consensus, me.clone()).await?,
            }
        }
    };
    layouts.enter().await;
    check_cluster(&config, &identity, &layout)?;
    transport.set_cluster(layout.cluster());
    if identity.cluster.is_none() {
        identity.cluster = Some(layout.cluster());
        identity.save(store).await?;
    }
    let (found, former_cluster) = watch::channel(None);
    if starts_alone && !config.keep_new_cluster {
        visitor.advertise = Some(address);
        let check = FormerClusterCheck {
            me: me.clone(),
            visitor,
            network: config.network.clone(),
            membership: membership.clone(),
            layouts: layouts.clone(),
            store: store.clone(),
            bucket_stores: bucket_stores.clone(),
        };
        background.push(Background::run(check.run(found)));
    }
    let announcement = Announcement { consensus: consensus.clone(), layouts: layouts.clone(), me };
    background.extend(announcement.announce().await?);
    let decision = QuorumDecision {
        id,
        configured: config.quorum,
        client: client.clone(),
        consensus: consensus.clone(),
        layouts: layouts.clone(),
    };
    background.push(Background::run(decision.run()));
    if !layout.is_served() {
        migration::migrate(id, &consensus, &layouts).await;
        background.push(Background::run(migration::retry(id, consensus.clone(), layouts.clone())));
    }

    let skewed = BTreeSet::new();
    let mut clocks =
        ClockMonitor { id, clock: ring_clock, hybrid, client, layouts: layouts.clone(), skewed };
    clocks.start(&layout).await;
    background.push(Background::run(clocks.clone().run()));

    let health = Health {
        former_cluster,
        disk: disk.clone(),
        transport: transport.clone(),
        membership: membership.clone(),
        store: store.clone(),
        consensus: consensus.clone(),
        ring: ring.clone(),
        logs: logs.clone(),
        bucket_stores: bucket_stores.clone(),
    };
    background.push(Background::run(health.clone().watch()));
    Ok(Node {
        id,
        store: store.clone(),
        env: config.env,
        transport,
        membership,
        consensus,
        layouts,
        replica,
        ring,
        logs,
        bucket_stores,
        snapshots,
        disk,
        health,
        clocks,
        keys,
        version,
        stored_format: stored_layout.map(|layout| layout.format()),
        releases: releases::KnownReleases::default(),
        _closing: closing,
        _background: background,
    })
}

/// Opens the logs of the node's buckets.
async fn open_logs(
    store: &Store,
    config: &NodeConfig,
    identity: &Identity,
    replica: &Replica,
    peers: Arc<Replicas>,
    layouts: Arc<LayoutManager>,
) -> Result<Logs, NodeError> {
    let replica = replica.clone();
    // A replica that is catching up still has every write that it acknowledged.
    let may_have_lost = !matches!(replica.condition(), Condition::Clean | Condition::CatchingUp);
    // The logs can't account for a loss that is detected after this point.
    let had_found = replica.has_found_loss();
    if had_found {
        Logs::lose_promises(store).await?;
    }
    let is_sound = move || {
        replica.condition() != Condition::OldFolder && (had_found || !replica.has_found_loss())
    };
    let start = log::Start {
        node: identity.node,
        incarnation: identity.incarnation,
        may_have_lost,
        is_sound: Box::new(is_sound),
        read_lease: config.read_lease,
    };
    let (limits, env) = (config.log_limits, config.env.clone());
    Ok(Logs::open_with(store, start, limits, peers, layouts, env).await?)
}

fn transport_config(config: &NodeConfig, identity: &Identity) -> transport::Config {
    let mut transport = transport::Config::new(
        identity.node,
        identity.incarnation,
        config.cluster_name.as_str(),
        config.listen,
    );
    transport.protocols = PROTOCOL..=PROTOCOL;
    transport.advertise = config.advertise;
    transport.cluster = identity.cluster;
    transport.keep_alive = config.keep_alive;
    // Replication must not queue behind the forwarded calls that wait for it.
    transport.requests_in_flight_max = 2 * crate::log::FORWARDED_CALLS_MAX;
    transport.security = config.security.clone();
    transport
}

/// Returns the address that peers use. If its port is 0, the bound port replaces it.
fn advertised(config: &NodeConfig, bound: SocketAddr) -> SocketAddr {
    let wanted = config.advertise.unwrap_or(bound);
    let port = if wanted.port() == 0 { bound.port() } else { wanted.port() };
    SocketAddr::new(wanted.ip(), port)
}

fn membership_config(
    config: &NodeConfig,
    identity: &Identity,
    address: SocketAddr,
    bound: SocketAddr,
) -> membership::Config {
    // Gossip uses the same port number as TCP.
    let bind = SocketAddr::new(config.listen.ip(), bound.port());
    membership::Config {
        advertise: Some(address),
        keys: config.gossip_keys.clone(),
        timing: config.timing,
        ..membership::Config::new(identity.node, identity.incarnation, &config.cluster_name, bind)
    }
}

async fn bootstrap(
    config: &NodeConfig,
    consensus: &Consensus,
    me: Member,
) -> Result<Arc<Layout>, NodeError> {
    let layout = Layout::found(
        ClusterId::new(&config.env),
        &config.cluster_name,
        config.hashing.unwrap_or_default(),
        config.virtual_nodes(),
        // All seeds have answered, and are about to join.
        config.quorum.unwrap_or(Quorum::for_members(config.join.len())),
        me,
    )?
    .bootstrapped(QuorumRule::of(config.quorum.is_none()));
    let founded = consensus.found(layout).await;
    // An earlier start may have bootstrapped the cluster before it crashed.
    let existing = consensus.layout().borrow().clone();
    match (founded, existing) {
        (Err(FoundError::Exists), Some(layout)) => Ok(layout),
        (founded, _) => Ok(founded?),
    }
}

/// Checks that the node's identity and settings match the layout.
fn check_cluster(
    config: &NodeConfig,
    identity: &Identity,
    layout: &Layout,
) -> Result<(), NodeError> {
    if let Some(expected) = identity.cluster
        && expected != layout.cluster()
    {
        return Err(NodeError::MixedFolder { found: layout.cluster(), expected });
    }
    if layout.member(identity.node).is_none() {
        return Err(NodeError::Removed { node: identity.node });
    }
    check_settings(config, layout)
}

/// Checks the settings of a node that is about to join, which may raise an automatic quorum. An earlier attempt may have
/// left the layout `held`.
fn check_joinable(
    config: &NodeConfig,
    held: Option<&Layout>,
    layout: &Layout,
) -> Result<(), NodeError> {
    if let Some(held) = held.filter(|held| held.cluster() != layout.cluster()) {
        return Err(NodeError::JoinsAnother { began: held.cluster(), found: layout.cluster() });
    }
    match (layout.quorum_setting(), config.quorum) {
        (found @ QuorumSetting::Automatic, Some(given))
            if given != Quorum::for_members(MEMBERS_MAX) =>
        {
            Err(NodeError::QuorumDiffers { found, given })
        }
        _ => check_settings(config, layout),
    }
}

/// Checks that each configured cluster-wide setting matches the layout.
fn check_settings(config: &NodeConfig, layout: &Layout) -> Result<(), NodeError> {
    let differs = |what, found: String, given: Option<String>| match given {
        Some(given) if given != found => Err(NodeError::Differs { what, found, given }),
        _ => Ok(()),
    };
    if let Some(given) = config.quorum.filter(|given| *given != layout.quorum()) {
        return Err(NodeError::QuorumDiffers { found: layout.quorum_setting(), given });
    }
    let hashing = layout.hashing();
    differs(
        "number of buckets",
        hashing.buckets().to_string(),
        config.hashing.map(|it| it.buckets().to_string()),
    )?;
    differs(
        "hash length",
        hashing.hash_length().to_string(),
        config.hashing.map(|it| it.hash_length().to_string()),
    )?;
    differs(
        "number of virtual nodes",
        layout.virtual_nodes().to_string(),
        config.virtual_nodes.map(|it| it.to_string()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bootstrap_resumes_after_a_crash() {
        let config = NodeConfig::new("ada", "127.0.0.1:0".parse().unwrap());
        let node = Node::start(&Store::memory(), config.clone()).await.unwrap();
        let me = Member::new(node.id(), "ada", node.address());
        let founded = bootstrap(&config, &node.consensus, me).await.unwrap();
        assert_eq!(Some(founded), node.layout());
    }
}
