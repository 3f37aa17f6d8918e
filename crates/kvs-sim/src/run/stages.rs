//! The stages of a run: forming, faults under load, healing, the final reads, and a drill.

use super::{Driver, expiry};
use crate::check::{Observed, Violation};
use crate::operations::reopen_database_0;
use crate::probes::Probe;
use crate::shipping::View;
use crate::world::{Phase, ROUNDS, World};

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
/// The timeout for the long operations, some of which wait for each other.
const OPERATIONS_MS: u64 = 120_000;
/// The time within which each node reports its status.
const REPORTING_MS: u64 = 1_000;
/// The timeout for the layout change that a renamed node requests.
const CHANGING_MS: u64 = 10_000;
/// The timeout for one read round.
const READING_MS: u64 = 60_000;
/// The time allowed for a round's read repairs.
pub(super) const REPAIR_MS: u64 = 1_000;

impl Driver<'_> {
    /// Runs all stages. Returns the replicas' state before the drill, which may replace their data.
    pub(super) fn run(&mut self) -> Result<Observed, Violation> {
        self.form()?;
        let checks_expiry = expiry::is_checked(&self.world.scenario);
        if checks_expiry {
            self.probe(Probe::on_keys(expiry::store).at(0), "keys with a TTL are stored")?;
            self.world.machines.iter().for_each(|machine| machine.disk.sync_all());
        }
        self.start_shipping()?;
        self.inject_faults()?;
        self.recover()?;
        self.check_growth()?;
        self.transfer_big_bucket()?;
        self.read()?;
        if checks_expiry {
            self.probe(Probe::on_keys(expiry::read), "keys last until they expire")?;
        }
        let observed = Observed::of(&self.world);
        self.world.enter(Phase::Drilling);
        self.check_latest_replays(&[View::Current, View::OldestBase, View::FirstBase])?;
        self.check_earlier_replays()?;
        if self.world.scenario.drill.is_some() {
            if !self.world.scenario.home().is_zero() {
                self.probe(Probe::in_context(reopen_database_0), "a moved database reopens")?;
            }
            self.drill()?;
            self.check_latest_replays(&[View::Current])?;
        }
        self.check_chains()?;
        self.incident()?;
        self.check_standby()?;
        Ok(observed)
    }

    /// Waits until every node has a layout that includes all nodes, and accepts writes.
    fn form(&mut self) -> Result<(), Violation> {
        let nodes = self.world.scenario.nodes - self.world.scenario.late;
        self.until("the cluster did not form", FORMING_MS, |world| {
            let reports = world.reports();
            reports.len() == nodes
                && reports.values().all(|report| report.layout.members().len() == nodes)
        })?;
        // Nodes briefly block writes after they were asked whether they are empty.
        self.wait(JOIN_BLOCK_MS)
    }

    fn inject_faults(&mut self) -> Result<(), Violation> {
        self.world.enter(Phase::Working);
        if let Some(rule) = self.world.scenario.without {
            self.world.machines.iter().for_each(|machine| rule.leave_out(&machine.disk));
        }
        let (start, lasts_ms) = (self.world.time.ms(), self.world.scenario.lasts_ms);
        for (at, fault) in self.world.scenario.faults.clone() {
            if at < lasts_ms {
                self.until_ms(start + at)?;
                self.world.workloads.note_fault();
                self.apply(fault);
            }
        }
        self.until_ms(start + lasts_ms)
    }

    /// Ends the faults, and waits until the cluster is healthy.
    fn recover(&mut self) -> Result<(), Violation> {
        let drained_ms = self.world.time.ms() + DRAIN_MS;
        self.world.workloads.count_acknowledged();
        self.world.enter(Phase::Serving);
        self.heal();
        self.until("an operation did not finish", OPERATIONS_MS, |it| {
            it.operations.have_finished()
        })?;
        self.finish_ring_changes()?;
        self.until("some entity is not served again", SERVING_MS, |world| {
            world.all_reports().is_some_and(|all| all.values().all(|report| report.serves))
        })?;
        self.world.enter(Phase::Healing);
        self.replace_old();
        self.until_ms(drained_ms)?;
        self.until_healthy()?;
        self.until("the layout did not change", CHANGING_MS, World::names_are_known)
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
        self.wait(REPORTING_MS)
    }

    fn read(&mut self) -> Result<(), Violation> {
        for round in 1..=ROUNDS {
            self.world.enter(Phase::Reading(round));
            self.until("some node did not finish reading", READING_MS, |world| {
                let reports = world.all_reports();
                reports.is_some_and(|all| all.values().all(|report| report.read == round))
            })?;
            self.wait(REPAIR_MS)?;
        }
        Ok(())
    }
}
