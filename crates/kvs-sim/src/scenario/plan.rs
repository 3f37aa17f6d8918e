//! Random crashes, partitions, pauses and clock skew, within the failure model.

use kvs_rng::layout::Quorum;

use super::{DURATION_MS, Fault, LATENCY_MS};
use crate::random::Draw;

const YEAR_MS: i64 = 365 * 24 * 3600 * 1000;

/// Picks two distinct nodes.
fn two(draw: &Draw, nodes: usize) -> (usize, usize) {
    let a = draw.index(nodes);
    let b = (a + 1 + draw.index(nodes - 1)) % nodes;
    (a, b)
}

/// The random faults of one scenario.
pub(super) struct Plan {
    draw: Draw,
    nodes: usize,
    /// The number of nodes that may be down at once. Occasionally one more is.
    down_max: usize,
    /// Whether a node may still lose unsynced writes.
    pub(super) may_forget: bool,
    /// Whether a node may lose its disk.
    pub(super) may_wipe: bool,
    durable: bool,
    /// The time until which each node is down.
    down: Vec<u64>,
    pub(super) faults: Vec<(u64, Fault)>,
}

impl Plan {
    pub(super) fn new(draw: Draw, nodes: usize, quorum: Quorum, durable: bool) -> Self {
        Self {
            draw,
            nodes,
            down_max: nodes.min(usize::from(quorum.n)) - usize::from(quorum.w.max(quorum.r)),
            // The one node that may lose writes must not be needed for every read.
            may_forget: durable || quorum.r < quorum.n,
            may_wipe: quorum.r < quorum.n,
            durable,
            down: vec![0; nodes],
            faults: Vec::new(),
        }
    }

    /// Adds faults throughout the run.
    pub(super) fn draw(&mut self) {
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
