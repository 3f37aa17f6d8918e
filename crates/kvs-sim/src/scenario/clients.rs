//! Faults that interrupt calls: owners that freeze, and clients that hang up.

use super::{DURATION_MS, Fault};
use crate::entities::ENTITIES;
use crate::random::Draw;

/// In some runs, the owner of an entity freezes for long enough that another node takes over.
pub(super) fn frozen_owner(seed: u64) -> Vec<(u64, Fault)> {
    let draw = Draw::new(seed, "frozen owner");
    if !draw.chance(30) {
        return Vec::new();
    }
    let at = draw.between(1000, DURATION_MS / 2);
    let freeze = Fault::FreezeOwner(draw.index(ENTITIES.len()));
    vec![(at, freeze), (at + draw.between(3000, 7000), Fault::ResumeOwners)]
}

/// In some runs, clients hang up throughout.
pub(super) fn hang_ups(seed: u64, nodes: usize) -> Vec<(u64, Fault)> {
    let draw = Draw::new(seed, "hang-ups");
    let count = if draw.chance(35) { draw.between(5, 20) } else { 0 };
    (0..count).map(|_| (draw.between(200, DURATION_MS), Fault::HangUp(draw.index(nodes)))).collect()
}
