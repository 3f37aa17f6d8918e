//! Verifying a bucket's digests against its rows.

use kvs_core::engine::WriteSet;
use kvs_core::env::uncancelled;
use kvs_core::internal::disk::Spans;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Order, RowKind, Store};
use tokio::task::yield_now;

use super::error::ReplicaError;
use super::handle::Replica;
use super::leaves::Leaves;
use super::rows;
use crate::hash::Bucket;

/// The row and byte limits of one page.
const PAGE_ROWS: usize = 1_024;
const PAGE_BYTES: usize = 1 << 20;

impl Replica {
    /// Rehashes all rows of a bucket, and rewrites its digests if they are wrong. Returns whether they were. The causes
    /// are a crash during a bulk load, and silent disk corruption, which can make different replicas look equal.
    ///
    /// Skips a bucket that is written during the scan, and one without digests, which is being [deleted](Self::forget).
    pub async fn rehash(&self, bucket: Bucket) -> Result<bool, ReplicaError> {
        // Any later change to a row also changes its leaf.
        let raw = &self.inner().raw;
        let before = self.inner().buckets.lock(bucket).await.stored_leaves(raw).await?;
        if before == Leaves::default() {
            return Ok(false);
        }
        let found = Self::hashed(raw, bucket).await?;
        if found == before {
            return Ok(false);
        }
        let mut locked = self.inner().buckets.lock(bucket).await;
        if locked.stored_leaves(raw).await? != before {
            return Ok(false);
        }
        let writes = changes(bucket, &before, &found);
        let raw = raw.clone();
        uncancelled(async move {
            locked.forget();
            raw.write_unsynced(writes).await
        })
        .await?;
        Ok(true)
    }

    /// Computes all digests again in a store that [has a gap](Store::has_gap), before its replica is opened. They may
    /// cover rows that are lost, and anti-entropy would then never repair those.
    pub(crate) async fn rebuild_digests(store: &Store) -> Result<(), DbaError> {
        let (raw, mut rest) = (store.raw(), rows::everything());
        let (disk, lost) = (store.disk(), store.disk().damage().lost);
        disk.erase(&Spans::of_kinds(&[RowKind::Digest])).await?;
        loop {
            let first = disk.remains(rest.clone(), Order::Ascending, 1).await?;
            let Some(bucket) = first.first().and_then(|row| rows::bucket_of(&row.key)) else {
                return Ok(());
            };
            // A bucket with lost rows gets its digests when it is reset.
            if !lost.overlaps(&rows::bucket_range(bucket, None)) {
                Self::write_digests(&raw, bucket).await?;
            }
            let Some(next) = bucket.0.checked_add(1) else { return Ok(()) };
            rest.0 = rows::bucket_range(Bucket(next), None).0;
        }
    }

    /// Computes and stores the digests of a bucket that has none.
    pub(super) async fn write_digests(raw: &StoredRows, bucket: Bucket) -> Result<(), DbaError> {
        let leaves = Self::hashed(raw, bucket).await?;
        raw.write_unsynced(changes(bucket, &Leaves::default(), &leaves)).await
    }

    /// Computes the leaves of a bucket from its rows.
    async fn hashed(raw: &StoredRows, bucket: Bucket) -> Result<Leaves, DbaError> {
        let mut leaves = Leaves::default();
        let mut after = None;
        loop {
            let range = rows::bucket_range(bucket, after.as_ref());
            let page = raw.scan_once(range, Order::Ascending, PAGE_ROWS, PAGE_BYTES).await?;
            for row in &page {
                let inner = rows::inner(&row.key);
                let item = rows::read(row)?;
                let leaf = rows::leaf(inner);
                leaves.set(leaf, leaves.sum(leaf).wrapping_add(item.versions.digest(inner)));
                after = Some(item.key);
            }
            if page.is_empty() {
                return Ok(leaves);
            }
            // Cached reads never yield, so yield explicitly.
            yield_now().await;
        }
    }
}

/// The writes that turn the stored leaves `old` into `new`.
fn changes(bucket: Bucket, old: &Leaves, new: &Leaves) -> WriteSet {
    let mut writes = WriteSet::default();
    for leaf in new.differing(old) {
        writes.stored(&rows::leaf_key(bucket, leaf), Some(&rows::number(new.sum(leaf))));
    }
    writes
}
