//! Advances simulated time, and waits for the cluster.

use std::fmt::Debug;
use std::time::Duration;

use turmoil::Sim;

use super::standby::StandbyRing;
use crate::check::Violation;
use crate::host;
use crate::net::address_of;
use crate::probes::Probe;
use crate::random::Draw;
use crate::scenario::LATENCY_MS;
use crate::world::World;

/// The resolution of simulated time.
const TICK: Duration = Duration::from_millis(4);
/// The timeout for nodes to reconnect, repair themselves and replay hints.
const HEALING_MS: u64 = 60_000;
/// The timeout for a probe.
const PROBING_MS: u64 = 60_000;
/// The sync interval of disks that don't sync every write.
const SYNC_MS: u64 = 1_000;

/// The simulated machines. Methods return a violation as an error only if the run can't continue.
pub(super) struct Driver<'a> {
    pub(super) sim: Sim<'a>,
    pub(super) world: World,
    pub(super) draw: Draw,
    /// Whether each node's process is stopped.
    pub(super) down: Vec<bool>,
    /// The nodes that were paused as owners.
    pub(super) frozen: Vec<usize>,
    /// The violations that didn't end the run.
    pub(super) violations: Vec<Violation>,
    /// The ring that follows this one's backup.
    pub(super) standby: Option<Box<StandbyRing<'a>>>,
    /// The machines of a [copy](World::copy) of this ring, while it runs.
    pub(super) copy: Option<Sim<'a>>,
    synced_ms: u64,
}

impl Driver<'_> {
    pub(super) fn new(world: World) -> Self {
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
        let (down, frozen, violations) =
            (vec![false; world.scenario.nodes], Vec::new(), Vec::new());
        let standby = StandbyRing::of(&world);
        Self { sim, world, draw, down, frozen, violations, standby, copy: None, synced_ms: 0 }
    }

    /// Stops all nodes, and returns the violations so far.
    pub(super) fn into_violations(self) -> Vec<Violation> {
        self.violations
    }

    /// Returns the running nodes in a random order.
    pub(super) fn shuffled_nodes(&self) -> Vec<usize> {
        let mut nodes = Vec::from_iter(self.world.reports().into_keys());
        nodes.sort_by_cached_key(|_| self.draw.number());
        nodes
    }

    /// Reports what was `found` as a violation of `check`, unless that `holds`.
    pub(super) fn require(&mut self, check: &'static str, holds: bool, found: impl Debug) {
        self.violations.extend((!holds).then(|| Violation::new(check, None, format!("{found:?}"))));
    }

    /// Runs `probe` to its end. A failure violates `check`.
    pub(super) fn probe(&mut self, probe: Probe, check: &'static str) -> Result<(), Violation> {
        self.probe_in(&self.world.clone(), probe, check)
    }

    /// Like [`probe`](Self::probe), for any ring that this one drives.
    pub(super) fn probe_in(
        &mut self,
        ring: &World,
        probe: Probe,
        check: &'static str,
    ) -> Result<(), Violation> {
        let failure = self.failure_in(ring, probe)?;
        self.violations.extend(failure.map(|what| Violation::new(check, None, what)));
        Ok(())
    }

    /// Runs `probe` to its end, and returns its failure.
    pub(super) fn failure_of(&mut self, probe: Probe) -> Result<Option<String>, Violation> {
        self.failure_in(&self.world.clone(), probe)
    }

    fn failure_in(&mut self, ring: &World, probe: Probe) -> Result<Option<String>, Violation> {
        ring.probes.begin(probe);
        self.until("some node did not finish a probe", PROBING_MS, |_| {
            ring.reports().into_keys().all(|node| ring.probes.is_done_at(node))
        })?;
        Ok(ring.probes.end().err())
    }

    pub(super) fn until_healthy(&mut self) -> Result<(), Violation> {
        self.until_healthy_in(&self.world.clone())
    }

    pub(super) fn until_healthy_in(&mut self, ring: &World) -> Result<(), Violation> {
        self.until("some node did not become healthy", HEALING_MS, |_| ring.is_healthy())
    }

    pub(super) fn wait(&mut self, ms: u64) -> Result<(), Violation> {
        self.until_ms(self.world.time.ms() + ms)
    }

    pub(super) fn until_ms(&mut self, ms: u64) -> Result<(), Violation> {
        while self.world.time.ms() < ms {
            self.step()?;
        }
        Ok(())
    }

    pub(super) fn until(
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

    pub(super) fn step(&mut self) -> Result<(), Violation> {
        self.world.time.set(self.sim.elapsed());
        if self.world.time.ms() >= self.synced_ms + SYNC_MS {
            self.synced_ms = self.world.time.ms();
            self.world.machines.iter().for_each(|machine| machine.disk.sync_all());
        }
        self.restart_requested();
        let machines = self.world.machines.iter().zip(&self.down);
        for (machine, _) in machines.filter(|(_, is_down)| !**is_down) {
            machine.disk.cpu().schedule(self.world.time.ms(), &self.draw);
        }
        if let Some(standby) = &mut self.standby {
            standby.step(&self.world)?;
        }
        let mut rings = self.copy.iter_mut().chain([&mut self.sim]);
        let step = rings.try_for_each(|ring| ring.step().map(drop));
        step.map_err(|error| Violation::new("start", None, error.to_string()))
    }
}
