//! The configuration of a simulated node.

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kvs_core::env::Env;
use kvs_rng::hash::Hashing;
use kvs_rng::log::core::Limits;
use kvs_rng::node::{CollectionPace, NodeConfig};

use crate::net::{PORT, Proxy, SimNetwork, address_of};
use crate::random::Draw;
use crate::rules::Rule;
use crate::world::{Machine, World};

/// Few buckets, so that nodes share most of them and start quickly.
const BUCKETS: u32 = 32;
const VIRTUAL_NODES: u32 = 8;

/// Limits for logs that hold only a few entries.
const SHORT_LOGS: Limits = Limits {
    message_bytes: 512,
    held_bytes: 512,
    trim_entries: 2,
    trim_bytes: 1 << 10,
    ..Limits::DEFAULT
};

/// The time without a heartbeat from a backup after which the ring accepts writes again.
const SAVER_SILENCE: Duration = Duration::from_secs(8);

/// The pause between two scrubs if a disk goes bad. Clients find some damage first, and the scrub finds the rest.
const SCRUB_INTERVAL: Duration = Duration::from_secs(8);

/// Returns the configuration for the given start of node `index`.
pub(super) fn config(
    world: &World,
    index: usize,
    start: u64,
    machine: &Machine,
    env: Env,
) -> Result<NodeConfig, Box<dyn Error>> {
    let address = |ip: IpAddr| SocketAddr::new(ip, PORT);
    let mut config =
        NodeConfig::new(machine.node_name(index), address(Ipv4Addr::UNSPECIFIED.into()));
    config.advertise = Some(address(address_of(index)));
    config.allow_unprotected = true;
    config.allow_weak_quorum = true;
    config.saver_silence = SAVER_SILENCE;
    config.zone = world.scenario.zone_of(index);
    if index == 0 {
        // The quorum may have changed by a later start.
        let is_fixed = start == 0 && !world.scenario.has_automatic_quorum;
        config.quorum = is_fixed.then_some(world.scenario.quorum);
        config.hashing = Some(Hashing::new(32, BUCKETS)?);
        config.virtual_nodes = Some(VIRTUAL_NODES);
    } else {
        config.join = vec![address(address_of(0)).to_string()];
    }
    let first = world.scenario.nodes - world.scenario.late;
    if machine.wiped.load(Ordering::SeqCst) || index >= first {
        let others = (0..world.scenario.nodes).filter(|other| *other != index);
        config.join = others.map(|other| address(address_of(other)).to_string()).collect();
    }
    config.boot_id = Some(format!("boot {}", machine.boots.load(Ordering::SeqCst)));
    config.network = Arc::new(network(world, index, start));
    config.env = env;
    config.read_lease = world.scenario.read_lease;
    config.collections = CollectionPace { every: world.scenario.collects_every, rows: 1 };
    if world.scenario.has_bad_disk() {
        config.scrub_interval = SCRUB_INTERVAL;
    }
    if world.scenario.short_logs {
        config.log_limits = SHORT_LOGS;
    }
    if world.scenario.short_logs && world.scenario.shipping.is_none_or(|it| it.is_standby) {
        // A short absence is replayed from disk, and a longer one needs a snapshot.
        config.log_retention = 2 << 10;
    }
    if world.scenario.without == Some(Rule::Patience) {
        config.disk_patience = Duration::ZERO;
    }
    Ok(config)
}

fn network(world: &World, index: usize, start: u64) -> SimNetwork {
    SimNetwork {
        here: address_of(index),
        links: world.links.clone(),
        noise: world.noise.clone(),
        draw: Draw::new(world.scenario.seed, &format!("network {index} start {start}")),
        proxy: (world.scenario.once || world.scenario.without == Some(Rule::Relays)).then(|| {
            Proxy {
                world: world.clone(),
                node: index,
                draw: Draw::new(world.scenario.seed, &format!("proxy {index} start {start}")),
            }
        }),
    }
}
