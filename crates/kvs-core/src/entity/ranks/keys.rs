//! A sorted list of keys in one buffer.

/// Keys in ascending order, stored contiguously and without the index's prefix.
#[derive(Default)]
pub(super) struct Keys {
    ends: Vec<u32>,
    bytes: Vec<u8>,
}

impl Keys {
    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    /// Returns the memory used.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.capacity() + self.ends.capacity() * size_of::<u32>()
    }

    pub(super) fn get(&self, at: usize) -> Option<&[u8]> {
        let end = *self.ends.get(at)? as usize;
        self.bytes.get(self.start(at)..end)
    }

    pub(super) fn first(&self) -> &[u8] {
        self.get(0).unwrap_or_default()
    }

    pub(super) fn last(&self) -> &[u8] {
        self.len().checked_sub(1).and_then(|last| self.get(last)).unwrap_or_default()
    }

    /// Iterates over the keys from index `at` on.
    pub(super) fn from(&self, at: usize) -> impl DoubleEndedIterator<Item = &[u8]> {
        (at..self.len()).filter_map(|at| self.get(at))
    }

    /// Iterates over the keys before index `at`.
    pub(super) fn until(&self, at: usize) -> impl DoubleEndedIterator<Item = &[u8]> {
        (0..at.min(self.len())).filter_map(|at| self.get(at))
    }

    /// Returns the number of keys less than `key`.
    pub(super) fn before(&self, key: &[u8]) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = usize::midpoint(low, high);
            match self.get(middle) {
                Some(found) if found < key => low = middle + 1,
                _ => high = middle,
            }
        }
        low
    }

    /// Appends a key that is greater than all others.
    pub(super) fn push(&mut self, key: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.ends.push(self.bytes.len() as u32);
    }

    /// Inserts a key. Returns `false` if it is already present.
    pub(super) fn insert(&mut self, key: &[u8]) -> bool {
        let at = self.before(key);
        if self.get(at) == Some(key) {
            return false;
        }
        let start = self.start(at);
        self.bytes.splice(start..start, key.iter().copied());
        self.ends.insert(at, start as u32);
        self.ends.iter_mut().skip(at).for_each(|end| *end += key.len() as u32);
        true
    }

    /// Removes a key. Returns `false` if it is absent.
    pub(super) fn remove(&mut self, key: &[u8]) -> bool {
        let at = self.before(key);
        if self.get(at) != Some(key) {
            return false;
        }
        let start = self.start(at);
        self.bytes.drain(start..start + key.len());
        self.ends.remove(at);
        self.ends.iter_mut().skip(at).for_each(|end| *end -= key.len() as u32);
        true
    }

    /// Splits off the keys from index `at` on.
    pub(super) fn split_off(&mut self, at: usize) -> Self {
        let start = self.start(at);
        let (bytes, mut ends) = (self.bytes.split_off(start), self.ends.split_off(at));
        ends.iter_mut().for_each(|end| *end -= start as u32);
        self.bytes.shrink_to_fit();
        self.ends.shrink_to_fit();
        Self { ends, bytes }
    }

    /// Appends keys that are greater than all of these.
    pub(super) fn append(&mut self, others: &Self) {
        others.from(0).for_each(|key| self.push(key));
    }

    fn start(&self, at: usize) -> usize {
        at.checked_sub(1).and_then(|before| self.ends.get(before)).map_or(0, |end| *end as usize)
    }
}
