//! Deterministic randomness, derived from one seed.

use std::sync::Arc;

use kvs_core::env::{Random, SeededRandom};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A random number generator. Clones share one sequence.
#[derive(Clone, Debug)]
pub struct Draw(Arc<SeededRandom>);

impl Draw {
    /// Creates the sequence for `name` under `seed`. Each part of a simulation has its own, so that extra draws in one
    /// don't change another.
    pub fn new(seed: u64, name: &str) -> Self {
        Self(Arc::new(SeededRandom::new(xxh3_64_with_seed(name.as_bytes(), seed))))
    }

    /// Returns a random number.
    pub fn number(&self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number below `n`, or 0 if `n` is 0.
    pub fn below(&self, n: u64) -> u64 {
        self.number().checked_rem(n).unwrap_or(0)
    }

    /// Returns a number in `low..=high`.
    pub fn between(&self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// Returns `true` with a probability of `percent` percent.
    pub fn chance(&self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Returns one of the `choices`.
    #[expect(clippy::indexing_slicing, reason = "the index is below the length, which is not 0")]
    pub(crate) fn pick<T: Copy, const N: usize>(&self, choices: [T; N]) -> T {
        const { assert!(N > 0) };
        choices[self.index(N)]
    }

    /// Returns an index into a list of length `len`.
    pub fn index(&self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap_or(0)
    }
}

impl Random for Draw {
    fn fill(&self, bytes: &mut [u8]) {
        self.0.fill(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_and_a_name_make_a_sequence() {
        let numbers = |seed, name| {
            let draw = Draw::new(seed, name);
            [draw.number(), draw.number(), draw.between(3, 5)]
        };
        assert_eq!(numbers(1, "a"), numbers(1, "a"));
        assert_ne!(numbers(1, "a"), numbers(2, "a"));
        assert_ne!(numbers(1, "a"), numbers(1, "b"));
    }
}
