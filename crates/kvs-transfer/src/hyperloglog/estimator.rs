//! The arithmetic of HyperLogLog, with Redis' parameters.
//!
//! An element's hash selects a register and yields a *rank*: the position of its first set bit. Each register keeps its
//! highest rank. The estimate is Otmar Ertl's improved raw estimator (arXiv:1702.01284), with a standard error of 0.81%.

use std::f64::consts::LOG2_E;

/// The number of hash bits that select a register.
const INDEX_BITS: u8 = 14;
pub(super) const REGISTERS: usize = 1 << INDEX_BITS;
/// The rank of a hash whose other bits are all 0.
pub(super) const RANK_MAX: u8 = 64 - INDEX_BITS + 1;

/// Returns the index of an element's register, and its rank.
pub(super) fn index_and_rank(element: &[u8]) -> (usize, u8) {
    let hash = murmur_hash_64a(element);
    let rank = (hash >> INDEX_BITS).trailing_zeros() as u8 + 1;
    (hash as usize % REGISTERS, rank.min(RANK_MAX))
}

fn murmur_hash_64a(bytes: &[u8]) -> u64 {
    const SEED: u64 = 0xadc8_3b19;
    let multiply = |word: u64| word.wrapping_mul(0xc6a4_a793_5bd1_e995);
    let shift = |word: u64| word ^ (word >> 47);
    let (words, tail) = bytes.as_chunks::<8>();
    let words = words.iter().map(|word| multiply(shift(multiply(u64::from_le_bytes(*word)))));
    let tail = tail.iter().rev().map(|byte| u64::from(*byte)).reduce(|high, low| (high << 8) | low);
    let start = SEED ^ multiply(bytes.len() as u64);
    shift(multiply(shift(words.chain(tail).fold(start, |hash, word| multiply(hash ^ word)))))
}

/// Estimates the number of distinct elements from the ranks of all registers.
pub(super) fn estimate(ranks: &[u8]) -> i64 {
    let mut histogram = [0_u32; RANK_MAX as usize + 1];
    for rank in ranks {
        if let Some(count) = histogram.get_mut(usize::from(*rank)) {
            *count += 1;
        }
    }
    let [empty, between @ .., saturated] = histogram.map(f64::from);
    let all = REGISTERS as f64;
    let sum = between.iter().rfold(all * tau(1.0 - saturated / all), |sum, n| (sum + n) / 2.0);
    (LOG2_E / 2.0 * all * all / (sum + all * sigma(empty / all))).round() as i64
}

/// The correction for the share `x` of empty registers: x + Σ x^(2^k) · 2^(k-1).
fn sigma(x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let powers = std::iter::successors(Some(x * x), |power| Some(power * power));
    (0..64).zip(powers).fold(x, |sum, (k, power)| sum + power * 2_f64.powi(k))
}

/// The correction for the share `1 - x` of saturated registers: (1 - x - Σ (1 - x^(2^-k))² · 2^-k) / 3.
fn tau(x: f64) -> f64 {
    let roots = std::iter::successors(Some(x.sqrt()), |root| Some(root.sqrt()));
    let terms = (1..64).zip(roots).map(|(k, root)| (1.0 - root).powi(2) / 2_f64.powi(k));
    terms.fold(1.0 - x, |rest, term| rest - term) / 3.0
}
