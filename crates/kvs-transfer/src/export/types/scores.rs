//! The modes `add` and `best`, for the types with scores.

use std::collections::BTreeMap;

use kvs::board::Mode;

use crate::counts::OnRepeat;

/// What a note on replaced scores recommends.
pub(super) const ADVICE: &str =
    "; the option `mode` adds a member's scores (add) or keeps the best (best)";

/// Returns the size of a batch. One that reads its members first is smaller, because it holds the entity's lock for that long.
pub(super) fn batch_max(mode: Mode) -> usize {
    if mode == Mode::Set { 1_000 } else { 200 }
}

pub(super) fn on_repeat(mode: Mode) -> OnRepeat {
    if mode == Mode::Set { OnRepeat::Replace } else { OnRepeat::Merge }
}

/// Returns the new score of each member of `items`. `stored` has the old score for each item.
pub(super) fn merge(
    mode: Mode,
    items: &[(Vec<u8>, f64)],
    stored: Vec<Option<f64>>,
) -> BTreeMap<Vec<u8>, f64> {
    let mut merged = BTreeMap::new();
    for ((member, score), stored) in items.iter().zip(stored) {
        let score = match (mode, merged.get(member).copied().or(stored)) {
            (Mode::Add, Some(before)) => before + score,
            (Mode::Best, Some(before)) => score.max(before),
            _ => *score,
        };
        merged.insert(member.clone(), score);
    }
    merged
}
