//! What happens to a cluster: drawn from the seed before the simulation begins.

use std::time::Duration;

use kvs_rng::layout::Quorum;

use crate::changes::Changes;
use crate::disk::Room;
use crate::draw::Draw;
use crate::operator::{Habit, backup};
use crate::probes::compactions;
use crate::rules::{self, Rule};

/// For how long clients work and faults happen, if nothing else is said.
pub const DURATION_MS: u64 = 16_000;

/// Fewest and most nodes of a cluster.
pub const NODES: std::ops::RangeInclusive<usize> = 3..=7;

/// A fault, or its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The process ends; what it has written stays.
    Kill(usize),
    /// The machine loses power: all but some of the writes that were not synced are lost.
    PowerLoss(usize),
    /// The process ends, and everything on the machine's disk is lost.
    Wipe(usize),
    /// The disk of a node that has ended is copied.
    Copy(usize),
    /// The copy is put back in the place of what is on the disk of a node that has ended.
    PutBack(usize),
    /// A node joins the cluster, which holds data by now.
    Join(usize),
    /// A node leaves the cluster for good.
    Leave(usize),
    /// A machine is gone for good, with its node and its disk.
    Lose(usize),
    /// A node that is gone for good is removed from the ring.
    Remove(usize),
    /// The ring is to have another quorum.
    SetQuorum(Quorum),
    /// Whatever change of the ring is under way is cancelled.
    Cancel,
    /// All that the ring holds is saved through a node, and loaded again under other names.
    Save(usize),
    /// A node that has ended starts again.
    Start(usize),
    /// A node has another name from its next start on, which makes the layout change.
    Rename(usize),
    /// A node's disk has only so much room from now on.
    Fill(usize, Room),
    /// The process stands still, with whatever it was doing.
    Pause(usize),
    /// It goes on.
    Continue(usize),
    /// Nothing comes from the first node to the second any more.
    Cut(usize, usize),
    /// It does again.
    Mend(usize, usize),
    /// All streams between two nodes break.
    Break(usize, usize),
    /// Messages between two nodes take up to so many milliseconds.
    Slow(usize, usize, u64),
    /// A node's system clock is so many milliseconds ahead from now on.
    Clock(usize, i64),
    /// A node compacts its store, which drops expired rows.
    Compact(usize),
    /// All machines sleep for so many milliseconds: only their system clocks notice.
    Sleep(u64),
    /// So many of a hundred datagrams are lost, and as many requests between logs come twice.
    Noise(u64),
    /// The first node's rows of entities replace those of the second, as a repair would have it that took
    /// them for records. Only [without](Scenario::without) the rule that they are none.
    Overwrite(usize, usize),
}

/// A cluster, and what happens to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// What it was drawn from.
    pub seed: u64,
    /// How many nodes there are, all in all.
    pub nodes: usize,
    /// So many of them, the last ones, join while clients work.
    pub late: usize,
    /// Whether some records last for a time only.
    pub expires: bool,
    /// Replicas, and how many of them a write and a read need.
    pub quorum: Quorum,
    /// Whether each write is synced before it is acknowledged.
    pub durable: bool,
    /// Clients at each node.
    pub clients: usize,
    /// For how long nodes grant leases to the owners of entities; zero: not at all.
    pub read_lease: Duration,
    /// How often deleted records are collected.
    pub collects_every: Duration,
    /// For how many milliseconds clients work and faults happen.
    pub lasts_ms: u64,
    /// Whether clients use nothing but records, and write each of them once.
    pub once: bool,
    /// The node that clients use, if it is only one.
    pub only: Option<usize>,
    /// Whether many requests to store records come seconds late then, or never.
    pub late_stores: bool,
    /// Whether logs of entities hold so little that a node which was away for a moment has missed too much.
    pub short_logs: bool,
    /// Whether a single link may be cut at the end, when all other faults are over.
    pub cuts_link: bool,
    /// The rule that is switched off.
    pub without: Option<Rule>,
    /// What happens how many milliseconds after the clients have begun, in that order.
    pub faults: Vec<(u64, Fault)>,
}

/// Messages take at most so many milliseconds on a link that is well.
pub const LATENCY_MS: u64 = 12;
const YEAR_MS: i64 = 365 * 24 * 3600 * 1000;

impl Scenario {
    /// The scenario of a seed; with `nodes` nodes if given.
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
            // The one node that may forget must not be needed for every read.
            may_forget: durable || quorum.r < quorum.n,
            may_wipe: quorum.r < quorum.n,
            durable,
            down: vec![0; nodes],
            faults: Vec::new(),
        };
        let operator = Draw::new(seed, "operator");
        let short_logs = operator.chance(60);
        let habit = Habit::draw(&operator, plan.may_wipe);
        plan.faults = habit.map_or(Vec::new(), |habit| habit.faults(&operator, nodes));
        // An old folder has forgotten votes on the layout, too: that has to stay as it is.
        let (mut changes, collects_every) = match habit {
            Some(Habit::PutsBack) => (Changes::default(), DURATION_MS * 100),
            _ => {
                let collections = Draw::new(seed, "collections");
                (Changes::draw(seed, nodes, &quorum), collections.between(0, 8000))
            }
        };
        if changes.lost.is_some() {
            // What it has acknowledged with one other node, that one must not forget.
            (plan.may_forget, plan.may_wipe) = (durable, false);
        }
        // If a third node leaves, one of the two others votes on the layout, and that would be lost with its disk.
        plan.may_wipe &= changes.leaves.is_none() || nodes > 3;
        // What an old folder does before others could tell it that it is one, nobody promises.
        if habit != Some(Habit::PutsBack) {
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
            without: None,
            faults: plan.faults,
        }
    }

    /// The same; if a rule is given, another one of the same seed, without that rule, which shows what it is for.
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

/// Two of so many nodes.
fn two(draw: &Draw, nodes: usize) -> (usize, usize) {
    let a = draw.index(nodes);
    let b = (a + 1 + draw.index(nodes - 1)) % nodes;
    (a, b)
}

struct Plan {
    draw: Draw,
    nodes: usize,
    /// How many nodes may be down at once; now and then one more is.
    down_max: usize,
    may_forget: bool,
    may_wipe: bool,
    durable: bool,
    /// Until when each node is down.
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
            // Of nodes that may forget acknowledged writes there must be fewer than hold each.
            self.may_forget &= !loses_power || self.durable;
            let fault = if loses_power { Fault::PowerLoss(node) } else { Fault::Kill(node) };
            self.both(now, until, fault, Fault::Start(node));
        }
    }

    /// A node loses its disk, and comes back with an empty one. No other one forgets anything then.
    ///
    /// Often it is then alone for a while with one that has missed what was written before, as far as
    /// the others can do without both in the meantime: the two must not answer that there was nothing.
    fn wipe(&mut self) {
        self.may_forget = false;
        let (wiped, missing) = two(&self.draw, self.nodes);
        let at = self.draw.between(1000, DURATION_MS / 2);
        let until = at + self.draw.between(1, 1500);
        if self.nodes >= 5 && self.draw.chance(70) {
            let alone_at = until + self.draw.between(2500, 4500);
            let end = alone_at + self.draw.between(1500, 3000);
            self.part(at - self.draw.between(300, 1000), alone_at, wiped, missing);
            for other in (0..self.nodes).filter(|other| ![wiped, missing].contains(other)) {
                self.part(at - 300, end, other, missing);
                self.part(alone_at, end, other, wiped);
            }
        }
        self.both(at, until, Fault::Wipe(wiped), Fault::Start(wiped));
        if let Some(down) = self.down.get_mut(wiped) {
            *down = until;
        }
    }

    /// A node loses power, and what it forgets is just what another one has missed. Then these two are
    /// alone with each other for a while: they must not answer that there was nothing.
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

    /// Cuts a group of nodes off from the others, in one direction or in both.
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
