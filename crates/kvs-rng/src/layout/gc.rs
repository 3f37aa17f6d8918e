//! Garbage collection (GC) of deleted and expired records.
//!
//! A tombstone is needed as long as an older value may still arrive. Once every replica of a bucket has the tombstone,
//! such a value can only come from an earlier read. GC therefore starts with a new layout version, and replicas reject
//! data that was read under an older one.
//!
//! | step | purpose |
//! |---|---|
//! | each member reports its *watermark*, the value of its write counter | later writes are not collected |
//! | each replica runs anti-entropy against all others | every replica has each write below the watermarks, or a newer one |
//! | a layout version records the watermarks and the fully repaired buckets | from then on, tombstones below the watermarks count as never written |
//! | each replica purges those rows | the next GC may start |
//!
//! Buckets with an unavailable replica are skipped, and GC doesn't run during a rebalance. Clocks matter only for
//! expiry: an expired value counts as deleted once all clocks are well past its expiry time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Layout, LayoutError};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::version::{VersionVector, Versions};

/// The rows that one garbage collection purges. They count as never written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Collection {
    /// The buckets to collect.
    pub buckets: BTreeSet<Bucket>,
    /// Each node's write counter. Later writes, and writes by unlisted nodes, are not collected.
    pub marks: VersionVector,
    /// Values that expired by this time count as deleted. In milliseconds since 1970 UTC.
    pub expired_by_ms: u64,
}

impl Collection {
    /// Returns whether a key with these versions counts as never written.
    pub fn covers(&self, bucket: Bucket, versions: &Versions) -> bool {
        versions.has_ended(self.expired_by_ms)
            && self.buckets.contains(&bucket)
            && self.marks.descends(versions.context())
    }
}

impl Layout {
    /// Returns the collection up to the watermarks `marks`, or `None` if no bucket qualifies. `compared` lists the
    /// buckets that each node repaired from all other replicas after the watermarks were read.
    pub fn collectable(
        &self,
        marks: VersionVector,
        expired_by_ms: u64,
        compared: &BTreeMap<NodeId, BTreeSet<Bucket>>,
    ) -> Option<Collection> {
        let is_everywhere = |bucket: &Bucket| {
            let has_all = |node| compared.get(node).is_some_and(|it| it.contains(bucket));
            self.replicas(*bucket).iter().all(has_all)
        };
        let buckets: BTreeSet<Bucket> = self.buckets().filter(is_everywhere).collect();
        (!buckets.is_empty()).then_some(Collection { buckets, marks, expired_by_ms })
    }

    /// Returns the garbage collection in progress, whose rows replicas may still have.
    pub fn collection(&self) -> Option<&Arc<Collection>> {
        self.collection.as_ref()
    }

    /// Returns the version in which a bucket's last garbage collection began, or 0 if it had none.
    pub fn collected(&self, bucket: Bucket) -> u64 {
        self.collected.get(bucket.0 as usize).copied().unwrap_or(0)
    }

    /// Returns whether the ring has ever had a garbage collection. Releases without GC can't decode such a layout.
    pub fn has_collected(&self) -> bool {
        !self.collected.is_empty()
    }

    /// Returns the latest version in which a bucket [changed](Self::since), was garbage-collected, or had [writes
    /// blocked](super::Saver). Record requests carry this version, and replicas with a different one reject them.
    pub fn records_since(&self, bucket: Bucket) -> u64 {
        self.since(bucket).max(self.collected(bucket)).max(self.stopped)
    }

    /// Returns the next layout, which starts a collection that was computed for version `of`.
    pub(super) fn collecting(&self, of: u64, collection: &Collection) -> Result<Self, LayoutError> {
        if of != self.version {
            return Err(LayoutError::Outdated { of });
        }
        if self.moving.is_some() {
            return Err(LayoutError::Moving);
        }
        if self.collection.is_some() {
            return Err(LayoutError::Collecting);
        }
        if collection.buckets.is_empty() {
            return Err(LayoutError::Unchanged);
        }
        let mut next = self.clone();
        next.version += 1;
        next.init_bucket_versions(self);
        next.collected.resize(self.hashing.buckets() as usize, 0);
        for bucket in &collection.buckets {
            if let Some(collected) = next.collected.get_mut(bucket.0 as usize) {
                *collected = next.version;
            }
        }
        next.collection = Some(Arc::new(collection.clone()));
        Ok(next)
    }

    /// Returns the next layout, which ends the collection that began in version `of`.
    pub(super) fn removed(&self, of: u64) -> Result<Self, LayoutError> {
        let mut buckets = self.collection.iter().flat_map(|it| &it.buckets);
        if buckets.next().is_none_or(|bucket| self.collected(*bucket) != of) {
            return Err(LayoutError::Outdated { of });
        }
        Ok(Self { version: self.version + 1, collection: None, ..self.clone() })
    }
}
