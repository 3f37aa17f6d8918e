//! Tracks each peer's latest write, so that a peer can detect that its data directory is a stale copy.

use std::collections::BTreeMap;

use kvs_core::Key;
use parking_lot::Mutex;

use super::error::ReplicaError;
use super::handle::Replica;
use super::rows;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::version::Versions;

/// The maximum number of tracked nodes. Further ones are ignored.
const NODES_MAX: usize = 1024;

/// A node's latest write, as known to a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastWrite {
    /// The write's counter.
    pub counter: u64,
    /// The write's bucket.
    pub bucket: Bucket,
    /// The written key.
    pub key: Key,
}

/// Each peer's latest write that this replica has stored since startup.
#[derive(Default)]
pub(super) struct LastWrites(Mutex<BTreeMap<NodeId, LastWrite>>);

impl LastWrites {
    /// Records the counters in `versions` for all nodes except `this` one.
    pub(super) fn note(&self, this: NodeId, bucket: Bucket, key: &Key, versions: &Versions) {
        let mut seen = self.0.lock();
        for dot in versions.context().iter().filter(|dot| dot.node != this) {
            let is_news = match seen.get(&dot.node) {
                Some(last) => last.counter < dot.counter,
                None => seen.len() < NODES_MAX,
            };
            if is_news {
                let last = LastWrite { counter: dot.counter, bucket, key: key.clone() };
                seen.insert(dot.node, last);
            }
        }
    }
}

impl Replica {
    /// Returns the latest write by `node` that this replica has stored since startup, if any.
    pub fn last_write_of(&self, node: NodeId) -> Option<LastWrite> {
        let seen = self.inner().last_writes.0.lock();
        seen.get(&node).cloned()
    }

    /// Permanently marks the data directory as a [stale copy](super::Condition::OldFolder), because peers know later
    /// incarnations of this node.
    pub async fn found_old_folder(&self, reason: &str) -> Result<(), ReplicaError> {
        Ok(self.inner().start.found_old_folder(reason).await?)
    }

    /// Starts [recovering](super::Condition::Recovering), because the data directory lacks writes that were synced.
    pub(crate) async fn found_rollback(&self) -> Result<(), ReplicaError> {
        Ok(self.inner().start.found_rollback().await?)
    }

    /// Checks that this node still has one of its own writes that a peer knows. If the write is beyond its counter, the
    /// data directory is a [stale copy](ReplicaError::OldFolder). If the write is merely missing, the node has lost
    /// data and starts [recovering](super::Condition::Recovering).
    ///
    /// # Errors
    /// [`ReplicaError::OldFolder`], or the store failed.
    pub async fn check_last_write(&self, known: &LastWrite) -> Result<(), ReplicaError> {
        let inner = self.inner();
        if known.counter > inner.dots.given() {
            inner.start.found_stray(known.counter).await.map_err(ReplicaError::NotBegun)?;
            return Err(ReplicaError::OldFolder { node: inner.node });
        }
        let held = inner.held(known.bucket, rows::key(known.bucket, &known.key)).await?;
        let is_lacking = held.context().counter(inner.node) < known.counter;
        if is_lacking && !inner.joining.may_lack(known.counter) {
            inner.start.found_loss(known.bucket).await?;
        }
        Ok(())
    }
}
