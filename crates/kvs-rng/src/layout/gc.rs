//! Collections: what was deleted or has expired is forgotten.
//!
//! A tombstone is needed as long as an older value may turn up. Once each replica of a bucket has the tombstone, such a
//! value can only have been read before that. So forgetting begins with a version of the layout: nothing that was read
//! under an earlier one is stored any more.
//!
//! | step | what it is for |
//! |---|---|
//! | each member tells its *mark*, the count of its writes | what is written later is not collected |
//! | then each replica compares its buckets with all others | whatever the marks cover is everywhere, or something newer |
//! | a version names the marks, and the buckets that all replicas have compared | from it on what the marks cover, and is deleted, counts as never written |
//! | each replica removes that | then the next collection may begin |
//!
//! A bucket of which a replica is missing is left out, and none is collected while data moves. Clocks matter only for
//! values that expire: what has expired counts as deleted once all clocks are well past that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Layout, LayoutError};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::version::{VersionVector, Versions};

/// What counts as never written. See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Collection {
    /// Where.
    pub buckets: BTreeSet<Bucket>,
    /// Up to which write of each node. Of nodes that aren't here nothing is collected.
    pub marks: VersionVector,
    /// Values that expire count as deleted if they have by then, in milliseconds since 1970 UTC.
    pub expired_by_ms: u64,
}

impl Collection {
    /// Whether a key with these versions counts as never written.
    pub fn covers(&self, bucket: Bucket, versions: &Versions) -> bool {
        versions.has_ended(self.expired_by_ms)
            && self.buckets.contains(&bucket)
            && self.marks.descends(versions.context())
    }
}

impl Layout {
    /// What can be collected up to these `marks`, if after they were told each node has compared the buckets under its name
    /// with all other replicas. `None` if that is nothing.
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

    /// What counts as never written, while replicas may still hold some of it.
    pub fn collection(&self) -> Option<&Arc<Collection>> {
        self.collection.as_ref()
    }

    /// The version with which the last collection began in a bucket; 0 if there was none.
    pub fn collected(&self, bucket: Bucket) -> u64 {
        self.collected.get(bucket.0 as usize).copied().unwrap_or(0)
    }

    /// Whether records were ever collected: releases that don't know how can't read such a layout.
    pub fn has_collected(&self) -> bool {
        !self.collected.is_empty()
    }

    /// The version in which a bucket [last changed](Self::since), its records were last collected, or [writing
    /// stopped](super::Saver). Requests about records name it: whoever knows another one takes none.
    pub fn records_since(&self, bucket: Bucket) -> u64 {
        self.since(bucket).max(self.collected(bucket)).max(self.stopped)
    }

    /// The next version, with which a collection begins that was found out for version `of`.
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

    /// The next version, with which the collection ends that began with version `of`.
    pub(super) fn removed(&self, of: u64) -> Result<Self, LayoutError> {
        let mut buckets = self.collection.iter().flat_map(|it| &it.buckets);
        if buckets.next().is_none_or(|bucket| self.collected(*bucket) != of) {
            return Err(LayoutError::Outdated { of });
        }
        Ok(Self { version: self.version + 1, collection: None, ..self.clone() })
    }
}
