//! What the parts of a simulation share.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_core::Key;
use kvs_core::env::Pause;
use kvs_rng::identity::NodeId;
use kvs_rng::layout::Layout;
use kvs_rng::node::Status;
use kvs_rng::replica::Condition;
use xxhash_rust::xxh3::xxh3_64;

use crate::backup::{Backups, copy_of};
use crate::clock::{SimClock, Time};
use crate::disk::SimDisk;
use crate::entities::{Calls, ENTITIES};
use crate::history::History;
use crate::mints::Mints;
use crate::net::{Links, Noise};
use crate::orders::{Orders, TURN};
use crate::probes::Probes;
use crate::scenario::Scenario;

/// What is going on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Nodes join.
    Forming,
    /// Clients work, and faults happen.
    Working,
    /// The faults have ended; every entity is to be served again, through every node.
    Serving,
    /// Nodes catch up.
    Healing,
    /// For the so-manieth time every node reads every key.
    Reading(u64),
}

/// Rounds of reading. The last one asks all replicas of each key.
pub const ROUNDS: u64 = 2;

/// What outlives a node's process.
#[derive(Clone, Debug)]
pub struct Machine {
    /// Its disk.
    pub disk: SimDisk,
    /// Its clock.
    pub clock: SimClock,
    /// Has its process stand still.
    pub pause: Pause,
    /// How often it has been switched on.
    pub boots: Arc<AtomicU64>,
    /// Whether its disk was lost, and is another one now.
    pub wiped: Arc<AtomicBool>,
    /// How often its node was given another name.
    pub renamed: Arc<AtomicU64>,
    /// Whether it is there yet; before that nobody has heard of it.
    pub is_there: Arc<AtomicBool>,
    /// Whether its node is to leave the cluster.
    pub leaves: Arc<AtomicBool>,
    /// Whether it has, or is gone for good.
    pub has_left: Arc<AtomicBool>,
    /// Whether somebody wants a backup of the ring, made through its node.
    pub saves: Arc<AtomicBool>,
    /// How often its process has been started.
    pub starts: Arc<AtomicU64>,
}

impl Machine {
    /// What its node is called from its next start on, as the so-manieth of its cluster.
    pub fn node_name(&self, index: usize) -> String {
        format!("node {index} name {}", self.renamed.load(Ordering::SeqCst))
    }
}

/// What a running node says of itself.
#[derive(Clone, Debug)]
pub struct Report {
    /// The layout as it knows it.
    pub layout: Arc<Layout>,
    /// How the ring stands, as it sees it.
    pub status: Status,
    /// Why it doesn't take its full part, if it doesn't; asked once the faults have ended.
    pub unready: Option<String>,
    /// Whether every entity was served through it since the faults have ended.
    pub serves: bool,
    /// The last round of reading that it has finished.
    pub read: u64,
}

impl Report {
    /// Whether it takes its full part, has mended itself, sees all members up and no data on the move, takes writes, and
    /// has brought all members what they missed.
    pub fn is_well(&self) -> bool {
        let mut members = self.status.members.iter();
        self.unready.is_none()
            && self.status.moving.is_none()
            && self.status.saver.is_none()
            && self.status.condition == Condition::Clean
            && members.all(|member| member.state.is_some() && member.hints == 0)
    }
}

/// A simulation's state. Clones are handles of the same.
#[derive(Clone, Debug)]
pub struct World {
    /// What happens in it.
    pub scenario: Arc<Scenario>,
    /// The true time.
    pub time: Time,
    /// What clients did.
    pub history: History,
    /// What clients did to entities.
    pub calls: Calls,
    /// What was minted.
    pub mints: Mints,
    /// The network.
    pub links: Links,
    /// What becomes of datagrams.
    pub noise: Noise,
    /// The machines, by node.
    pub machines: Arc<Vec<Machine>>,
    /// What operators ask of the ring.
    pub orders: Orders,
    /// The backups of the ring.
    pub backups: Backups,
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
    /// A world in which nothing has happened yet.
    pub fn new(scenario: Scenario) -> Self {
        let (time, history) = (Time::default(), History::default());
        let mints = Mints::new(history.clone());
        let first = scenario.nodes - scenario.late;
        let machine = |index, clock: SimClock| Machine {
            disk: SimDisk::new(mints.clone()).with_clock(clock.clone()),
            clock,
            pause: Pause::default(),
            boots: Arc::default(),
            wiped: Arc::default(),
            renamed: Arc::default(),
            is_there: Arc::new(AtomicBool::new(index < first)),
            leaves: Arc::default(),
            has_left: Arc::default(),
            saves: Arc::default(),
            starts: Arc::default(),
        };
        Self {
            machines: Arc::new(
                (0..scenario.nodes)
                    .map(|index| machine(index, SimClock::new(time.clone())))
                    .collect(),
            ),
            scenario: Arc::new(scenario),
            time,
            calls: Calls::new(history.clone()),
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

    /// What is going on.
    pub fn phase(&self) -> Phase {
        self.lock().phase
    }

    /// Goes on.
    pub fn enter(&self, phase: Phase) {
        self.lock().phase = phase;
    }

    /// A node says how it is.
    pub fn report(&self, node: usize, report: Report) {
        self.lock().reports.insert(node, report);
    }

    /// A node's process has ended.
    pub fn forget(&self, node: usize) {
        self.lock().reports.remove(&node);
    }

    /// What the running nodes have said.
    pub fn reports(&self) -> BTreeMap<usize, Report> {
        self.lock().reports.clone()
    }

    /// Whether it is the turn of a node to be asked for changes of the ring. Those that run have it in turn.
    pub(crate) fn has_turn(&self, node: usize) -> bool {
        let shared = self.lock();
        let turn = usize::try_from(u128::from(self.time.ms()) / TURN.as_millis());
        let turn = turn.unwrap_or(0).checked_rem(shared.reports.len());
        turn.and_then(|turn| shared.reports.keys().nth(turn)) == Some(&node)
    }

    /// The newest layout that a running node knows.
    pub(crate) fn newest_layout(&self) -> Option<Arc<Layout>> {
        let shared = self.lock();
        let layouts = shared.reports.values().map(|report| &report.layout);
        layouts.max_by_key(|layout| layout.version()).cloned()
    }

    /// A running node's id, and the layout that it goes by.
    pub(crate) fn known_by(&self, node: usize) -> Option<(NodeId, Arc<Layout>)> {
        let shared = self.lock();
        shared.reports.get(&node).map(|report| (report.status.node, report.layout.clone()))
    }

    /// Whether the newest layout that a running node knows, or `own`, is one without this member.
    pub(crate) fn is_without(&self, node: NodeId, own: &Arc<Layout>) -> bool {
        let newest = self.newest_layout().filter(|newest| newest.version() >= own.version());
        newest.as_ref().unwrap_or(own).member(node).is_none()
    }

    /// When records end of which an operation of a node may tell either, if it began at `since_ms` and ends now: by the
    /// node's clock, and because what has ended by all clocks may be forgotten.
    pub(crate) fn ended(&self, node: usize, since_ms: u64) -> RangeInclusive<u64> {
        let shown = self.machines.get(node).map(|machine| machine.clock.shown(since_ms));
        let Some(shown) = shown else { return 0..=u64::MAX };
        let mut latest: Vec<u64> =
            self.machines.iter().map(|machine| *machine.clock.shown(0).end()).collect();
        latest.sort_unstable();
        // Each record has two replicas at least, and all of them have to agree.
        let forgotten = latest.iter().rev().nth(1).copied().unwrap_or(0);
        *shown.start()..=forgotten.saturating_sub(FORGOTTEN_AFTER_MS).max(*shown.end())
    }

    /// What the running nodes have said, if all do that are there, and haven't left.
    pub fn all_reports(&self) -> Option<BTreeMap<usize, Report>> {
        let is_member = |it: &&Machine| {
            it.is_there.load(Ordering::SeqCst) && !it.has_left.load(Ordering::SeqCst)
        };
        let members = self.machines.iter().filter(is_member).count();
        Some(self.reports()).filter(|reports| reports.len() == members)
    }

    /// Whether those are members that were to come, or are gone again.
    pub fn have_come(&self) -> bool {
        let reports = self.reports();
        let machines = self.machines.iter().enumerate();
        let mut late = machines.skip(self.scenario.nodes - self.scenario.late);
        late.all(|(index, it)| reports.contains_key(&index) || it.has_left.load(Ordering::SeqCst))
    }

    /// Whether those have left that were to.
    pub fn have_left(&self) -> bool {
        let is_done =
            |it: &Machine| it.has_left.load(Ordering::SeqCst) || !it.leaves.load(Ordering::SeqCst);
        self.machines.iter().all(is_done)
    }

    /// Whether each running node has a layout that knows all of them by their present names: who was given
    /// another one has made the layout change.
    pub fn names_are_known(&self) -> bool {
        let reports = self.reports();
        let is_known = |layout: &Layout, (index, report): (&usize, &Report)| {
            let name = self.machines.get(*index).map(|machine| machine.node_name(*index));
            layout.member(report.status.node).map(|member| &member.name) == name.as_ref()
        };
        reports.values().all(|report| reports.iter().all(|it| is_known(&report.layout, it)))
    }

    /// A number that was never given before.
    pub fn next_id(&self) -> u64 {
        self.ids.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// A key that was never used before.
    pub fn new_rare_key(&self) -> Key {
        rare_key(self.rare.fetch_add(1, Ordering::SeqCst))
    }

    /// One of the keys that were given so far, which `pick` picks by their number.
    pub fn some_rare_key(&self, pick: impl FnOnce(u64) -> u64) -> Option<Key> {
        let given = self.rare.load(Ordering::SeqCst);
        (given > 0).then(|| rare_key(pick(given)))
    }

    /// All keys that clients have used.
    pub fn keys(&self) -> impl Iterator<Item = Key> + use<> {
        let copies = self.backups.numbers().into_iter();
        let copies =
            copies.flat_map(|number| often_used_keys().map(move |key| copied_key(number, &key)));
        often_used_keys().chain((0..self.rare.load(Ordering::SeqCst)).map(rare_key)).chain(copies)
    }

    /// A hash of everything that clients have seen: two runs with the same hash were the same.
    pub fn hash(&self) -> u64 {
        let operations = self.history.operations();
        let operations = operations.iter().map(|operation| format!("{operation:?}"));
        let calls = self.calls.all();
        let calls = calls.iter().map(|call| format!("{call:?}"));
        xxh3_64(operations.chain(calls).collect::<Vec<_>>().join("\n").as_bytes())
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How long after its end a record may be forgotten.
const FORGOTTEN_AFTER_MS: u64 = 120_000;

/// Partitions that clients use often, by number.
pub const PARTITIONS: u64 = 4;
/// Rows of each.
pub const ROWS: u64 = 3;

/// The name of a partition that clients use often: also that of an [entity](ENTITIES), which is none of
/// its business.
pub fn partition_name(partition: u64) -> &'static str {
    let place = usize::try_from(partition).unwrap_or(usize::MAX);
    ENTITIES.get(place).map_or("", |(name, _)| *name)
}

/// A row that clients use often.
pub fn key(partition: u64, row: u64) -> Key {
    Key::new(partition_name(partition), format!("r{row}"))
}

/// All rows that clients use often.
pub(crate) fn often_used_keys() -> impl Iterator<Item = Key> {
    (0..PARTITIONS).flat_map(|partition| (0..ROWS).map(move |row| key(partition, row)))
}

/// Where a backup is loaded that has this row.
pub(crate) fn copied_key(number: u64, key: &Key) -> Key {
    let partition = String::from_utf8_lossy(key.partition());
    Key::new(copy_of(number, &partition), key.clustering())
}

/// A key that is written once, and read now and then: nothing but that brings a node what it lacks of it.
fn rare_key(number: u64) -> Key {
    Key::from(format!("rare{number}"))
}
