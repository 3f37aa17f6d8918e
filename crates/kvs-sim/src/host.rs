//! The software on a simulated machine: a real node, and the clients that use it.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{Either, join3, select};
use kvs_core::env::{Background, Env};
use kvs_core::{Durability, Store};
use kvs_rng::hash::Hashing;
use kvs_rng::log::core::Limits;
use kvs_rng::node::{CollectionPace, Node, NodeConfig};
use tokio::time::{sleep, timeout};

use crate::backup;
use crate::boards::BoardClient;
use crate::client::Client;
use crate::entities::{self, EntityClient};
use crate::net::{PORT, Proxy, SimNetwork, address_of};
use crate::random::Draw;
use crate::rules::Rule;
use crate::workloads::Context;
use crate::world::{Machine, Phase, ROUNDS, Report, World};
use crate::{admin_requests, probes};

/// The polling interval for the simulation's phase.
const PERIOD: Duration = Duration::from_millis(50);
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

/// How long a node tries to leave before it runs its other checks again.
const LEAVING: Duration = Duration::from_millis(500);
/// The time without a heartbeat from a backup after which the ring accepts writes again.
const SAVER_SILENCE: Duration = Duration::from_secs(8);
/// The delay before a failed start is retried.
const RESTART: Duration = Duration::from_secs(1);

/// Runs node `index` until its process exits. A start that fails on a full disk is retried, as a service manager would.
pub(crate) async fn run(world: World, index: usize) -> turmoil::Result {
    let Some(machine) = world.machines.get(index).cloned() else { return Ok(()) };
    while !machine.is_there.load(Ordering::SeqCst) {
        sleep(PERIOD).await;
    }
    while !machine.has_left.load(Ordering::SeqCst) {
        let refused = machine.disk.refused();
        match start(&world, index, &machine).await {
            Err(_) if machine.disk.refused() > refused => sleep(RESTART).await,
            ended => return ended,
        }
    }
    Ok(())
}

async fn start(world: &World, index: usize, machine: &Machine) -> turmoil::Result {
    let start = machine.starts.fetch_add(1, Ordering::SeqCst);
    let draw = Draw::new(world.scenario.seed, &format!("node {index} start {start}"));
    let env = Env { clock: Arc::new(machine.clock.clone()), random: Arc::new(draw.clone()) };
    let durability = if world.scenario.durable { Durability::Always } else { Durability::Interval };
    let store = Store::new(machine.disk.clone(), durability, env.clone());
    let network = SimNetwork {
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
    };
    let mut config = config(world, index, start, machine)?;
    config.boot_id = Some(format!("boot {}", machine.boots.load(Ordering::SeqCst)));
    config.network = Arc::new(network);
    config.env = env.clone();
    config.read_lease = world.scenario.read_lease;
    config.collections = CollectionPace { every: world.scenario.collects_every, rows: 1 };
    if world.scenario.short_logs {
        config.log_limits = SHORT_LOGS;
        // A short absence is replayed from disk, and a longer one needs a snapshot.
        config.log_retention = 2 << 10;
    }
    if world.scenario.without == Some(Rule::Patience) {
        config.disk_patience = Duration::ZERO;
    }
    let node = Node::start(&store, config).await?;
    if world.scenario.without == Some(Rule::SlowTransfers) {
        node.logs().ignore_transfers();
    }
    let kvs = entities::start(node, world.scenario.without);
    let (node, entities) = (kvs.node().ok_or("the store has no node")?, kvs.entities().clone());
    let probes = probes::run(world, index, node, &entities);
    let context = Context::new(world, index, start, &kvs, &env);
    let boards = |name: &str| {
        BoardClient::new(world, &entities, index, &format!("{name} of node {index} start {start}"))
    };
    let entities = |name: &str| {
        let name = format!("{name} of node {index} start {start}");
        EntityClient::new(world, entities.clone(), env.clone(), index, &name)
    };
    let backups = backup::Operator {
        world: world.clone(),
        machine: machine.clone(),
        node,
        client: Client::new(world, node.ring().clone(), index, start, usize::MAX - 1),
        entities: entities("operator"),
    };
    let operators = join3(backups.work(), admin_requests::carry_out(world, node, index), probes);
    match select(
        pin!(serve(world, index, start, node, &context, entities, boards)),
        pin!(operators),
    )
    .await
    {
        Either::Left((ended, _)) => ended,
        Either::Right(_) => Ok(()),
    }
}

fn config(
    world: &World,
    index: usize,
    start: u64,
    machine: &Machine,
) -> Result<NodeConfig, Box<dyn std::error::Error>> {
    let address = |ip: IpAddr| SocketAddr::new(ip, PORT);
    let mut config =
        NodeConfig::new(machine.node_name(index), address(Ipv4Addr::UNSPECIFIED.into()));
    config.advertise = Some(address(address_of(index)));
    config.allow_unprotected = true;
    config.allow_weak_quorum = true;
    config.saver_silence = SAVER_SILENCE;
    if index == 0 {
        // The quorum may have changed by a later start.
        config.quorum = (start == 0).then_some(world.scenario.quorum);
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
    Ok(config)
}

/// Starts the clients and the final reads as the simulation's phases require.
async fn serve(
    world: &World,
    index: usize,
    start: u64,
    node: &Node,
    context: &Context,
    entities: impl Fn(&str) -> EntityClient,
    boards: impl Fn(&str) -> Option<BoardClient>,
) -> turmoil::Result {
    let mut clients = Vec::new();
    let (mut serves, mut read) = (false, 0);
    loop {
        match world.phase() {
            Phase::Working
                if clients.is_empty() && world.scenario.only.is_none_or(|only| only == index) =>
            {
                for number in 0..world.scenario.clients {
                    let client = Client::new(world, node.ring().clone(), index, start, number);
                    clients.push(Background::run(client.work()));
                    if !world.scenario.once {
                        clients.push(Background::run(entities(&number.to_string()).work()));
                    }
                }
                clients.extend(boards("worker").map(|client| Background::run(client.work())));
                if !world.scenario.workloads.is_empty() {
                    clients.push(Background::run(world.workloads.clone().work(context.clone())));
                }
            }
            Phase::Serving if !serves => {
                entities("first caller").call_all().await;
                serves = true;
            }
            Phase::Reading(round) if round > read => {
                let reader = Client::new(world, node.ring().clone(), index, start, usize::MAX);
                let board_reader = boards(&format!("reader {round}"));
                let read_boards = async {
                    match board_reader {
                        Some(reader) if round == ROUNDS => reader.read_all().await,
                        Some(reader) => reader.retry_unknown().await,
                        None => {}
                    }
                };
                join3(reader.read_all(round), read_boards, world.workloads.finish(context, round))
                    .await;
                let reader = entities(&format!("reader {round}"));
                if round == 1 {
                    reader.retry_unknown().await;
                }
                reader.read_all(round).await;
                if round == ROUNDS {
                    reader.read_copies().await;
                }
                read = round;
            }
            _ => {}
        }
        if let Some(machine) = world.machines.get(index) {
            let is_out = if machine.leaves.load(Ordering::SeqCst) {
                // Retried in the next iteration.
                let _ = timeout(LEAVING, node.leave(node.id())).await;
                node.layout().is_some_and(|layout| layout.member(node.id()).is_none())
            } else {
                // A node whose join was cancelled must exit, and may never be notified.
                let has_come = index >= world.scenario.nodes - world.scenario.late;
                has_come && node.layout().is_some_and(|own| world.is_without(node.id(), &own))
            };
            if is_out {
                machine.has_left.store(true, Ordering::SeqCst);
                world.forget(index);
                return Ok(());
            }
        }
        if let (Some(layout), Some(status)) = (node.layout(), node.status().await) {
            let may_be_ill = matches!(world.phase(), Phase::Forming | Phase::Working);
            let unready = if may_be_ill { None } else { node.ready().await.err() };
            let unready = unready.map(|unready| unready.to_string());
            world.report(index, Report { layout, status, unready, serves, read });
        }
        sleep(PERIOD).await;
    }
}
