//! Operator actions on a cluster, deliberate or mistaken.

use super::{DURATION_MS, Fault};
use crate::disk::Room;
use crate::random::Draw;

/// A slow node is paused for most of each period of this length.
const STUTTER_MS: u64 = 300;

/// A pattern of operator behaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OperatorPattern {
    /// Performs a rolling restart under load.
    Restarts,
    /// Restores a node's data directory from an old copy.
    RestoresOldCopy,
    /// Overloads a machine, so that its node is slow but never down.
    Overloads,
    /// Lets disks fill up for a while.
    Fills,
}

impl OperatorPattern {
    /// Picks a pattern, or none. A directory is restored only if `may_lose` allows losing the newer writes.
    pub(crate) fn draw(draw: &Draw, may_lose: bool) -> Option<Self> {
        match draw.below(6) {
            0 | 1 => Some(Self::Restarts),
            2 if may_lose => Some(Self::RestoresOldCopy),
            3 => Some(Self::Overloads),
            4 => Some(Self::Fills),
            _ => None,
        }
    }

    /// Returns the pattern's faults for a cluster of `nodes` nodes.
    pub(crate) fn faults(self, draw: &Draw, nodes: usize) -> Vec<(u64, Fault)> {
        match self {
            Self::Restarts => restarts(draw, nodes),
            Self::RestoresOldCopy => restores_old_copy(draw, draw.index(nodes)),
            Self::Overloads => overloads(draw, draw.index(nodes)),
            Self::Fills => fills(draw, nodes),
        }
    }
}

/// Schedules a backup that blocks writes in some clusters, and a few snapshots in some.
pub(super) fn backups(seed: u64, nodes: usize) -> Vec<(u64, Fault)> {
    let draw = Draw::new(seed, "backup");
    let blocking = (draw.between(1000, DURATION_MS / 2), Fault::Save(draw.index(nodes)));
    let mut faults = Vec::from_iter(draw.chance(35).then_some(blocking));
    if draw.chance(40) {
        let snapshot =
            |_| (draw.between(500, DURATION_MS - 3000), Fault::Snapshot(draw.index(nodes)));
        faults.extend((0..draw.between(1, 3)).map(snapshot));
    }
    faults
}

fn restarts(draw: &Draw, nodes: usize) -> Vec<(u64, Fault)> {
    let mut faults = Vec::new();
    let mut now = draw.between(500, 2000);
    for node in (0..nodes).cycle() {
        let until = now + draw.between(300, 1500);
        if until >= DURATION_MS {
            break;
        }
        faults.extend([(now, Fault::Kill(node)), (until, Fault::Start(node))]);
        // The node is up by then, and may lag behind.
        now = until + draw.between(50, 600);
    }
    faults
}

/// Copies the directory while the node is down, and restores that copy after the node has made progress.
fn restores_old_copy(draw: &Draw, node: usize) -> Vec<(u64, Fault)> {
    let copied = draw.between(1000, DURATION_MS / 3);
    let put_back = draw.between(DURATION_MS / 2, DURATION_MS - 4000);
    vec![
        (copied, Fault::Kill(node)),
        (copied, Fault::Copy(node)),
        (copied + draw.between(1, 500), Fault::Start(node)),
        (put_back, Fault::Kill(node)),
        (put_back, Fault::PutBack(node)),
        (put_back + draw.between(1, 500), Fault::Start(node)),
    ]
}

fn overloads(draw: &Draw, node: usize) -> Vec<(u64, Fault)> {
    let begin = draw.between(500, DURATION_MS / 3);
    let end = draw.between(DURATION_MS / 2, DURATION_MS);
    let runs = draw.between(20, 100);
    let periods = (begin..end).step_by(usize::try_from(STUTTER_MS).unwrap_or(usize::MAX));
    let stutter = |at| [(at, Fault::Pause(node)), (at + STUTTER_MS - runs, Fault::Continue(node))];
    periods.flat_map(stutter).collect()
}

/// Fills the disks of all nodes, or of one. While they are full, node 0 crashes and restarts under another name. As the
/// bootstrap node, it leads the layout consensus unless an earlier fault changed that.
fn fills(draw: &Draw, nodes: usize) -> Vec<(u64, Fault)> {
    let begin = draw.between(1000, DURATION_MS / 2);
    let end = draw.between(begin + 3000, DURATION_MS);
    let dies = draw.between(begin, begin + 1000);
    let only = draw.index(nodes);
    let filled = if draw.chance(70) { 0..nodes } else { only..only + 1 };
    let space = if draw.chance(70) { Room::Nothing } else { Room::Reserve };
    let fill = |at, space| filled.clone().map(move |node| (at, Fault::Fill(node, space)));
    let mut faults = vec![(dies, Fault::Kill(0)), (dies, Fault::Rename(0))];
    faults.extend(fill(begin, space));
    faults.extend(fill(end, Room::Enough));
    faults.push((draw.between(dies + 1000, DURATION_MS), Fault::Start(0)));
    faults
}
