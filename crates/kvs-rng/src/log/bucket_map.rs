//! An array by bucket, so that a command finds its entry without a search, and shares no lock with other buckets.

use std::array;
use std::sync::OnceLock;

use parking_lot::{Mutex, MutexGuard};

use crate::hash::{BUCKETS_MAX, Bucket};

/// The entries are allocated in pages of this many, on first use.
const PAGE: usize = 256;

type Page<T> = Box<[Mutex<T>; PAGE]>;

/// A value for each bucket, initially the default.
pub(crate) struct BucketMap<T>(Box<[OnceLock<Page<T>>]>);

impl<T> Default for BucketMap<T> {
    fn default() -> Self {
        Self((0..BUCKETS_MAX as usize / PAGE).map(|_| OnceLock::new()).collect())
    }
}

impl<T: Default> BucketMap<T> {
    /// Locks the value of `bucket`. Returns `None` if no ring can have that bucket.
    pub(crate) fn of(&self, bucket: Bucket) -> Option<MutexGuard<'_, T>> {
        let (page, index) = (self.0.get(bucket.0 as usize / PAGE)?, bucket.0 as usize % PAGE);
        let page = page.get_or_init(|| Box::new(array::from_fn(|_| Mutex::default())));
        page.get(index).map(Mutex::lock)
    }

    /// Replaces the value of `bucket`.
    pub(crate) fn set(&self, bucket: Bucket, value: T) {
        if let Some(mut entry) = self.of(bucket) {
            *entry = value;
        }
    }

    /// Locks the values that may have been set, one after the other in the order of their buckets.
    pub(crate) fn each(&self) -> impl Iterator<Item = MutexGuard<'_, T>> {
        self.0.iter().filter_map(OnceLock::get).flat_map(|page| page.iter().map(Mutex::lock))
    }
}
