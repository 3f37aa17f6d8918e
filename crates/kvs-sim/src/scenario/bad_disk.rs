//! Scenarios in which one node has a [bad disk](DiskFault).

use kvs_core::RowKind;

use super::{Drill, Fault, Scenario};
use crate::disk::{DiskFault, Hang, ReadError};
use crate::random::Draw;

impl Scenario {
    /// Returns whether the simulator gives `seed` a [bad disk](Self::with_bad_disk) by default.
    pub fn draws_bad_disk(seed: u64) -> bool {
        Draw::new(seed, "has a bad disk").chance(35)
    }

    /// Returns this scenario with up to three faults of one node's disk, and often with a drill for disks. The other nodes
    /// keep their crashes and partitions, but lose no acknowledged write.
    ///
    /// ```
    /// use kvs_sim::scenario::{Fault, Scenario};
    ///
    /// assert!(Scenario::new(1, None).with_bad_disk().has(|it| matches!(it, Fault::Disk(..))));
    /// ```
    #[must_use]
    pub fn with_bad_disk(mut self) -> Self {
        let draw = Draw::new(self.seed, "bad disk");
        let bad = draw.index(self.nodes);
        self.keep_other_copies(bad);
        for _ in 0..draw.between(1, 3) {
            self.add_disk_fault(&draw, bad);
        }
        self.faults.sort_by_key(|(at, _)| *at);
        self.drill = self.drill.map(|other| match draw.below(6) {
            0 | 1 => Drill::DamagedDisk(flip(&draw)),
            2 | 3 => Drill::HungDisk(hang(&draw)),
            4 => Drill::AllDisksHung(hang(&draw)),
            _ => other,
        });
        self
    }

    /// Returns whether a fault or the drill makes a disk go bad.
    pub fn has_bad_disk(&self) -> bool {
        self.has(|fault| matches!(fault, Fault::Disk(..)))
            || matches!(
                self.drill,
                Some(Drill::DamagedDisk(_) | Drill::HungDisk(_) | Drill::AllDisksHung(_))
            )
    }

    /// Removes the faults that could lose a second copy of a write.
    fn keep_other_copies(&mut self, bad: usize) {
        self.faults
            .retain(|(_, it)| !matches!(it, Fault::PutBack(_) | Fault::Lose(_) | Fault::Remove(_)));
        for (_, fault) in &mut self.faults {
            match *fault {
                Fault::PowerLoss(node) if self.durable || node == bad => {}
                Fault::PowerLoss(node) | Fault::Wipe(node) => *fault = Fault::Kill(node),
                _ => {}
            }
        }
    }

    fn add_disk_fault(&mut self, draw: &Draw, bad: usize) {
        // In a young ring, the fault reaches the first writes of a bucket.
        let is_young = draw.chance(40);
        let at =
            draw.between(500, if is_young { 3_000 } else { self.lasts_ms.saturating_sub(2_000) });
        let (soon, later) = (at + draw.between(1, 600), at + draw.between(500, 9_000));
        let disk = |at, fault| (at, Fault::Disk(bad, fault));
        let restart = (soon, Fault::Start(bad));
        match draw.below(12) {
            0..4 => {
                self.faults.push(disk(at, flip(draw)));
                match draw.below(4) {
                    0 => self.faults.push(disk(at, DiskFault::FailCompaction)),
                    1 => self.faults.extend([(draw.between(at, soon), Fault::Kill(bad)), restart]),
                    _ => {}
                }
            }
            4..7 => {
                let percent = draw.pick([1, 100, 1 + draw.index(100)]);
                self.faults.extend([disk(at, DiskFault::LoseTail(percent)), restart]);
            }
            7 => self.faults.extend([disk(at, DiskFault::LoseEngine), restart]),
            8 => {
                let error = draw.pick([ReadError::Damage, ReadError::Other]);
                self.faults.push(disk(at, DiskFault::FailReads(Some(error))));
                self.faults.push(disk(draw.pick([soon, later]), DiskFault::FailReads(None)));
            }
            _ => {
                let hang = hang(draw);
                let nodes = if draw.chance(25) { 0..self.nodes } else { bad..bad + 1 };
                for node in nodes {
                    self.faults.push((at, Fault::Disk(node, DiskFault::Hang(Some(hang)))));
                    self.faults.push((later, Fault::Disk(node, DiskFault::Hang(None))));
                }
                return;
            }
        }
        if draw.chance(50) {
            let absent_from =
                if is_young { 0 } else { at.saturating_sub(draw.between(500, 3_000)) };
            self.hide_intact_copies(draw, bad, absent_from, at);
        }
    }

    /// Keeps another node down until the disk fails `at` a time, and then isolates the two. They must wait for the writes that one
    /// has missed and the other has lost.
    fn hide_intact_copies(&mut self, draw: &Draw, bad: usize, absent_from: u64, at: u64) {
        let absent = (bad + 1 + draw.index(self.nodes - 1)) % self.nodes;
        self.faults.extend([(absent_from, Fault::Kill(absent)), (at, Fault::Start(absent))]);
        let end = at + draw.between(3_000, 7_000);
        for other in (0..self.nodes).filter(|it| ![bad, absent].contains(it)) {
            for (a, b) in [(other, bad), (bad, other), (other, absent), (absent, other)] {
                self.faults.extend([(at, Fault::Cut(a, b)), (end, Fault::Mend(a, b))]);
            }
        }
    }
}

/// Draws a flipped bit in one of the kinds of rows that a node stores.
fn flip(draw: &Draw) -> DiskFault {
    use RowKind::{Digest, Entity, Hint, Log, Meta, Replica};
    DiskFault::FlipBit {
        kind: draw.pick([Entity, Entity, Log, Log, Replica, Replica, Meta, Digest, Hint]),
        // The few rows at either end of a kind often have another purpose than the rest.
        after_percent: draw.pick([0, 99, draw.index(100), draw.index(100)]),
        rows: draw.pick([1, 8, 64, 4_096]),
    }
}

fn hang(draw: &Draw) -> Hang {
    draw.pick([Hang::Reads, Hang::Writes, Hang::Syncs, Hang::All])
}
