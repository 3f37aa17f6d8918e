//! Finds duplicates among many strings without keeping them.

use std::hash::{BuildHasher, Hash, RandomState};

use super::error::{Result, ensure};

/// The number of items that are compared, in 64 MiB. A duplicate among later ones replaces its twin.
const ITEMS_MAX: usize = 8 << 20;

/// The 64-bit hashes of the items. The hash function is random, so a false alarm, which has a chance of at most 2 in a
/// million, doesn't recur.
#[derive(Default)]
pub(super) struct Duplicates {
    hasher: RandomState,
    hashes: Vec<u64>,
}

impl Duplicates {
    pub(super) fn add(&mut self, item: impl Hash) {
        if self.hashes.len() < ITEMS_MAX {
            self.hashes.push(self.hasher.hash_one(item));
        }
    }

    /// Fails with `problem` if an item was added twice.
    pub(super) fn check(mut self, problem: &'static str) -> Result {
        self.hashes.sort_unstable();
        ensure(self.hashes.is_sorted_by(|one, next| one < next), problem)
    }
}
