//! Shared state that commands check all the time, but that is almost always empty, such as the list of failed peers.

use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};

/// A mutex that readers can skip while it holds the default value, so that they don't contend.
#[derive(Default)]
pub(crate) struct RareCell<T> {
    value: Mutex<T>,
    is_set: AtomicBool,
}

impl<T: Default + PartialEq> RareCell<T> {
    pub(crate) fn lock(&self) -> RareGuard<'_, T> {
        RareGuard { value: self.value.lock(), is_set: &self.is_set }
    }

    /// Returns whether the value differs from the default, without locking.
    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::SeqCst)
    }

    /// Locks the cell unless it holds the default value.
    pub(crate) fn lock_if_set(&self) -> Option<RareGuard<'_, T>> {
        self.is_set().then(|| self.lock())
    }
}

/// The lock of a [`RareCell`].
pub(crate) struct RareGuard<'a, T: Default + PartialEq> {
    value: MutexGuard<'a, T>,
    is_set: &'a AtomicBool,
}

impl<T: Default + PartialEq> Deref for RareGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: Default + PartialEq> DerefMut for RareGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}

impl<T: Default + PartialEq> Drop for RareGuard<'_, T> {
    fn drop(&mut self) {
        self.is_set.store(*self.value != T::default(), Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_is_skipped_only_for_the_default_value() {
        let cell = RareCell::<Vec<u8>>::default();
        assert!(cell.lock_if_set().is_none());
        cell.lock().push(7);
        assert_eq!(cell.lock_if_set().unwrap().pop(), Some(7));
        assert!(!cell.is_set());
    }
}
