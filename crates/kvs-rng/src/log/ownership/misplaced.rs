//! The buckets that this node may own instead of their preferred owners, so that it needn't check all of them.

use std::collections::BTreeSet;
use std::mem;

use parking_lot::Mutex;

use crate::hash::Bucket;
use crate::layout::Layout;

/// The buckets to check next, and the layout version of the last check.
#[derive(Default)]
pub(crate) struct MisplacedBuckets(Mutex<(BTreeSet<Bucket>, u64)>);

impl MisplacedBuckets {
    pub(crate) fn add(&self, bucket: Bucket) {
        self.0.lock().0.insert(bucket);
    }

    pub(super) fn len(&self) -> usize {
        self.0.lock().0.len()
    }

    /// Returns the buckets that were added since the last call and `always`, or all buckets if `layout` is new.
    pub(super) fn take(
        &self,
        layout: &Layout,
        always: impl Iterator<Item = Bucket>,
    ) -> BTreeSet<Bucket> {
        let (mut buckets, version) =
            mem::replace(&mut *self.0.lock(), (BTreeSet::new(), layout.version()));
        buckets.extend(always);
        if version != layout.version() {
            buckets.extend(layout.buckets());
        }
        buckets
    }
}
