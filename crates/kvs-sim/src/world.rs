//! The state shared by all parts of a simulation.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use kvs_core::Key;
use kvs_core::env::Pause;
use kvs_rng::identity::NodeId;
use kvs_rng::layout::Layout;
use kvs_rng::log::LogCounters;
use kvs_rng::node::Status;
use kvs_rng::replica::Condition;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::admin_requests::{Orders, TIME_PER_NODE};
use crate::assigned_versions::Mints;
use crate::backup::{Backups, copy_of};
use crate::boards::Boards;
use crate::clock::{SKEW_MAX_MS, SimClock, Time};
use crate::cpu::Cpu;
use crate::disk::SimDisk;
use crate::entities::{Calls, ENTITIES};
use crate::history::History;
use crate::net::{Links, Noise};
use crate::operations::Operations;
use crate::probes::Probes;
use crate::scenario::Scenario;
use crate::shipping::ContinuousBackup;
use crate::workloads::Workloads;

/// A phase of a simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Nodes join.
    Forming,
    /// Clients run, and faults are injected.
    Working,
    /// The faults have stopped. Every entity must be served again through every node.
    Serving,
    /// Nodes catch up.
    Healing,
    /// Every node reads every key, in the given round.
    Reading(u64),
    /// The histories are complete, and the scenario's drill runs.
    Drilling,
}

/// The number of read rounds. The last one reads all replicas of each key.
pub const ROUNDS: u64 = 2;

/// The state of a machine, which outlives its node's process.
#[derive(Clone, Debug)]
pub struct Machine {
    /// The disk.
    pub disk: SimDisk,
    /// The system clock.
    pub clock: SimClock,
    /// Pauses the process.
    pub pause: Pause,
    /// The number of power cycles.
    pub boots: Arc<AtomicU64>,
    /// Whether the disk was wiped.
    pub wiped: Arc<AtomicBool>,
    /// The number of times that the node was renamed.
    pub renamed: Arc<AtomicU64>,
    /// Whether the machine has been added to the cluster yet.
    pub is_there: Arc<AtomicBool>,
    /// Whether the node should leave the cluster.
    pub leaves: Arc<AtomicBool>,
    /// Whether the node has left or is lost permanently.
    pub has_left: Arc<AtomicBool>,
    /// Whether a backup through this node is requested.
    pub saves: Arc<AtomicBool>,
    /// Whether a snapshot through this node is requested.
    pub takes_snapshot: Arc<AtomicBool>,
    /// Whether the node should be restarted.
    pub restarts: Arc<AtomicBool>,
    /// Whether the node's clients should hang up.
    pub hangs_up: Arc<AtomicBool>,
    /// The highest confirmed time that the node has shown, which a real node keeps in its file `CLOCK`.
    pub reached_ms: Arc<AtomicU64>,
    /// The number of process starts.
    pub starts: Arc<AtomicU64>,
}

impl Machine {
    /// Erases everything that the node has stored.
    pub(crate) fn wipe(&self) {
        self.disk.wipe();
        self.reached_ms.store(0, Ordering::SeqCst);
        self.wiped.store(true, Ordering::SeqCst);
    }

    /// Returns this new machine with a copy of what `original` has stored, and with its clock.
    fn copy_of(self, original: &Self) -> Self {
        let flag = |it: &AtomicBool| Arc::new(AtomicBool::new(it.load(Ordering::SeqCst)));
        let number = |it: &AtomicU64| Arc::new(AtomicU64::new(it.load(Ordering::SeqCst)));
        self.disk.copy_from(&original.disk);
        Self {
            disk: self.disk.with_clock(original.clock.clone()),
            clock: original.clock.clone(),
            boots: number(&original.boots),
            wiped: flag(&original.wiped),
            renamed: number(&original.renamed),
            is_there: flag(&original.is_there),
            has_left: flag(&original.has_left),
            reached_ms: number(&original.reached_ms),
            starts: number(&original.starts),
            ..self
        }
    }

    /// Returns the name that node `index` uses at its next start.
    pub fn node_name(&self, index: usize) -> String {
        format!("node {index} name {}", self.renamed.load(Ordering::SeqCst))
    }
}

/// A running node's status report.
#[derive(Clone, Debug)]
pub struct Report {
    /// The node's layout.
    pub layout: Arc<Layout>,
    /// The node's view of the ring's status.
    pub status: Status,
    /// The reason why the node is not ready, if any. Only checked after the faults have stopped.
    pub unready: Option<String>,
    /// Whether the node considers itself the owner of each of the [`ENTITIES`].
    pub owns: [bool; ENTITIES.len()],
    /// The number of buckets that the node owns instead of their preferred owners.
    pub misplaced: usize,
    /// The statistics of the node's logs.
    pub counters: LogCounters,
    /// Whether every entity has been served through this node since the faults ended.
    pub serves: bool,
    /// The last read round that the node has finished.
    pub read: u64,
}

impl Report {
    /// Returns whether the node is ready and repaired, sees all members up and no rebalance or backup, and has no hints
    /// left.
    pub fn is_well(&self) -> bool {
        let mut members = self.status.members.iter();
        self.unready.is_none()
            && self.status.moving.is_none()
            && self.status.saver.is_none()
            && self.status.condition == Condition::Clean
            && members.all(|member| member.state.is_some() && member.hints == 0)
    }
}

/// A simulation's state. Clones share it.
#[derive(Clone, Debug)]
pub struct World {
    /// The scenario.
    pub scenario: Arc<Scenario>,
    /// The true time.
    pub time: Time,
    /// The record operations.
    pub history: History,
    /// The entity calls.
    pub calls: Calls,
    /// The calls to leaderboards.
    pub boards: Boards,
    /// The workloads that the scenario selects.
    pub workloads: Workloads,
    /// The long operations that the scenario selects.
    pub operations: Operations,
    /// The versions assigned to writes.
    pub mints: Mints,
    /// The network links.
    pub links: Links,
    /// The rate of packet loss and duplication.
    pub noise: Noise,
    /// The machines, by node.
    pub machines: Arc<Vec<Machine>>,
    /// The pending operator requests.
    pub orders: Orders,
    /// The backups of the ring.
    pub backups: Backups,
    /// The continuous backup, which is empty unless the scenario has one.
    pub shipping: ContinuousBackup,
    pub(crate) probes: Probes,
    ids: Arc<AtomicU64>,
    rare: Arc<AtomicU64>,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug)]
struct Shared {
    phase: Phase,
    reports: BTreeMap<usize, Report>,
}

impl World {
    /// Creates the initial state.
    pub fn new(scenario: Scenario) -> Self {
        let (time, history) = (Time::default(), History::default());
        let mints = Mints::new(history.clone());
        let first = scenario.nodes - scenario.late;
        let machine = |index, clock: SimClock, pause: Pause| Machine {
            disk: SimDisk::new(mints.clone())
                .with_clock(clock.clone())
                .with_slow_reads(scenario.slow_reads)
                .with_cpu(Cpu::new(pause.clone())),
            clock,
            pause,
            boots: Arc::default(),
            wiped: Arc::default(),
            renamed: Arc::default(),
            is_there: Arc::new(AtomicBool::new(index < first)),
            leaves: Arc::default(),
            has_left: Arc::default(),
            saves: Arc::default(),
            takes_snapshot: Arc::default(),
            restarts: Arc::default(),
            hangs_up: Arc::default(),
            reached_ms: Arc::default(),
            starts: Arc::default(),
        };
        Self {
            machines: Arc::new(
                (0..scenario.nodes)
                    .map(|index| machine(index, SimClock::new(time.clone()), Pause::default()))
                    .collect(),
            ),
            workloads: Workloads::new(&scenario.workloads),
            operations: Operations::new(&scenario.operations),
            shipping: ContinuousBackup::new(scenario.shipping),
            scenario: Arc::new(scenario),
            time,
            calls: Calls::new(history.clone()),
            boards: Boards::default(),
            history,
            mints,
            links: Links::default(),
            noise: Noise::default(),
            orders: Orders::default(),
            backups: Backups::default(),
            probes: Probes::default(),
            ids: Arc::default(),
            rare: Arc::default(),
            shared: Arc::new(Mutex::new(Shared {
                phase: Phase::Forming,
                reports: BTreeMap::new(),
            })),
        }
    }

    /// Returns another ring with a copy of this one's disks as they are now. It shares the time and the backup's storage.
    pub(crate) fn copy(&self) -> Self {
        let mut copy = Self::new(self.scenario.copy());
        let pairs = copy.machines.iter().zip(self.machines.iter());
        let machines = pairs.map(|(new, original)| new.clone().copy_of(original)).collect();
        copy.machines = Arc::new(machines);
        copy.time = self.time.clone();
        copy.shipping.store = self.shipping.store.clone();
        copy.operations = Operations::new(&[]);
        copy.enter(Phase::Drilling);
        copy
    }

    /// Returns the current phase.
    pub fn phase(&self) -> Phase {
        self.shared.lock().phase
    }

    /// Enters a phase.
    pub fn enter(&self, phase: Phase) {
        self.shared.lock().phase = phase;
    }

    /// Records a node's status report.
    pub fn report(&self, node: usize, report: Report) {
        self.shared.lock().reports.insert(node, report);
    }

    /// Drops the report of a node whose process has exited.
    pub fn forget(&self, node: usize) {
        self.shared.lock().reports.remove(&node);
    }

    /// Returns the reports of the running nodes.
    pub fn reports(&self) -> BTreeMap<usize, Report> {
        self.shared.lock().reports.clone()
    }

    /// Returns whether operator requests currently go to `node`. The running nodes are selected round-robin.
    pub(crate) fn is_selected(&self, node: usize) -> bool {
        let shared = self.shared.lock();
        let slot = usize::try_from(u128::from(self.time.ms()) / TIME_PER_NODE.as_millis());
        let slot = slot.unwrap_or(0).checked_rem(shared.reports.len());
        slot.and_then(|slot| shared.reports.keys().nth(slot)) == Some(&node)
    }

    /// Returns the newest layout that a running node knows.
    pub(crate) fn newest_layout(&self) -> Option<Arc<Layout>> {
        let shared = self.shared.lock();
        let layouts = shared.reports.values().map(|report| &report.layout);
        layouts.max_by_key(|layout| layout.version()).cloned()
    }

    /// Returns a running node's id and layout.
    pub(crate) fn known_by(&self, node: usize) -> Option<(NodeId, Arc<Layout>)> {
        let shared = self.shared.lock();
        shared.reports.get(&node).map(|report| (report.status.node, report.layout.clone()))
    }

    /// Returns whether `node` is absent from the newest layout among the running nodes' and `own`.
    pub(crate) fn is_without(&self, node: NodeId, own: &Arc<Layout>) -> bool {
        let newest = self.newest_layout().filter(|newest| newest.version() >= own.version());
        newest.as_ref().unwrap_or(own).member(node).is_none()
    }

    /// Returns the range of expiry times for which an operation on `node` that started at `since_ms` and ends now may
    /// see a record either way. It covers the node's clock readings, and records that may have been garbage collected.
    pub(crate) fn ended(&self, node: usize, since_ms: u64) -> RangeInclusive<u64> {
        let shown = self.machines.get(node).map(|machine| machine.clock.shown(since_ms));
        let Some(shown) = shown else { return 0..=u64::MAX };
        let mut latest: Vec<u64> =
            self.machines.iter().map(|machine| *machine.clock.shown(0).end()).collect();
        latest.sort_unstable();
        // Each record has at least two replicas, and all of them must agree.
        let forgotten = latest.iter().rev().nth(1).copied().unwrap_or(0);
        *shown.start()..=forgotten.saturating_sub(FORGOTTEN_AFTER_MS).max(*shown.end())
    }

    /// Returns the highest confirmed time that `node` has shown.
    pub(crate) fn reached_ms(&self, node: usize) -> u64 {
        self.machines.get(node).map_or(0, |it| it.reached_ms.load(Ordering::SeqCst))
    }

    /// Returns the lowest and the highest confirmed time of the running nodes.
    pub(crate) fn ring_times(&self) -> RangeInclusive<u64> {
        let running = self.reports().into_keys().map(|node| self.reached_ms(node));
        let times = running.filter(|ms| *ms > 0);
        let (lowest, highest) =
            times.fold((u64::MAX, 0), |(low, high), ms| (ms.min(low), ms.max(high)));
        lowest..=highest
    }

    /// Returns the highest time that a majority can have confirmed by now. That takes at least two clocks.
    pub(crate) fn confirmable_ms(&self) -> u64 {
        let mut highest = Vec::from_iter(self.machines.iter().map(|it| it.clock.highest_ms()));
        highest.sort_unstable();
        // The median of agreeing clocks may be ahead of the second one, and a node may be ahead of that median.
        highest.iter().rev().nth(1).map_or(u64::MAX, |second| second + 2 * SKEW_MAX_MS)
    }

    /// Returns the running nodes' reports, if every current member has reported.
    pub fn all_reports(&self) -> Option<BTreeMap<usize, Report>> {
        let is_member = |it: &&Machine| {
            it.is_there.load(Ordering::SeqCst) && !it.has_left.load(Ordering::SeqCst)
        };
        let members = self.machines.iter().filter(is_member).count();
        Some(self.reports()).filter(|reports| reports.len() == members)
    }

    /// Returns whether all members are running and [well](Report::is_well).
    pub(crate) fn is_healthy(&self) -> bool {
        self.all_reports().is_some_and(|all| all.values().all(Report::is_well)) && self.have_left()
    }

    /// Returns whether every late node has joined or is gone again.
    pub fn have_come(&self) -> bool {
        let reports = self.reports();
        let machines = self.machines.iter().enumerate();
        let mut late = machines.skip(self.scenario.nodes - self.scenario.late);
        late.all(|(index, it)| reports.contains_key(&index) || it.has_left.load(Ordering::SeqCst))
    }

    /// Returns whether every node that should leave has left.
    pub fn have_left(&self) -> bool {
        let is_done =
            |it: &Machine| it.has_left.load(Ordering::SeqCst) || !it.leaves.load(Ordering::SeqCst);
        self.machines.iter().all(is_done)
    }

    /// Returns whether each running node's layout has the current names of all running nodes, which shows that renames
    /// changed the layout.
    pub fn names_are_known(&self) -> bool {
        let reports = self.reports();
        let is_known = |layout: &Layout, (index, report): (&usize, &Report)| {
            let name = self.machines.get(*index).map(|machine| machine.node_name(*index));
            layout.member(report.status.node).map(|member| &member.name) == name.as_ref()
        };
        reports.values().all(|report| reports.iter().all(|it| is_known(&report.layout, it)))
    }

    /// Returns a unique number.
    pub fn next_id(&self) -> u64 {
        self.ids.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Returns a key that was never used before.
    pub fn new_rare_key(&self) -> Key {
        rare_key(self.rare.fetch_add(1, Ordering::SeqCst))
    }

    /// Returns one of the keys issued so far. `pick` receives their number and chooses an index.
    pub fn some_rare_key(&self, pick: impl FnOnce(u64) -> u64) -> Option<Key> {
        let given = self.rare.load(Ordering::SeqCst);
        (given > 0).then(|| rare_key(pick(given)))
    }

    /// Returns all keys that clients have used.
    pub fn keys(&self) -> impl Iterator<Item = Key> + use<> {
        let copies = self.backups.numbers().into_iter();
        let copies =
            copies.flat_map(|number| often_used_keys().map(move |key| copied_key(number, &key)));
        often_used_keys().chain((0..self.rare.load(Ordering::SeqCst)).map(rare_key)).chain(copies)
    }

    /// Returns a hash of everything that clients observed, to compare runs.
    pub fn hash(&self) -> u64 {
        let operations = self.history.operations();
        let operations = operations.iter().map(|operation| format!("{operation:?}"));
        let calls = self.calls.all();
        let calls = calls.iter().map(|call| format!("{call:?}"));
        let boards = format!("{:?}", self.boards.histories());
        let lines = operations.chain(calls).chain([boards]).chain(self.workloads.history());
        // An error names the process that blocks writes.
        let process = format!("process {}", std::process::id());
        xxh3_64(lines.collect::<Vec<_>>().join("\n").replace(&process, "").as_bytes())
    }
}

/// The time after its expiry at which a record may be garbage collected.
const FORGOTTEN_AFTER_MS: u64 = 120_000;

/// The number of frequently used partitions.
pub const PARTITIONS: u64 = 4;
/// The number of rows in each.
pub const ROWS: u64 = 3;

/// Returns the name of a frequently used partition. It deliberately equals the name of an [entity](ENTITIES), which
/// must not be affected.
pub fn partition_name(partition: u64) -> &'static str {
    let index = usize::try_from(partition).unwrap_or(usize::MAX);
    ENTITIES.get(index).map_or("", |(name, _)| *name)
}

/// Returns a frequently used key.
pub fn key(partition: u64, row: u64) -> Key {
    Key::new(partition_name(partition), format!("r{row}"))
}

/// Returns all frequently used keys.
pub(crate) fn often_used_keys() -> impl Iterator<Item = Key> {
    (0..PARTITIONS).flat_map(|partition| (0..ROWS).map(move |row| key(partition, row)))
}

/// Returns the key to which a backup restores this row.
pub(crate) fn copied_key(number: u64, key: &Key) -> Key {
    let partition = String::from_utf8_lossy(key.partition());
    Key::new(copy_of(number, &partition), key.clustering())
}

/// Returns a key that is written once and read occasionally, so that later writes never repair a replica that missed
/// it.
fn rare_key(number: u64) -> Key {
    Key::from(format!("rare{number}"))
}
