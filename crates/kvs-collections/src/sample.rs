//! Random samples.

use std::collections::BTreeMap;

use kvs_core::entity::Rows;

/// Returns `count` random indexes below `len`, each with the same probability. `len` must not be 0, and distinct indexes
/// need a `count` of at most `len`.
pub(crate) fn indexes(rows: &Rows, len: u64, count: u64, is_distinct: bool) -> Vec<u64> {
    // A Fisher-Yates shuffle of all indexes that stores only the positions that it has changed.
    let mut moved = BTreeMap::new();
    let draw = |drawn| {
        if !is_distinct {
            return rows.random() % len;
        }
        let position = drawn + rows.random() % (len - drawn);
        let displaced = moved.get(&drawn).copied().unwrap_or(drawn);
        moved.insert(position, displaced).unwrap_or(position)
    };
    (0..count).map(draw).collect()
}
