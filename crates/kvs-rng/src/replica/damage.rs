//! A replica on a disk that is damaged or has stalled.
//!
//! A read that meets damage fails, and its coordinator asks another replica. To repair a bucket, the replica keeps the rows that it
//! still has, computes their digests again, and [recovers](super::Condition::Recovering) the bucket as after a power loss.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use kvs_core::internal::disk::Spans;
use kvs_core::scan::half_open;
use kvs_core::{Range, Result};

use super::dirty::DirtyKeys;
use super::handle::Replica;
use super::rows;
use crate::hash::Bucket;
use crate::layout::Layout;

impl Replica {
    /// Returns the stored keys of a bucket's rows and digests.
    pub(crate) fn stored_ranges(bucket: Bucket) -> [Range; 2] {
        [rows::bucket_range(bucket, None), rows::leaves_range(bucket)]
    }

    /// Returns the partitions of the first and the last record that a range of rows may hold. `None` stands for the start or
    /// the end of a bucket.
    pub(crate) fn names_at(range: &Range) -> [Option<Vec<u8>>; 2] {
        let (start, end) = half_open(range);
        [Some(start), end].map(|key| Some(rows::read_key(&key?).ok()?.partition().to_vec()))
    }

    /// Returns whether this node's copy of a bucket is known to be damaged.
    pub(crate) fn is_damaged(&self, bucket: Bucket) -> bool {
        self.inner().store.disk().is_damaged_in(|| Self::stored_ranges(bucket))
            || self.inner().dirty.is_damaged(bucket)
    }

    /// Returns the number of [resets](Self::reset). A pull from another replica proves nothing if it has overlapped with one.
    pub(crate) fn resets(&self) -> u64 {
        self.inner().start.resets()
    }

    /// Starts the recovery of these buckets, and makes their lost ranges readable. After a failure they stay damaged.
    pub(crate) async fn reset(&self, buckets: &BTreeSet<Bucket>, layout: &Layout) -> Result<()> {
        if buckets.is_empty() {
            return Ok(());
        }
        let (inner, disk) = (self.inner(), self.inner().store.disk());
        let digests = Spans::from_iter(buckets.iter().map(|it| rows::leaves_range(*it)));
        let (all_lost, mut lost) = (disk.damage().lost, Spans::default());
        for bucket in buckets {
            lost.extend(all_lost.within(&DirtyKeys::stored_range(*bucket)).iter());
        }
        // The recovery adopts the dirty keys of other replicas. Those may have none for a write that only this one acknowledged.
        if let Some(chain) = layout.record_chain()
            && !lost.is_empty()
            && buckets.iter().any(|bucket| layout.replica_sets(*bucket).0.quorum.w == 1)
        {
            inner.dirty.give_up(chain, "some are lost").await?;
        }
        for bucket in buckets {
            lost.extend(all_lost.within(&rows::bucket_range(*bucket, None)).iter());
        }
        disk.mark_lost(&digests).await?;
        inner.joining.forget(inner.dots.given()).await?;
        inner.start.reset(buckets, layout.buckets()).await?;
        disk.erase(&lost).await?;
        disk.unmark_lost(&lost).await?;
        for bucket in buckets {
            let mut locked = inner.buckets.lock(*bucket).await;
            // No write changes the bucket from now on, because it can't read the digests.
            locked.forget();
            drop(locked);
            disk.erase(&Spans::from_iter([rows::leaves_range(*bucket)])).await?;
            Self::write_digests(&inner.store.admitted().raw(), *bucket).await?;
        }
        disk.unmark_lost(&digests).await
    }

    /// Makes the coordinators avoid this replica, or use it again.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        self.inner().is_stalled.store(is_stalled, Ordering::Relaxed);
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.inner().is_stalled.load(Ordering::Relaxed)
    }
}
