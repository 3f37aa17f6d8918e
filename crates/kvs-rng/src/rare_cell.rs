//! Shared state that commands check all the time, but that is almost always empty, such as the list of failed peers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};

/// A value that may be empty, as its default is.
pub(crate) trait Contents: Default {
    fn is_set(&self) -> bool;
}

impl<T> Contents for Option<T> {
    fn is_set(&self) -> bool {
        self.is_some()
    }
}

impl<T> Contents for BTreeSet<T> {
    fn is_set(&self) -> bool {
        !self.is_empty()
    }
}

impl<K, V> Contents for BTreeMap<K, V> {
    fn is_set(&self) -> bool {
        !self.is_empty()
    }
}

/// A mutex that readers can skip while it is empty, so that they don't contend.
#[derive(Default)]
pub(crate) struct RareCell<T> {
    value: Mutex<T>,
    is_set: AtomicBool,
}

impl<T: Contents> RareCell<T> {
    pub(crate) fn lock(&self) -> RareGuard<'_, T> {
        RareGuard { value: self.value.lock(), is_set: &self.is_set }
    }

    /// Returns whether the cell holds anything, without locking.
    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::SeqCst)
    }

    /// Locks the cell unless it is empty.
    pub(crate) fn lock_if_set(&self) -> Option<RareGuard<'_, T>> {
        self.is_set().then(|| self.lock())
    }
}

/// The lock of a [`RareCell`].
pub(crate) struct RareGuard<'a, T: Contents> {
    value: MutexGuard<'a, T>,
    is_set: &'a AtomicBool,
}

impl<T: Contents> Deref for RareGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: Contents> DerefMut for RareGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}

impl<T: Contents> Drop for RareGuard<'_, T> {
    fn drop(&mut self) {
        self.is_set.store(self.value.is_set(), Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_is_skipped_only_while_the_cell_is_empty() {
        let cell = RareCell::<Option<u8>>::default();
        assert!(cell.lock_if_set().is_none());
        *cell.lock() = Some(7);
        assert_eq!(cell.lock_if_set().unwrap().take(), Some(7));
        assert!(!cell.is_set());
    }
}
