//! Reproducible values for detecting corruption.

use kvs_core::env::{Random, SeededRandom};

/// Returns `len` incompressible bytes derived from `key`.
pub fn of(key: u64, len: usize) -> Vec<u8> {
    let mut value = vec![0; len];
    SeededRandom::new(key).fill(&mut value);
    value
}
