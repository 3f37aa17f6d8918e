//! Order-preserving key fingerprints that take just over one byte per key.

use super::keys::{Keys, common, padded};

/// The number of buckets, selected by a fingerprint's upper 7 bits.
const BUCKETS: usize = 128;
/// The number of distinct fingerprints.
const STEPS: u128 = (BUCKETS << u8::BITS) as u128;

/// A compressed block: a 15-bit fingerprint for each key. Fingerprints sort as their keys do, but adjacent keys may
/// share one.
///
/// The eight bytes after the block's common prefix are read as a number, and the range from the first key to the last
/// is divided into equal steps. A fingerprint's upper bits select its bucket, so only its lower byte is stored.
pub(super) struct Fingerprints {
    /// The length of the prefix that the keys share with the block's start key.
    common: usize,
    /// The first key's number, and its distance to the last key's.
    base: u64,
    width: u64,
    /// The number of keys added since the range was chosen.
    added: usize,
    /// The number of fingerprints in each bucket.
    buckets: [u8; BUCKETS],
    /// The fingerprints' lower bytes, grouped by bucket.
    lower: Vec<u8>,
}

impl Fingerprints {
    /// Compresses the keys of the block that starts at `start`. Returns `None` if a bucket overflows.
    pub(super) fn new(start: &[u8], keys: &Keys) -> Option<Self> {
        let (first, last) = (keys.first(), keys.last());
        let common = common(first, last).min(common(start, first));
        let base = number(first, common);
        let width = number(last, common).saturating_sub(base);
        let lower = Vec::with_capacity(keys.len());
        let mut this = Self { common, base, width, added: 0, buckets: [0; BUCKETS], lower };
        let is_complete = keys.from(0).all(|key| this.insert(start, key));
        is_complete.then_some(Self { added: 0, ..this })
    }

    /// Returns the number of keys added since the block was compressed.
    pub(super) fn added(&self) -> usize {
        self.added
    }

    pub(super) fn len(&self) -> usize {
        self.lower.len()
    }

    /// Returns the memory used.
    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.lower.capacity()
    }

    /// Returns the number of keys with a lower fingerprint than `key`, and the number with the same one.
    pub(super) fn around(&self, start: &[u8], key: &[u8]) -> (usize, usize) {
        let (bucket, lower) = self.fingerprint(start, key);
        let before = self.before(bucket);
        let bucket = self.bucket(bucket, before);
        let count = |is: fn(&u8, &u8) -> bool| bucket.iter().filter(|it| is(it, &lower)).count();
        (before + count(|it, lower| it < lower), count(|it, lower| it == lower))
    }

    /// Returns the boundary between the keys with a lower fingerprint than `key` and those with the same one.
    pub(super) fn lower_bound(&self, start: &[u8], key: &[u8]) -> Vec<u8> {
        self.least(start, self.fingerprint(start, key))
    }

    /// Adds a key. Returns `false` if its bucket is full.
    pub(super) fn insert(&mut self, start: &[u8], key: &[u8]) -> bool {
        let (bucket, lower) = self.fingerprint(start, key);
        let at = self.before(bucket);
        let Some(count) = self.buckets.get_mut(bucket).filter(|count| **count < u8::MAX) else {
            return false;
        };
        *count += 1;
        self.added += 1;
        if self.lower.len() == self.lower.capacity() {
            self.lower.reserve_exact(16);
        }
        self.lower.insert(at, lower);
        true
    }

    /// Removes a key. Returns `false` if its fingerprint is absent.
    pub(super) fn remove(&mut self, start: &[u8], key: &[u8]) -> bool {
        let (bucket, lower) = self.fingerprint(start, key);
        let before = self.before(bucket);
        let Some(at) = self.bucket(bucket, before).iter().position(|it| *it == lower) else {
            return false;
        };
        self.lower.remove(before + at);
        if let Some(count) = self.buckets.get_mut(bucket) {
            *count -= 1;
        }
        true
    }

    /// Splits off the upper half, and returns it with its start key. Returns `None` if all keys are in one bucket.
    pub(super) fn split(&mut self, start: &[u8]) -> Option<(Vec<u8>, Self)> {
        let half = self.len() / 2;
        let middle = (1..BUCKETS).min_by_key(|bucket| self.before(*bucket).abs_diff(half))?;
        let before = self.before(middle);
        if before == 0 || before == self.len() {
            return None;
        }
        let mut upper = Self { lower: self.lower.split_off(before), ..*self };
        upper.buckets.iter_mut().take(middle).for_each(|count| *count = 0);
        self.buckets.iter_mut().skip(middle).for_each(|count| *count = 0);
        Some((self.least(start, (middle, 0)), upper))
    }

    /// Returns the number of fingerprints in the buckets before `bucket`.
    fn before(&self, bucket: usize) -> usize {
        self.buckets.iter().take(bucket).map(|count| usize::from(*count)).sum()
    }

    /// Returns the lower bytes of `bucket`, which starts at index `before`.
    fn bucket(&self, bucket: usize, before: usize) -> &[u8] {
        let len = self.buckets.get(bucket).copied().unwrap_or(0);
        self.lower.get(before..before + usize::from(len)).unwrap_or_default()
    }

    /// Returns a key's fingerprint as bucket and lower byte.
    fn fingerprint(&self, start: &[u8], key: &[u8]) -> (usize, u8) {
        const LAST: (usize, u8) = (BUCKETS - 1, u8::MAX);
        let shared = start.get(..self.common).unwrap_or_default();
        if !key.starts_with(shared) {
            return if key < shared { (0, 0) } else { LAST };
        }
        let above = u128::from(number(key, self.common).saturating_sub(self.base));
        match above * STEPS / (u128::from(self.width) + 1) {
            fingerprint @ 0..STEPS => ((fingerprint >> u8::BITS) as usize, fingerprint as u8),
            _ => LAST,
        }
    }

    /// Returns the lowest key that can have this fingerprint.
    fn least(&self, start: &[u8], (bucket, lower): (usize, u8)) -> Vec<u8> {
        let fingerprint = (bucket << u8::BITS | usize::from(lower)) as u128;
        if fingerprint == 0 {
            return start.to_vec();
        }
        let above = (fingerprint * (u128::from(self.width) + 1)).div_ceil(STEPS);
        let number = self.base.saturating_add(u64::try_from(above).unwrap_or(u64::MAX));
        let number = number.to_be_bytes();
        // Trim trailing zeros, because short keys are padded with zeros.
        let end = number.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let shared = start.iter().take(self.common);
        shared.chain(number.iter().take(end)).copied().collect()
    }
}

/// Reads eight bytes of a key as an order-preserving number.
fn number(key: &[u8], from: usize) -> u64 {
    u64::from_be_bytes(padded(key, from))
}
