//! Scenarios: a cluster and its fault schedule, generated from the seed before the simulation starts.

use std::time::Duration;

use kvs_rng::layout::Quorum;

use crate::changes::Changes;
use crate::disk::Room;
use crate::operator::{OperatorPattern, backup};
use crate::probes::compactions;
use crate::random::Draw;
use crate::rules::{self, Rule};
use crate::workloads;

/// The default duration of the phase with clients and faults.
pub const DURATION_MS: u64 = 16_000;

/// The range of cluster sizes.
pub const NODES: std::ops::RangeInclusive<usize> = 3..=7;

/// A fault, or the end of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The process is killed. Its writes are kept.
    Kill(usize),
    /// The machine loses power, and some or all unsynced writes are lost.
    PowerLoss(usize),
    /// The process is killed, and its disk is erased.
    Wipe(usize),
    /// A stopped node's disk is copied.
    Copy(usize),
    /// A stopped node's disk is replaced with the earlier copy.
    PutBack(usize),
    /// A node joins the cluster, which already holds data.
    Join(usize),
    /// A node leaves the cluster gracefully.
    Leave(usize),
    /// A machine is lost permanently, with its node and its disk.
    Lose(usize),
    /// A lost node is removed from the ring.
    Remove(usize),
    /// The ring's quorum is changed.
    SetQuorum(Quorum),
    /// The ring change in progress is cancelled.
    Cancel,
    /// The ring is backed up through a node, and restored under other names.
    Save(usize),
    /// A stopped node restarts.
    Start(usize),
    /// A node gets a new name at its next start, which changes the layout.
    Rename(usize),
    /// A node's disk has this much free space from now on.
    Fill(usize, Room),
    /// The process is paused, as by `SIGSTOP`.
    Pause(usize),
    /// The paused process resumes.
    Continue(usize),
    /// Traffic from the first node to the second is dropped.
    Cut(usize, usize),
    /// Traffic from the first node to the second is restored.
    Mend(usize, usize),
    /// All streams between two nodes are reset.
    Break(usize, usize),
    /// Messages between two nodes take up to this many milliseconds.
    Slow(usize, usize, u64),
    /// A node's system clock is this many milliseconds ahead from now on.
    Clock(usize, i64),
    /// A node compacts its store, which drops expired rows.
    Compact(usize),
    /// All machines are suspended for this many milliseconds, which only their system clocks notice.
    Sleep(u64),
    /// This percentage of datagrams is lost, and the same percentage of log requests is duplicated.
    Noise(u64),
    /// The first node's entity rows overwrite the second's, as if a repair had treated them as records. Applies only
    /// [without](Scenario::without) the rule that keeps them separate.
    Overwrite(usize, usize),
}

/// A cluster configuration and its fault schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The seed that generated it.
    pub seed: u64,
    /// The total number of nodes.
    pub nodes: usize,
    /// The number of nodes, counted from the last, that join under load.
    pub late: usize,
    /// Whether some records have a TTL.
    pub expires: bool,
    /// The number of replicas, and the write and read quorums.
    pub quorum: Quorum,
    /// Whether each write is synced before it is acknowledged.
    pub durable: bool,
    /// The number of clients per node.
    pub clients: usize,
    /// The duration of the read leases granted to entity owners. Zero disables them.
    pub read_lease: Duration,
    /// The interval of tombstone garbage collection.
    pub collects_every: Duration,
    /// The duration of the phase with clients and faults, in milliseconds.
    pub lasts_ms: u64,
    /// Whether clients use only records, and write each key once.
    pub once: bool,
    /// The only node that clients use, if restricted.
    pub only: Option<usize>,
    /// Whether many replica writes are then delayed by seconds or lost.
    pub late_stores: bool,
    /// Whether entity logs are so short that a briefly absent node needs a snapshot.
    pub short_logs: bool,
    /// Whether a single link may be cut at the end, when all other faults are over.
    pub cuts_link: bool,
    /// The names of the [workloads] that run besides records, entities and boards.
    pub workloads: Vec<&'static str>,
    /// The disabled rule, if any.
    pub without: Option<Rule>,
    /// The faults in order, each with its time in milliseconds after the clients start.
    pub faults: Vec<(u64, Fault)>,
}

/// The maximum latency of a healthy link, in milliseconds.
pub const LATENCY_MS: u64 = 12;
const YEAR_MS: i64 = 365 * 24 * 3600 * 1000;

impl Scenario {
    /// Generates the scenario for a seed, with `nodes` nodes if given.
    pub fn new(seed: u64, nodes: Option<usize>) -> Self {
        let draw = Draw::new(seed, "scenario");
        let drawn = draw.between(*NODES.start() as u64, *NODES.end() as u64);
        let nodes = nodes.unwrap_or(usize::try_from(drawn).unwrap_or(3));
        let quorum = quorum(&draw, nodes);
        let durable = draw.chance(50);
        let clients = if nodes > 4 { 1 } else { usize::try_from(draw.between(1, 2)).unwrap_or(1) };
        let read_lease = if draw.chance(50) { draw.between(100, 3000) } else { 0 };
        let mut plan = Plan {
            draw,
            nodes,
            down_max: nodes.min(usize::from(quorum.n)) - usize::from(quorum.w.max(quorum.r)),
            // The one node that may lose writes must not be needed for every read.
            may_forget: durable || quorum.r < quorum.n,
            may_wipe: quorum.r < quorum.n,
            durable,
            down: vec![0; nodes],
            faults: Vec::new(),
        };
        let operator = Draw::new(seed, "operator");
        let short_logs = operator.chance(60);
        let pattern = OperatorPattern::draw(&operator, plan.may_wipe);
        plan.faults = pattern.map_or(Vec::new(), |pattern| pattern.faults(&operator, nodes));
        // An old directory has also lost its layout votes, so the layout must not change.
        let (mut changes, collects_every) = match pattern {
            Some(OperatorPattern::RestoresOldCopy) => (Changes::default(), DURATION_MS * 100),
            _ => {
                let collections = Draw::new(seed, "collections");
                (Changes::draw(seed, nodes, &quorum), collections.between(0, 8000))
            }
        };
        if changes.lost.is_some() {
            // A write acknowledged by the lost node and one other must survive on that other.
            (plan.may_forget, plan.may_wipe) = (durable, false);
        }
        // If one of three nodes leaves, one of the other two is the only layout voter, and wiping it would lose the
        // layout.
        plan.may_wipe &= changes.leaves.is_none() || nodes > 3;
        // Nothing is guaranteed for a node on an old directory until its peers detect that.
        if pattern != Some(OperatorPattern::RestoresOldCopy) {
            plan.draw();
            changes.faults.extend(backup(seed, nodes));
        }
        let ends = Draw::new(seed, "ends");
        let expires = ends.chance(50);
        if expires && ends.chance(70) {
            let sleep = Fault::Sleep(ends.between(130_000, 7_200_000));
            changes.faults.push((ends.between(3_000, DURATION_MS - 3_000), sleep));
        }
        plan.faults.extend(changes.faults);
        plan.faults.extend(compactions(seed, &plan.faults));
        plan.faults.sort_by_key(|(at, _)| *at);
        Self {
            seed,
            nodes: nodes + changes.late,
            late: changes.late,
            expires,
            quorum,
            durable,
            clients,
            read_lease: Duration::from_millis(read_lease),
            collects_every: Duration::from_millis(collects_every),
            lasts_ms: DURATION_MS,
            once: false,
            only: None,
            late_stores: false,
            short_logs,
            cuts_link: true,
            workloads: workloads::of_seed(seed),
            without: None,
            faults: plan.faults,
        }
    }

    /// Returns this scenario or, if `rule` is given, the one for the same seed that disables the rule and shows why it
    /// is needed.
    #[must_use]
    pub fn without(self, rule: Option<Rule>) -> Self {
        match rule {
            Some(rule) => rules::scenario(self.seed, rule),
            None => self,
        }
    }
}

fn quorum(draw: &Draw, nodes: usize) -> Quorum {
    let quorum = |n, w, r| Quorum { n, w, r };
    match draw.below(10) {
        0 => quorum(3, 3, 2),
        1 => quorum(3, 2, 3),
        2 if nodes >= 4 => quorum(4, 3, 2),
        3 | 4 if nodes >= 5 => quorum(5, 3, 3),
        _ => quorum(3, 2, 2),
    }
}

/// Picks two distinct nodes.
fn two(draw: &Draw, nodes: usize) -> (usize, usize) {
    let a = draw.index(nodes);
    let b = (a + 1 + draw.index(nodes - 1)) % nodes;
    (a, b)
}

struct Plan {
    draw: Draw,
    nodes: usize,
    /// The number of nodes that may be down at once. Occasionally one more is.
    down_max: usize,
    may_forget: bool,
    may_wipe: bool,
    durable: bool,
    /// The time until which each node is down.
    down: Vec<u64>,
    faults: Vec<(u64, Fault)>,
}

impl Plan {
    fn draw(&mut self) {
        if self.may_wipe && self.draw.chance(30) {
            self.wipe();
        } else if self.may_forget && self.draw.chance(60) {
            self.forget();
        }
        let mut now = self.draw.between(200, 2000);
        while now < DURATION_MS {
            self.fault(now);
            now += self.draw.between(50, 1800);
        }
    }

    fn fault(&mut self, now: u64) {
        let (a, b) = two(&self.draw, self.nodes);
        let until = now + self.draw.between(100, 6000);
        match self.draw.below(11) {
            0 | 1 => self.crash(now, until, a),
            2 => self.both(now, until, Fault::Cut(a, b), Fault::Mend(a, b)),
            3 => self.isolate(now, until),
            4 => self.faults.push((now, Fault::Break(a, b))),
            5 => {
                let ms = self.draw.between(30, 800);
                self.both(now, until, Fault::Slow(a, b, ms), Fault::Slow(a, b, LATENCY_MS));
            }
            6 => {
                let percent = self.draw.between(5, 40);
                self.both(now, until, Fault::Noise(percent), Fault::Noise(0));
            }
            7 | 8 => self.both(now, until, Fault::Pause(a), Fault::Continue(a)),
            _ => {
                let ahead = self.ahead_ms();
                self.both(now, until, Fault::Clock(a, ahead), Fault::Clock(a, 0));
            }
        }
    }

    fn both(&mut self, now: u64, until: u64, begin: Fault, end: Fault) {
        self.faults.extend([(now, begin), (until, end)]);
    }

    fn crash(&mut self, now: u64, until: u64, node: usize) {
        let down = self.down.iter().filter(|until| **until >= now).count();
        let more = usize::from(self.draw.chance(15));
        if down >= self.down_max.max(1) + more {
            return;
        }
        let loses_power = self.draw.chance(40) && (self.durable || self.may_forget);
        if let Some(down) = self.down.get_mut(node)
            && *down < now
        {
            *down = until;
            // Fewer nodes may lose acknowledged writes than store each write.
            self.may_forget &= !loses_power || self.durable;
            let fault = if loses_power { Fault::PowerLoss(node) } else { Fault::Kill(node) };
            self.both(now, until, fault, Fault::Start(node));
        }
    }

    /// Wipes a node's disk and restarts it. No other node loses writes in that run.
    ///
    /// Often the node is then isolated with one that missed the earlier writes, if the others can do without both. The
    /// two must not report that the data doesn't exist.
    fn wipe(&mut self) {
        self.may_forget = false;
        let (wiped, missing) = two(&self.draw, self.nodes);
        let at = self.draw.between(1000, DURATION_MS / 2);
        let until = at + self.draw.between(1, 1500);
        if self.nodes >= 5 && self.draw.chance(70) {
            let isolated_at = until + self.draw.between(2500, 4500);
            let end = isolated_at + self.draw.between(1500, 3000);
            self.part(at - self.draw.between(300, 1000), isolated_at, wiped, missing);
            for other in (0..self.nodes).filter(|other| ![wiped, missing].contains(other)) {
                self.part(at - 300, end, other, missing);
                self.part(isolated_at, end, other, wiped);
            }
        }
        self.both(at, until, Fault::Wipe(wiped), Fault::Start(wiped));
        if let Some(down) = self.down.get_mut(wiped) {
            *down = until;
        }
    }

    /// Cuts a node's power so that it loses exactly the writes that another node missed, then isolates the two. They
    /// must not report that the data doesn't exist.
    fn forget(&mut self) {
        self.may_forget &= self.durable;
        let (forgetful, missing) = two(&self.draw, self.nodes);
        let power_at = self.draw.between(1500, DURATION_MS / 2);
        let cut_at = power_at - self.draw.between(300, 1000);
        let end = power_at + self.draw.between(1500, 4000);
        self.part(cut_at, power_at, forgetful, missing);
        for other in (0..self.nodes).filter(|other| ![forgetful, missing].contains(other)) {
            self.part(cut_at, end, other, missing);
            self.part(power_at, end, other, forgetful);
        }
        let until = power_at + self.draw.between(1, 300);
        self.both(power_at, until, Fault::PowerLoss(forgetful), Fault::Start(forgetful));
        if let Some(down) = self.down.get_mut(forgetful) {
            *down = until;
        }
    }

    /// Cuts both directions between two nodes.
    fn part(&mut self, now: u64, until: u64, a: usize, b: usize) {
        self.both(now, until, Fault::Cut(a, b), Fault::Mend(a, b));
        self.both(now, until, Fault::Cut(b, a), Fault::Mend(b, a));
    }

    /// Partitions a group of nodes from the others, in one direction or both.
    fn isolate(&mut self, now: u64, until: u64) {
        let members: Vec<bool> = (0..self.nodes).map(|_| self.draw.chance(40)).collect();
        let way = self.draw.below(3);
        for (a, inside) in members.iter().enumerate() {
            for (b, also) in members.iter().enumerate() {
                let is_cut = match way {
                    0 => *inside && !*also,
                    1 => !*inside && *also,
                    _ => inside != also,
                };
                if is_cut {
                    self.both(now, until, Fault::Cut(a, b), Fault::Mend(a, b));
                }
            }
        }
    }

    fn ahead_ms(&self) -> i64 {
        let up_to = |ms: u64| i64::try_from(self.draw.between(1, ms)).unwrap_or(1);
        match self.draw.below(6) {
            0 => YEAR_MS,
            1 => -YEAR_MS,
            2 => up_to(50_000),
            3 => -up_to(50_000),
            4 => up_to(500),
            _ => -up_to(500),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_keep_the_rules() {
        for seed in 0..500 {
            let scenario = Scenario::new(seed, None);
            assert_eq!(scenario, Scenario::new(seed, None));
            assert!(NODES.contains(&(scenario.nodes - scenario.late)));
            let first = scenario.nodes - scenario.late;
            assert!(usize::from(scenario.quorum.n) <= first);
            assert_eq!(scenario.quorum.check(false), Ok(()));
            assert!(scenario.faults.is_sorted_by_key(|(at, _)| *at));
            let forget = |(_, fault): &&(u64, Fault)| matches!(fault, Fault::PowerLoss(_));
            let forgetful = scenario.faults.iter().filter(forget).count();
            let wiped = |(_, fault): &&(u64, Fault)| {
                matches!(fault, Fault::Wipe(_) | Fault::PutBack(_) | Fault::Lose(_))
            };
            let wiped = scenario.faults.iter().filter(wiped).count();
            assert!(wiped <= 1 && (scenario.durable || forgetful + wiped <= 1));
        }
    }
}
