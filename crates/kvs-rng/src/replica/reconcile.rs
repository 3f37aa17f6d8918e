//! Re-versions a write so that it supersedes the siblings it missed.

use std::sync::Arc;

use kvs_core::Key;
use kvs_core::env::uncancelled;

use super::buckets::Locked;
use super::dirty::Dirtied;
use super::error::ReplicaError;
use super::handle::{Inner, Replica};
use super::item::Item;
use super::write::{Changes, check_readable};
use crate::hash::Bucket;
use crate::version::{Dot, Sibling, WriteError};

impl Replica {
    /// Re-versions writes so that they supersede the siblings found on other replicas.
    ///
    /// `minted` lists writes without a token that this replica just versioned, and `found` has the other replicas'
    /// versions of their keys. After merging those, each write that has siblings gets a new dot that supersedes them.
    /// It keeps its timestamp, so any write that has built on it since is still later. A write that has already been
    /// superseded stays superseded. Returns the new state of the re-versioned keys. Like
    /// [`mint_unsynced`](Self::mint_unsynced), it doesn't wait for a sync.
    ///
    /// Costs a read for each key and one write.
    pub async fn settle(
        &self,
        bucket: Bucket,
        minted: Vec<(Key, Dot)>,
        found: Vec<Item>,
    ) -> Result<Vec<Item>, ReplicaError> {
        let inner = self.inner().clone();
        let locked = inner.buckets.lock(bucket).await;
        uncancelled(async move { inner.settle(locked, minted, found).await }).await
    }
}

impl Inner {
    async fn settle(
        self: Arc<Self>,
        locked: Locked,
        minted: Vec<(Key, Dot)>,
        found: Vec<Item>,
    ) -> Result<Vec<Item>, ReplicaError> {
        let bucket = locked.bucket();
        self.check_mint(bucket)?;
        let mut changes = Changes::default();
        for Item { key, versions } in found {
            self.observe(&versions);
            let index = changes.read(&self, bucket, key).await?;
            if let Some(change) = changes.changes.get_mut(index) {
                change.is_changed |= change.item.versions.join(versions);
                check_readable(&change.item.versions)?;
            }
        }
        let dots = self.dots.take(minted.len()).await.map_err(ReplicaError::NotBegun)?;
        let mut settled = Vec::new();
        for ((key, minted), dot) in minted.into_iter().zip(dots) {
            let index = changes.read(&self, bucket, key).await?;
            let Some(change) = changes.changes.get_mut(index) else { continue };
            let versions = &mut change.item.versions;
            let ours = versions.siblings().iter().find(|sibling| sibling.dot == minted);
            let Some(ours) = ours.filter(|_| versions.siblings().len() > 1).cloned() else {
                continue;
            };
            match versions.write(Sibling { dot, ..ours }, None) {
                Ok(()) => {}
                Err(WriteError::Limit(error)) => return Err(error.into()),
                Err(WriteError::DotUsed { .. }) => {
                    return Err(ReplicaError::OldFolder { node: self.node });
                }
            }
            change.is_changed = true;
            settled.push(change.item.clone());
        }
        if changes.changes.iter().any(|change| change.is_changed) {
            self.commit(locked, &changes.changes, Dirtied::Changed).await?;
        }
        Ok(settled)
    }
}
