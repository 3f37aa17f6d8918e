//! A sorted list of keys, laid out as a slotted page.

use std::ops::Range;

/// The size of the length that precedes each key.
const LENGTH_BYTES: usize = size_of::<u32>();

/// Keys in ascending order, without the index's prefix.
///
/// Only the slots are sorted. A new key is appended to the buffer, and a removed one stays there until the keys are
/// [packed](Self::pack), so a change moves no keys. A search reads a key only if its slot's head equals the wanted one.
#[derive(Default)]
pub(super) struct Keys {
    slots: Vec<Slot>,
    /// Each key after its length, in the order of arrival.
    bytes: Vec<u8>,
    /// The length of a prefix that all keys share with the first one in `bytes`.
    common: usize,
}

#[derive(Clone, Copy)]
struct Slot {
    /// The four bytes after the common prefix, padded with zeros. Heads sort as their keys do.
    head: u32,
    offset: u32,
}

impl Keys {
    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Returns the memory used.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.capacity() + self.slots.capacity() * size_of::<Slot>()
    }

    pub(super) fn get(&self, at: usize) -> Option<&[u8]> {
        self.slots.get(at).map(|slot| slot.key(&self.bytes))
    }

    pub(super) fn first(&self) -> &[u8] {
        self.get(0).unwrap_or_default()
    }

    pub(super) fn last(&self) -> &[u8] {
        self.from(0).next_back().unwrap_or_default()
    }

    /// Iterates over the keys from index `at` on.
    pub(super) fn from(&self, at: usize) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.range(at..self.len())
    }

    /// Iterates over the keys before index `at`.
    pub(super) fn until(&self, at: usize) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.range(0..at.min(self.len()))
    }

    /// Returns the number of keys less than `key`.
    pub(super) fn before(&self, key: &[u8]) -> usize {
        let (Ok(at) | Err(at)) = self.search(key);
        at
    }

    /// Appends a key that is greater than all others.
    pub(super) fn push(&mut self, key: &[u8]) {
        self.insert_at(self.len(), key);
    }

    /// Inserts a key. Returns `false` if it is already present.
    pub(super) fn insert(&mut self, key: &[u8]) -> bool {
        let Err(at) = self.search(key) else { return false };
        let needed = LENGTH_BYTES + key.len();
        if self.len() == self.slots.capacity() || self.bytes.len() + needed > self.bytes.capacity()
        {
            self.pack();
            self.bytes.reserve_exact(needed);
        }
        self.insert_at(at, key);
        true
    }

    /// Removes a key. Returns `false` if it is absent.
    pub(super) fn remove(&mut self, key: &[u8]) -> bool {
        let Ok(at) = self.search(key) else { return false };
        self.slots.remove(at);
        if self.len() < self.slots.capacity() / 2 {
            self.pack();
        }
        true
    }

    /// Splits off the keys from index `at` on. The remaining keys hold all their memory until they are packed.
    pub(super) fn split_off(&mut self, at: usize) -> Self {
        let upper = self.packed(at..self.len());
        self.slots.truncate(at);
        upper
    }

    /// Appends keys that are greater than all of these.
    pub(super) fn append(&mut self, others: &Self) {
        others.from(0).for_each(|key| self.push(key));
        self.pack();
    }

    /// Frees the memory of removed keys, and leaves an eighth of spare capacity.
    pub(super) fn pack(&mut self) {
        *self = self.packed(0..self.len());
    }

    fn packed(&self, range: Range<usize>) -> Self {
        let keys = || self.range(range.clone());
        let bytes: usize = keys().map(|key| LENGTH_BYTES + key.len()).sum();
        let (first, last) = keys().next().zip(keys().next_back()).unwrap_or_default();
        let mut packed = Self {
            slots: Vec::with_capacity(range.len() + range.len() / 8 + 1),
            bytes: Vec::with_capacity(bytes + bytes / 8),
            common: common(first, last),
        };
        for key in keys() {
            let slot = packed.store(key);
            packed.slots.push(slot);
        }
        packed
    }

    fn range(&self, range: Range<usize>) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.slots.get(range).unwrap_or_default().iter().map(|slot| slot.key(&self.bytes))
    }

    fn prefix(&self) -> &[u8] {
        self.bytes.get(LENGTH_BYTES..LENGTH_BYTES + self.common).unwrap_or_default()
    }

    /// Returns the index of `key`, or else the index at which it belongs.
    fn search(&self, key: &[u8]) -> Result<usize, usize> {
        if !key.starts_with(self.prefix()) {
            return Err(if key < self.prefix() { 0 } else { self.len() });
        }
        let head = head(key, self.common);
        self.slots.binary_search_by(|slot| {
            slot.head.cmp(&head).then_with(|| slot.key(&self.bytes).cmp(key))
        })
    }

    fn insert_at(&mut self, at: usize, key: &[u8]) {
        if !key.starts_with(self.prefix()) {
            self.common = common(self.prefix(), key);
            for slot in &mut self.slots {
                slot.head = head(slot.key(&self.bytes), self.common);
            }
        }
        let slot = self.store(key);
        self.slots.insert(at, slot);
    }

    /// Appends a key with the common prefix to the buffer.
    fn store(&mut self, key: &[u8]) -> Slot {
        let offset = self.bytes.len() as u32;
        self.bytes.extend_from_slice(&(key.len() as u32).to_ne_bytes());
        self.bytes.extend_from_slice(key);
        Slot { head: head(key, self.common), offset }
    }
}

impl Slot {
    fn key(self, bytes: &[u8]) -> &[u8] {
        let stored = bytes.get(self.offset as usize..).unwrap_or_default();
        let Some((length, rest)) = stored.split_first_chunk::<LENGTH_BYTES>() else { return &[] };
        rest.get(..u32::from_ne_bytes(*length) as usize).unwrap_or_default()
    }
}

fn head(key: &[u8], from: usize) -> u32 {
    u32::from_be_bytes(padded(key, from))
}

/// Returns `N` bytes of a key, padded with zeros.
pub(super) fn padded<const N: usize>(key: &[u8], from: usize) -> [u8; N] {
    let rest = key.get(from..).unwrap_or_default();
    std::array::from_fn(|at| rest.get(at).copied().unwrap_or(0))
}

/// Returns the length of two keys' common prefix.
pub(super) fn common(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// Keys that are prefixes of each other, end in zeros, and mostly share a prefix.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        let tail = || prop::collection::vec(0..2_u8, 0..7);
        prop_oneof![1 => tail(), 30 => tail().prop_map(|tail| [vec![0, 1, 0], tail].concat())]
    }

    proptest! {
        #[test]
        fn keys_are_those_of_a_set(toggled in prop::collection::vec(key(), 0..150)) {
            let (mut keys, mut model) = (Keys::default(), BTreeSet::new());
            for (step, key) in toggled.iter().enumerate() {
                assert_eq!(keys.before(key), model.iter().filter(|it| *it < key).count());
                if model.remove(key) {
                    assert!(!keys.insert(key) && keys.remove(key));
                } else {
                    assert!(!keys.remove(key) && keys.insert(key) && model.insert(key.clone()));
                }
                if step % 20 == 19 {
                    let upper = keys.split_off(keys.len() / 2);
                    keys.pack();
                    keys.append(&upper);
                }
                assert!(keys.from(0).eq(model.iter().map(Vec::as_slice)));
            }
        }
    }

    #[test]
    fn removed_keys_do_not_accumulate() {
        let mut keys = Keys::default();
        (0..400_u64).for_each(|n| keys.push(&n.to_be_bytes()));
        keys.pack();
        let bytes = keys.bytes();
        for n in 0..10_000_u64 {
            assert!(keys.remove(&n.to_be_bytes()) && keys.insert(&(n + 400).to_be_bytes()));
            assert!(keys.bytes() <= bytes);
        }
        assert!((10_000..10_390_u64).all(|n| keys.remove(&n.to_be_bytes())));
        assert!(keys.bytes() < bytes / 10);
    }
}
