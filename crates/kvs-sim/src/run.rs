//! Drives one simulation, from cluster formation to the final checks.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kvs_core::RowKind;
use kvs_core::engine::ExpiryHorizon;
use turmoil::Sim;

use crate::admin_requests::Order;
use crate::big_bucket;
use crate::check::{self, Violation};
use crate::disk::Room;
use crate::host;
use crate::isolation::isolate;
use crate::net::address_of;
use crate::probes::{self, Probe};
use crate::random::Draw;
use crate::rules::Rule;
use crate::scenario::{Fault, LATENCY_MS, Scenario};
use crate::world::{Phase, ROUNDS, Report, World};

/// The resolution of simulated time.
const TICK: Duration = Duration::from_millis(4);
/// The timeout for the cluster to form.
const FORMING_MS: u64 = 60_000;
/// How long writes are blocked after a node has joined.
const JOIN_BLOCK_MS: u64 = 2_100;
/// The time for writes that started under faults to finish.
const DRAIN_MS: u64 = 4_000;
/// The timeout after the last fault for every entity to be served again. Leases have expired by then.
const SERVING_MS: u64 = 15_000;
/// The timeout for pending ring changes. Quorum changes run one after another.
const RING_CHANGES_MS: u64 = 120_000;
/// The timeout for nodes to reconnect, repair themselves and replay hints.
const HEALING_MS: u64 = 60_000;
/// The time within which each node reports its status.
const REPORTING_MS: u64 = 1_000;
/// The timeout for the layout change that a renamed node requests.
const CHANGING_MS: u64 = 10_000;
/// The timeout for one read round.
const READING_MS: u64 = 60_000;
/// The time allowed for a round's read repairs.
const REPAIR_MS: u64 = 1_000;
/// The time for nodes to notice a cut link.
const REROUTING_MS: u64 = 5_000;
/// The sync interval of disks that don't sync every write.
const SYNC_MS: u64 = 1_000;

/// The result of a simulation.
#[derive(Debug)]
pub struct Run {
    /// The scenario that was run.
    pub scenario: Scenario,
    /// A hash of everything that clients observed. Identical runs have equal hashes.
    pub hash: u64,
    /// The counts of record operations by outcome.
    pub counts: Counts,
    /// The counts of entity calls by outcome.
    pub calls: Counts,
    /// The violations found, if any.
    pub violations: Vec<Violation>,
    /// The simulation's final state and histories.
    pub world: World,
}

/// Counts of operations by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// All operations.
    pub operations: usize,
    /// Acknowledged writes and successful reads.
    pub done: usize,
    /// Operations that failed and changed nothing.
    pub not_applied: usize,
    /// Writes with an unknown outcome.
    pub unknown: usize,
}

/// Runs a scenario, after waiting for other simulations in this process to finish.
pub fn run(scenario: Scenario) -> Run {
    let _isolation = isolate();
    let world = World::new(scenario.clone());
    let mut violations = Driver::new(world.clone()).run().err().into_iter().collect::<Vec<_>>();
    if violations.is_empty() {
        violations = check::all(&world);
    }
    let hash = world.hash();
    Run { scenario, hash, counts: count(&world), calls: count_calls(&world), violations, world }
}

fn count(world: &World) -> Counts {
    use crate::history::Outcome;
    let mut counts = Counts::default();
    for operation in world.history.operations() {
        counts.operations += 1;
        match operation.outcome {
            Outcome::Done | Outcome::Found(_) => counts.done += 1,
            Outcome::NotApplied => counts.not_applied += 1,
            Outcome::Unknown => counts.unknown += 1,
        }
    }
    counts
}

fn count_calls(world: &World) -> Counts {
    use kvs_check::history::Outcome;
    let mut counts = Counts::default();
    for call in world.calls.all() {
        counts.operations += 1;
        match call.outcome().0 {
            Outcome::Ok(_) => counts.done += 1,
            Outcome::NotApplied => counts.not_applied += 1,
            Outcome::Unknown => counts.unknown += 1,
        }
    }
    counts
}

struct Driver<'a> {
    sim: Sim<'a>,
    world: World,
    draw: Draw,
    down: Vec<bool>,
    synced_ms: u64,
}

impl Driver<'_> {
    fn new(world: World) -> Self {
        let mut sim = turmoil::Builder::new()
            .rng_seed(world.scenario.seed)
            .epoch(std::time::UNIX_EPOCH)
            .simulation_duration(Duration::MAX)
            .tick_duration(TICK)
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(LATENCY_MS))
            .tcp_capacity(1 << 12)
            .udp_capacity(1 << 12)
            .enable_random_order()
            .build();
        for (index, machine) in world.machines.iter().enumerate() {
            let (of_host, pause) = (world.clone(), machine.pause.clone());
            let run = move || pause.clone().over(host::run(of_host.clone(), index));
            sim.host(address_of(index), run);
        }
        let draw = Draw::new(world.scenario.seed, "driver");
        Self { sim, draw, down: vec![false; world.scenario.nodes], world, synced_ms: 0 }
    }

    fn run(mut self) -> Result<(), Violation> {
        self.form()?;
        // Nodes briefly block writes after they were asked whether they are empty.
        let formed = self.world.time.ms();
        self.until_ms(formed + JOIN_BLOCK_MS)?;

        let checks_expiry = probes::checks_expiry(&self.world.scenario);
        if checks_expiry {
            self.probe(Probe::StoreExpiring, "keys with a TTL are stored")?;
            self.world.machines.iter().for_each(|machine| machine.disk.sync_all());
        }

        self.world.enter(Phase::Working);
        if let Some(rule) = self.world.scenario.without {
            self.world.machines.iter().for_each(|machine| rule.leave_out(&machine.disk));
        }
        let (start, lasts_ms) = (self.world.time.ms(), self.world.scenario.lasts_ms);
        for (at, fault) in self.world.scenario.faults.clone() {
            if at < lasts_ms {
                self.until_ms(start + at)?;
                self.apply(fault);
            }
        }
        self.until_ms(start + lasts_ms)?;

        self.world.enter(Phase::Serving);
        self.heal();
        self.finish_ring_changes()?;
        self.until("some entity is not served again", SERVING_MS, |world| {
            world.all_reports().is_some_and(|all| all.values().all(|report| report.serves))
        })?;
        self.world.enter(Phase::Healing);
        self.replace_old();
        self.until_ms(start + lasts_ms + DRAIN_MS)?;
        self.until_healthy()?;
        self.until("the layout did not change", CHANGING_MS, World::names_are_known)?;
        self.transfer_big_bucket()?;

        for round in 1..=ROUNDS {
            self.world.enter(Phase::Reading(round));
            self.until("some node did not finish reading", READING_MS, |world| {
                let reports = world.all_reports();
                reports.is_some_and(|all| all.values().all(|report| report.read == round))
            })?;
            let now = self.world.time.ms();
            self.until_ms(now + REPAIR_MS)?;
        }
        if checks_expiry {
            self.probe(Probe::ReadExpiring, "keys last until they expire")?;
        }
        self.cut_link()
    }

    fn until_healthy(&mut self) -> Result<(), Violation> {
        self.until("some node did not become healthy", HEALING_MS, |world| {
            let is_well = world.all_reports().is_some_and(|all| all.values().all(Report::is_well));
            is_well && world.have_left()
        })
    }

    /// If the seed selects it, makes a [big bucket](big_bucket) depend on a slow transfer and checks that it is served.
    fn transfer_big_bucket(&mut self) -> Result<(), Violation> {
        let Some(plan) = big_bucket::Plan::draw(&self.world) else { return Ok(()) };
        let (links, returning) = (self.world.links.clone(), address_of(plan.returning));
        self.apply(Fault::Kill(plan.returning));
        self.probe(Probe::GrowBigBucket(plan.survivor), "two of three replicas serve")?;
        links.set_bandwidth(returning, Some(plan.bandwidth));
        self.apply(Fault::Start(plan.returning));
        self.until_ms(self.world.time.ms() + plan.pause_ms)?;
        self.apply(Fault::Kill(plan.stopped));
        self.probe(Probe::UseBigBucket(plan.survivor), "a slow transfer finishes")?;
        links.set_bandwidth(returning, None);
        self.apply(Fault::Start(plan.stopped));
        self.until_healthy()
    }

    /// If the seed selects it, cuts one link and checks that every node still serves.
    fn cut_link(&mut self) -> Result<(), Violation> {
        let running: Vec<usize> = self.world.reports().into_keys().collect();
        let cuts = probes::cut_link(self.world.scenario.seed, &running);
        if cuts.is_empty() || !self.world.scenario.cuts_link {
            return Ok(());
        }
        cuts.into_iter().for_each(|(a, b)| self.apply(Fault::Cut(a, b)));
        self.until_ms(self.world.time.ms() + REROUTING_MS)?;
        self.probe(Probe::UseAll, "every node serves with one link cut")
    }

    /// Runs `probe` on all running nodes. A failure violates `check`.
    fn probe(&mut self, probe: Probe, check: &'static str) -> Result<(), Violation> {
        self.world.probes.begin(probe);
        self.until("some node did not finish a probe", READING_MS, |world| {
            world.reports().into_keys().all(|node| world.probes.is_done_at(node))
        })?;
        self.world.probes.end().map_err(|what| Violation::new(check, None, what))
    }

    /// Waits for the pending ring changes. Until a dead node is removed there may be too few nodes to serve, and nodes
    /// can't join during the rebalance for a quorum change.
    fn finish_ring_changes(&mut self) -> Result<(), Violation> {
        let are_done = |world: &World| world.orders.are_done() && world.have_come();
        if are_done(&self.world) {
            return Ok(());
        }
        self.until("a ring change did not complete", RING_CHANGES_MS, are_done)?;
        // Wait for the nodes to report the rebalance.
        let now = self.world.time.ms();
        self.until_ms(now + REPORTING_MS)
    }

    /// Waits until every node has a layout that includes all nodes.
    fn form(&mut self) -> Result<(), Violation> {
        let nodes = self.world.scenario.nodes - self.world.scenario.late;
        self.until("the cluster did not form", FORMING_MS, |world| {
            let reports = world.reports();
            reports.len() == nodes
                && reports.values().all(|report| report.layout.members().len() == nodes)
        })
    }

    fn until_ms(&mut self, ms: u64) -> Result<(), Violation> {
        while self.world.time.ms() < ms {
            self.step()?;
        }
        Ok(())
    }

    fn until(
        &mut self,
        problem: &str,
        ms_max: u64,
        is_done: impl Fn(&World) -> bool,
    ) -> Result<(), Violation> {
        let until = self.world.time.ms() + ms_max;
        while !is_done(&self.world) {
            if self.world.time.ms() > until {
                let unhealthy =
                    self.world.reports().into_values().filter(|report| !report.is_well());
                let unhealthy: Vec<_> =
                    unhealthy.map(|report| (report.unready, report.status)).collect();
                let what = format!("{problem} in {ms_max} ms: {unhealthy:#?}");
                return Err(Violation::new("progress", None, what));
            }
            self.step()?;
        }
        Ok(())
    }

    fn step(&mut self) -> Result<(), Violation> {
        self.world.time.set(self.sim.elapsed());
        if self.world.time.ms() >= self.synced_ms + SYNC_MS {
            self.synced_ms = self.world.time.ms();
            self.world.machines.iter().for_each(|machine| machine.disk.sync_all());
        }
        let step = self.sim.step();
        step.map(drop).map_err(|error| Violation::new("start", None, error.to_string()))
    }

    fn apply(&mut self, fault: Fault) {
        tracing::info!(ms = self.world.time.ms(), ?fault, "fault");
        let links = self.world.links.clone();
        match fault {
            Fault::Kill(node) => self.stop(node, false),
            Fault::PowerLoss(node) => self.stop(node, true),
            Fault::Wipe(node) => {
                self.stop(node, false);
                if let Some(machine) = self.world.machines.get(node) {
                    machine.disk.wipe();
                    machine.wiped.store(true, Ordering::SeqCst);
                }
            }
            Fault::Copy(node) => {
                if let Some(machine) = self.world.machines.get(node) {
                    machine.disk.copy();
                }
            }
            Fault::PutBack(node) => {
                if let Some(machine) = self.world.machines.get(node) {
                    machine.disk.put_back();
                }
            }
            Fault::Join(node) => {
                if let Some(machine) = self.world.machines.get(node) {
                    machine.is_there.store(true, Ordering::SeqCst);
                }
            }
            Fault::Leave(node) => {
                if let Some(machine) = self.world.machines.get(node) {
                    machine.leaves.store(true, Ordering::SeqCst);
                }
            }
            Fault::Lose(node) => {
                self.stop(node, false);
                if let Some(machine) = self.world.machines.get(node) {
                    machine.has_left.store(true, Ordering::SeqCst);
                }
            }
            Fault::Remove(node) => self.world.orders.add(Order::Remove(node)),
            Fault::SetQuorum(quorum) => self.world.orders.add(Order::SetQuorum(quorum)),
            Fault::Cancel => self.world.orders.add(Order::Cancel),
            Fault::Save(node) => {
                if let Some(machine) = self.world.machines.get(node) {
                    machine.saves.store(true, Ordering::SeqCst);
                }
            }
            Fault::Start(node) => self.start(node),
            Fault::Rename(node) => {
                if let Some(machine) = self.world.machines.get(node) {
                    machine.renamed.fetch_add(1, Ordering::SeqCst);
                }
            }
            Fault::Fill(node, room) => {
                if let Some(machine) = self.world.machines.get(node) {
                    machine.disk.set_room(room);
                }
            }
            Fault::Pause(node) => {
                if let (Some(machine), Some(false)) =
                    (self.world.machines.get(node), self.down.get(node))
                {
                    machine.pause.begin();
                }
            }
            Fault::Continue(node) => {
                if let Some(machine) = self.world.machines.get(node) {
                    machine.pause.end();
                }
            }
            Fault::Cut(a, b) => links.cut(address_of(a), address_of(b)),
            Fault::Mend(a, b) => links.mend(address_of(a), address_of(b)),
            Fault::Break(a, b) => links.break_streams(address_of(a), address_of(b)),
            Fault::Slow(a, b, ms) => self.sim.set_link_max_message_latency(
                address_of(a),
                address_of(b),
                Duration::from_millis(ms),
            ),
            Fault::Clock(node, ahead_ms) => {
                if let Some(machine) = self.world.machines.get(node) {
                    machine.clock.set_offset(ahead_ms);
                }
            }
            Fault::Compact(node) => {
                if let (Some(machine), Some(false)) =
                    (self.world.machines.get(node), self.down.get(node))
                {
                    let own_clock = || ExpiryHorizon::new(Arc::new(machine.clock.clone()));
                    let is_unlimited = self.world.scenario.without == Some(Rule::ExpiryHorizon);
                    machine.disk.drop_expired(is_unlimited.then(own_clock).as_ref());
                }
            }
            Fault::Sleep(ms) => {
                self.world.machines.iter().for_each(|machine| machine.clock.sleep(ms));
            }
            Fault::Noise(percent) => self.world.noise.set(percent),
            Fault::Overwrite(a, b) => {
                let machines = [a, b].map(|node| self.world.machines.get(node));
                let without = self.world.scenario.without;
                if let ([Some(a), Some(b)], Some(Rule::OwnKind)) = (machines, without) {
                    b.disk.take_over(&[RowKind::Entity as u8], &a.disk);
                }
            }
        }
    }

    /// Kills a node's process. With `loses_power`, peers get no connection reset and unsynced writes may be lost.
    fn stop(&mut self, node: usize, loses_power: bool) {
        let Some(down) = self.down.get_mut(node) else { return };
        if std::mem::replace(down, true) {
            return;
        }
        let here = address_of(node);
        if loses_power {
            self.others(node).for_each(|there| self.sim.partition(here, there));
        }
        self.sim.crash(here);
        self.apply(Fault::Continue(node));
        self.world.forget(node);
        if let Some(machine) = self.world.machines.get(node)
            && loses_power
        {
            // Often lose all unsynced writes, and otherwise some.
            let some = self.draw.index(machine.disk.unsynced() + 1);
            let kept = if self.draw.chance(50) { 0 } else { some };
            let lost = machine.disk.lose_power(kept);
            machine.boots.fetch_add(1, Ordering::SeqCst);
            tracing::info!(node, kept, lost, "power lost");
        } else {
            self.world.links.set_down(here, true);
        }
    }

    /// Restarts a stopped node, unless it is gone permanently.
    fn start(&mut self, node: usize) {
        let machine = self.world.machines.get(node);
        if machine.is_some_and(|machine| machine.has_left.load(Ordering::SeqCst)) {
            return;
        }
        let Some(down) = self.down.get_mut(node) else { return };
        if !std::mem::replace(down, false) {
            return;
        }
        let here = address_of(node);
        self.others(node).for_each(|there| self.sim.repair(here, there));
        self.world.links.set_down(here, false);
        self.sim.bounce(here);
    }

    fn others(&self, node: usize) -> impl Iterator<Item = IpAddr> + use<> {
        (0..self.world.scenario.nodes).filter(move |other| *other != node).map(address_of)
    }

    /// Wipes the nodes that run on a restored old directory, because they refuse to serve from it.
    fn replace_old(&mut self) {
        let faults = self.world.scenario.faults.clone();
        for (_, fault) in faults {
            if let Fault::PutBack(node) = fault {
                self.apply(Fault::Wipe(node));
                self.apply(Fault::Start(node));
            }
        }
    }

    /// Ends all faults.
    fn heal(&mut self) {
        let nodes = self.world.scenario.nodes;
        self.apply(Fault::Noise(0));
        for a in 0..nodes {
            self.apply(Fault::Clock(a, 0));
            self.apply(Fault::Fill(a, Room::Enough));
            self.apply(Fault::Continue(a));
            self.apply(Fault::Start(a));
            for b in (0..nodes).filter(|b| *b != a) {
                self.apply(Fault::Mend(a, b));
                self.apply(Fault::Slow(a, b, LATENCY_MS));
            }
        }
    }
}
