//! The software on a simulated machine: a real node, and the clients and operators that use it.

mod clients;
mod config;
mod time;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{join, join5, select};
use kvs_core::env::Env;
use kvs_core::{Durability, Store};
use kvs_rng::log::Owner;
use kvs_rng::node::{Node, NodeError};
use tokio::time::{sleep, timeout};

use crate::entities::{self, ENTITIES};
use crate::random::Draw;
use crate::rules::Rule;
use crate::scenario::Fault;
use crate::workloads::Context;
use crate::world::{Machine, Phase, Report, World};
use crate::{admin_requests, backup};

/// The polling interval for the simulation's phase.
const PERIOD: Duration = Duration::from_millis(50);
/// How long a node tries to leave before it runs its other checks again.
const LEAVING: Duration = Duration::from_millis(500);
/// The delay before a failed start is retried.
const RESTART: Duration = Duration::from_secs(1);

/// Runs node `index` until its process exits. A start that fails on a full disk or a temporary read error is retried, as a
/// service manager would.
pub(crate) async fn run(world: World, index: usize) -> turmoil::Result {
    let Some(machine) = world.machines.get(index).cloned() else { return Ok(()) };
    while !machine.is_there.load(Ordering::SeqCst) {
        sleep(PERIOD).await;
    }
    while !machine.has_left.load(Ordering::SeqCst) {
        let refused = machine.disk.refused();
        match start(&world, index, &machine).await {
            Err(_) if machine.disk.refused() > refused => sleep(RESTART).await,
            Err(error) => return Err(error),
            Ok(()) => {
                machine.has_left.store(true, Ordering::SeqCst);
                world.forget(index);
            }
        }
    }
    Ok(())
}

/// One run of a node's process.
struct Process<'a> {
    world: &'a World,
    machine: &'a Machine,
    index: usize,
    /// The number of earlier starts.
    start: u64,
    node: &'a Node,
    context: Context,
}

/// Returns whether the node joins during the faults.
fn is_late(world: &World, index: usize) -> bool {
    index >= world.scenario.nodes - world.scenario.late
}

async fn start(world: &World, index: usize, machine: &Machine) -> turmoil::Result {
    let start = machine.starts.fetch_add(1, Ordering::SeqCst);
    let draw = Draw::new(world.scenario.seed, &format!("node {index} start {start}"));
    let env = Env { clock: Arc::new(machine.clock.clone()), random: Arc::new(draw.clone()) };
    let durability = if world.scenario.durable { Durability::Always } else { Durability::Interval };
    let store = Store::new(machine.disk.reopen(), durability, env.clone());
    let config = config::config(world, index, start, machine, env.clone())?;
    let may_be_cancelled = is_late(world, index) && world.scenario.has(|it| *it == Fault::Cancel);
    let node = match Node::start(&store, config).await {
        // While the node was down, it has finished leaving, or its join was cancelled.
        Err(NodeError::Removed { .. })
            if machine.leaves.load(Ordering::SeqCst) || may_be_cancelled =>
        {
            return Ok(());
        }
        started => started?,
    };
    time::resume(world, index, machine, &node);
    if world.scenario.without == Some(Rule::SlowTransfers) {
        node.logs().ignore_transfers();
    }
    let kvs = entities::start(node, world.scenario.without);
    let node = kvs.node().ok_or("the store has no node")?;
    let context = Context::new(world, index, start, &kvs, &env);
    let process = Process { world, machine, index, start, node, context };
    let operators = pin!(join5(
        process.backup_operator().work(),
        backup::take_snapshots(world, machine, index, &kvs),
        admin_requests::carry_out(world, node, index),
        join(world.probes.run(&process.context, &kvs), world.operations.run(&process.context)),
        join(time::keep(world, machine, node), world.shipping.run(&process.context)),
    ));
    // The operators never finish.
    select(pin!(process.serve()), operators).await;

    Ok(())
}

impl Process<'_> {
    /// Starts the clients and the final reads as the simulation's phases require, until the node is no longer a member.
    async fn serve(&self) {
        let (mut clients, mut generation) = (Vec::new(), 0);
        let (mut serves, mut read) = (false, 0);
        loop {
            match self.world.phase() {
                Phase::Working
                    if self.machine.hangs_up.swap(false, Ordering::SeqCst) || generation == 0 =>
                {
                    // This drops the calls of the previous clients.
                    clients.clear();
                    clients.extend(self.start_clients(generation));
                    generation += 1;
                }
                Phase::Serving if !serves => {
                    self.entity_client("first caller").call_all().await;
                    serves = true;
                }
                Phase::Reading(round) if round > read => {
                    self.read(round).await;
                    read = round;
                }
                _ => {}
            }
            if self.is_out().await {
                return;
            }
            self.report(serves, read).await;
            sleep(PERIOD).await;
        }
    }

    /// Tries to leave the ring if that is requested. Returns whether the node is no longer a member.
    async fn is_out(&self) -> bool {
        let Self { world, node, .. } = self;
        if self.machine.leaves.load(Ordering::SeqCst) {
            // Retried in the next call.
            let _ = timeout(LEAVING, node.leave(node.id())).await;
            return node.layout().is_some_and(|layout| layout.member(node.id()).is_none());
        }
        // A node whose join was cancelled must exit, and may never be notified.
        let is_absent = || node.layout().is_some_and(|own| world.is_without(node.id(), &own));
        // A retry of its request may have added the node again since then.
        is_late(world, self.index) && is_absent() && node.catch_up_layout().await && is_absent()
    }

    async fn report(&self, serves: bool, read: u64) {
        let Self { world, node, .. } = self;
        let (Some(layout), Some(status)) = (node.layout(), node.status().await) else { return };
        let may_be_unready = matches!(world.phase(), Phase::Forming | Phase::Working);
        let is_damaged = !may_be_unready && self.machine.disk.is_damaged();
        let unready = if may_be_unready { None } else { node.ready().await.err() };
        let unready = unready.map(|unready| unready.to_string());
        let unready =
            unready.or_else(|| is_damaged.then(|| "no scrub has found the damage".to_owned()));
        let (owners, home) = (node.owners(), world.scenario.home());
        let owns =
            ENTITIES.map(|(name, _)| owners.owner(&home.qualify(name.as_bytes())) == Owner::Here);
        let (misplaced, counters) = (node.logs().misplaced_buckets(), node.logs().counters());
        world.report(
            self.index,
            Report { layout, status, unready, owns, misplaced, counters, serves, read },
        );
    }
}
