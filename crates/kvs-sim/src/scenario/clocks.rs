//! Clock faults that involve several nodes, and the compactions that expose a wrong clock.

use super::{DURATION_MS, Fault};
use crate::random::Draw;

const HUNDRED_DAYS_MS: i64 = 100 * 24 * 3600 * 1000;

/// In some runs, the time service sets all clocks back by up to ten minutes, when the first TTLs have expired.
pub(super) fn set_back(seed: u64) -> Option<(u64, Fault)> {
    let draw = Draw::new(seed, "set back");
    let at = draw.between(DURATION_MS / 3, DURATION_MS - 1000);
    draw.chance(25).then(|| (at, Fault::SetBack(draw.between(20_000, 600_000))))
}

/// In some runs, a node restarts with its clock far ahead while only a bare majority is up, so that no majority of the
/// clocks agrees.
pub(super) fn restart_ahead(seed: u64, nodes: usize) -> Vec<(u64, Fault)> {
    let draw = Draw::new(seed, "restart ahead");
    if !draw.chance(20) {
        return Vec::new();
    }
    let wrong = draw.index(nodes);
    let begin = draw.between(3000, DURATION_MS / 2);
    let end = begin + draw.between(2000, 5000);
    let mut faults = vec![
        (begin, Fault::Kill(wrong)),
        (begin, Fault::Clock(wrong, HUNDRED_DAYS_MS)),
        (begin + draw.between(100, 500), Fault::Start(wrong)),
        (end, Fault::Clock(wrong, 0)),
    ];
    for down in (1..nodes - nodes / 2).map(|next| (wrong + next) % nodes) {
        faults.extend([(begin, Fault::Kill(down)), (end, Fault::Start(down))]);
    }
    faults
}

/// Schedules a compaction soon after each fault that skews a clock.
pub(super) fn compactions(seed: u64, faults: &[(u64, Fault)]) -> Vec<(u64, Fault)> {
    let draw = Draw::new(seed, "compactions");
    let compaction = |(at, fault): &(u64, Fault)| match *fault {
        Fault::Clock(node, ahead_ms) if ahead_ms != 0 => {
            Some((at + draw.below(1_500), Fault::Compact(node)))
        }
        _ => None,
    };
    faults.iter().filter_map(compaction).collect()
}
