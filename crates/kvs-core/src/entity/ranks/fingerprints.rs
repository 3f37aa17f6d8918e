//! Little more than a byte for each key.

use super::keys::Keys;

/// How many buckets there are for marks, by their upper bits.
const BUCKETS: usize = 128;
/// As many as marks can tell apart.
const STEPS: u128 = (BUCKETS << u8::BITS) as u128;

/// What stays of the keys of a block: a *mark* of 15 bits for each. Marks are in the order of their keys, but
/// neighbours may share one.
///
/// The eight bytes after those that all keys of the block have in common, read as a number, are divided into
/// equal steps from the first key to the last. The upper bits of a mark say in which bucket it is, and only the
/// lower byte is kept.
pub(super) struct Marks {
    /// How many bytes of the block's start the keys have in common.
    common: usize,
    /// The number of the first key, and how far the last one is from it.
    base: u64,
    width: u64,
    /// How many marks each bucket has.
    buckets: [u8; BUCKETS],
    /// Their lower bytes, bucket by bucket.
    lower: Vec<u8>,
}

impl Marks {
    /// The marks of keys in a block that begins with `start`; `None` if too many are alike.
    pub(super) fn new(start: &[u8], keys: &Keys) -> Option<Self> {
        let (first, last) = (keys.first(), keys.last());
        let common = common(first, last).min(common(start, first));
        let base = number(first, common);
        let width = number(last, common).saturating_sub(base);
        let lower = Vec::with_capacity(keys.len());
        let mut this = Self { common, base, width, buckets: [0; BUCKETS], lower };
        keys.from(0).all(|key| this.insert(start, key)).then_some(this)
    }

    pub(super) fn len(&self) -> usize {
        self.lower.len()
    }

    /// The memory that they take.
    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.lower.capacity()
    }

    /// How many keys have a lower mark than `key`, and how many the same.
    pub(super) fn around(&self, start: &[u8], key: &[u8]) -> (usize, usize) {
        let (bucket, lower) = self.mark(start, key);
        let before = self.before(bucket);
        let bucket = self.bucket(bucket, before);
        let count = |is: fn(&u8, &u8) -> bool| bucket.iter().filter(|it| is(it, &lower)).count();
        (before + count(|it, lower| it < lower), count(|it, lower| it == lower))
    }

    /// No key with the mark of `key` is below this one, and each key with a lower mark is.
    pub(super) fn least_beside(&self, start: &[u8], key: &[u8]) -> Vec<u8> {
        self.least(start, self.mark(start, key))
    }

    /// Adds a key; `false` if too many are alike.
    pub(super) fn insert(&mut self, start: &[u8], key: &[u8]) -> bool {
        let (bucket, lower) = self.mark(start, key);
        let at = self.before(bucket);
        let Some(count) = self.buckets.get_mut(bucket).filter(|count| **count < u8::MAX) else {
            return false;
        };
        *count += 1;
        if self.lower.len() == self.lower.capacity() {
            self.lower.reserve_exact(16);
        }
        self.lower.insert(at, lower);
        true
    }

    /// Removes a key; `false` if none has its mark.
    pub(super) fn remove(&mut self, start: &[u8], key: &[u8]) -> bool {
        let (bucket, lower) = self.mark(start, key);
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

    /// Takes away the upper half, and gives the start of its block; `None` if all are in one bucket.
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

    /// How many marks are in the buckets before this one.
    fn before(&self, bucket: usize) -> usize {
        self.buckets.iter().take(bucket).map(|count| usize::from(*count)).sum()
    }

    /// The marks of a bucket with so many before it.
    fn bucket(&self, bucket: usize, before: usize) -> &[u8] {
        let len = self.buckets.get(bucket).copied().unwrap_or(0);
        self.lower.get(before..before + usize::from(len)).unwrap_or_default()
    }

    /// The bucket of a key's mark, and its lower byte.
    fn mark(&self, start: &[u8], key: &[u8]) -> (usize, u8) {
        const LAST: (usize, u8) = (BUCKETS - 1, u8::MAX);
        let shared = start.get(..self.common).unwrap_or_default();
        if !key.starts_with(shared) {
            return if key < shared { (0, 0) } else { LAST };
        }
        let above = u128::from(number(key, self.common).saturating_sub(self.base));
        match above * STEPS / (u128::from(self.width) + 1) {
            mark @ 0..STEPS => ((mark >> u8::BITS) as usize, mark as u8),
            _ => LAST,
        }
    }

    /// The least key that may have this mark.
    fn least(&self, start: &[u8], (bucket, lower): (usize, u8)) -> Vec<u8> {
        let mark = (bucket << u8::BITS | usize::from(lower)) as u128;
        if mark == 0 {
            return start.to_vec();
        }
        let above = (mark * (u128::from(self.width) + 1)).div_ceil(STEPS);
        let number = self.base.saturating_add(u64::try_from(above).unwrap_or(u64::MAX));
        let number = number.to_be_bytes();
        // A key that ends there is read as if zeros followed.
        let end = number.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let shared = start.iter().take(self.common);
        shared.chain(number.iter().take(end)).copied().collect()
    }
}

/// Eight bytes of a key as a number that orders as they do.
fn number(key: &[u8], from: usize) -> u64 {
    let mut bytes = [0; 8];
    let rest = key.get(from..).unwrap_or_default();
    bytes.iter_mut().zip(rest).for_each(|(byte, found)| *byte = *found);
    u64::from_be_bytes(bytes)
}

/// How many bytes two keys have in common at their beginning.
pub(super) fn common(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}
