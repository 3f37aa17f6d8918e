//! Zones, and the outage of a whole zone.

use super::{DURATION_MS, Fault};
use crate::random::Draw;

/// Returns the number of zones. Three nodes get none, because each would be a zone of its own.
pub(super) fn count(seed: u64, nodes: usize) -> usize {
    match Draw::new(seed, "zones").below(10) {
        0 if nodes > 3 => 2,
        1..5 if nodes > 3 => 3,
        _ => 0,
    }
}

/// Takes one zone down for a few seconds, or cuts it off. It loses power only if the nodes are `durable`.
pub(super) fn outage(seed: u64, nodes: usize, zones: usize, durable: bool) -> Vec<(u64, Fault)> {
    let draw = Draw::new(seed, "zone outage");
    if zones == 0 || !draw.chance(70) {
        return Vec::new();
    }
    let zone = draw.index(zones);
    let (inside, outside): (Vec<_>, Vec<_>) = (0..nodes).partition(|node| node % zones == zone);
    let begin = draw.between(1000, DURATION_MS / 2);
    let end = begin + draw.between(2000, 7000);
    let (is_cut, loses_power) = (draw.chance(50), durable && draw.chance(50));
    let mut faults = Vec::new();
    for node in inside {
        if is_cut {
            for (a, b) in outside.iter().flat_map(|&other| [(node, other), (other, node)]) {
                faults.extend([(begin, Fault::Cut(a, b)), (end, Fault::Mend(a, b))]);
            }
        } else {
            let stop = if loses_power { Fault::PowerLoss(node) } else { Fault::Kill(node) };
            faults.extend([(begin, stop), (end, Fault::Start(node))]);
        }
    }
    faults
}
