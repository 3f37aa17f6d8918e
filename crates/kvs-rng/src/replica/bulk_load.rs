//! Storing much of a bucket at once that comes here, where nothing of it is yet.

use std::collections::BTreeMap;
use std::iter;

use kvs_core::engine::WriteSet;

use super::buckets::Locked;
use super::error::ReplicaError;
use super::handle::{Inner, Replica};
use super::leaves::Leaves;
use super::rows;
use super::write::{Changes, new_sums, write_set};

/// Fewer bytes are written as those of clients are.
const BYTES_MIN: usize = 1 << 20;
/// So many are worth a table of their own. They are in memory twice, as versions and as rows.
const BYTES: usize = 8 << 20;

impl Replica {
    /// How many bytes of a bucket that comes here are best [stored](Self::store) at once; `None` if that makes no
    /// difference.
    pub(crate) fn bulk_bytes(&self) -> Option<usize> {
        self.inner().raw.can_bulk_load().then_some(BYTES)
    }
}

impl Inner {
    /// Whether these changes are [loaded](Self::load).
    pub(super) fn is_bulk(&self, changes: &Changes) -> bool {
        changes.are_new_in_order()
            && self.raw.can_bulk_load()
            && changes.changes.iter().map(|change| change.stored_len()).sum::<usize>() >= BYTES_MIN
    }

    /// Writes rows in the order of their keys, where none are.
    ///
    /// Their digests are another write. Should this end between the two, they are wrong until
    /// [`rehash`](Replica::rehash) mends them: replicas that are equal pass for different, never the other way round.
    pub(super) async fn load(
        &self,
        mut locked: Locked,
        changes: &Changes,
    ) -> Result<(), ReplicaError> {
        let bucket = locked.bucket();
        // They are put back only if all goes well.
        let mut leaves = locked.take_leaves(&self.raw).await?;
        let changes = changes.changes.iter();
        let sums = new_sums(|leaf| leaves.sum(leaf), changes.clone());
        if leaves == Leaves::default()
            && let Some((leaf, sum)) = sums.first_key_value()
        {
            // A bucket without any digests passes for one that is forgotten, and keeps none.
            let mut wrong = WriteSet::default();
            wrong.stored(&rows::leaf_key(bucket, *leaf), Some(&rows::number(!sum)));
            self.joining.raw.write(wrong).await?;
        }
        let loaded = self.raw.bulk_load(write_set(bucket, changes, &BTreeMap::new())).await;
        self.tell(&loaded);
        loaded?;
        let written = self.raw.write_unsynced(write_set(bucket, iter::empty(), &sums)).await;
        self.tell(&written);
        written?;
        sums.iter().for_each(|(leaf, sum)| leaves.set(*leaf, *sum));
        locked.put_back(leaves);
        Ok(())
    }
}
