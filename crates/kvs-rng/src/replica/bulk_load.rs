//! Ingests the records of an incoming bucket as SSTables.
//!
//! Ingestion bypasses the WAL, the memtable and compaction. A join then takes about 1.7 times as long as a raw copy
//! instead of 2.4 times, and needs over a third less memory.

use std::collections::BTreeMap;
use std::iter;

use kvs_core::engine::WriteSet;

use super::buckets::Locked;
use super::error::ReplicaError;
use super::handle::{Inner, Replica};
use super::leaves::Leaves;
use super::rows;
use super::write::{Changes, new_sums, write_set};

/// Smaller batches use the normal write path.
const BYTES_MIN: usize = 1 << 20;
/// The preferred size of an ingested SSTable. Its data is in memory twice, as versions and as rows.
const BYTES: usize = 8 << 20;

impl Replica {
    /// Returns the preferred batch size for [storing](Self::store) an incoming bucket, or `None` if the engine can't
    /// ingest SSTables.
    pub(crate) fn bulk_bytes(&self) -> Option<usize> {
        self.inner().raw.can_bulk_load().then_some(BYTES)
    }
}

impl Inner {
    /// Returns whether these changes qualify for [ingestion](Self::load).
    pub(super) fn is_bulk(&self, changes: &Changes) -> bool {
        changes.are_new_in_order()
            && self.raw.can_bulk_load()
            && changes.changes.iter().map(|change| change.stored_len()).sum::<usize>() >= BYTES_MIN
    }

    /// Ingests sorted rows into an empty key range.
    ///
    /// The digests are a separate write. After a crash between the two, they are wrong until
    /// [`rehash`](Replica::rehash) repairs them. Equal replicas may then look different, but different ones never look
    /// equal.
    pub(super) async fn load(
        &self,
        mut locked: Locked,
        changes: &Changes,
    ) -> Result<(), ReplicaError> {
        let bucket = locked.bucket();
        // The cached leaves are put back only on success.
        let mut leaves = locked.take_leaves(&self.raw).await?;
        let changes = changes.changes.iter();
        let sums = new_sums(|leaf| leaves.sum(leaf), changes.clone());
        if leaves == Leaves::default()
            && let Some((leaf, sum)) = sums.first_key_value()
        {
            // A bucket without digests counts as dropped and would never get any, so write a placeholder first.
            let mut wrong = WriteSet::default();
            wrong.stored(&rows::leaf_key(bucket, *leaf), Some(&rows::number(!sum)));
            self.joining.raw.write(wrong).await?;
        }
        let loaded = self.raw.bulk_load(write_set(bucket, changes, &BTreeMap::new())).await;
        self.log_write_result(&loaded);
        loaded?;
        let written = self.raw.write_unsynced(write_set(bucket, iter::empty(), &sums)).await;
        self.log_write_result(&written);
        written?;
        sums.iter().for_each(|(leaf, sum)| leaves.set(*leaf, *sum));
        locked.put_back(leaves);
        Ok(())
    }
}
