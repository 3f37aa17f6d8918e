//! The logs' part in a rebalance.
//!
//! A new replica first follows the log as a non-voting learner. A stage may end once an owner has committed an entry
//! under it that the new replicas also have, or if the log has never had an entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kvs_core::Result;
use kvs_core::engine::WriteSet;

use super::inventory::LogContents;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Layout, Stage};
use crate::log::Logs;
use crate::log::disk::format::{self, Head};
use crate::log::disk::rows;
use crate::log::driver::Driver;

/// The longest time that commands are blocked while a bucket is deleted.
const FORGET_TIMEOUT: Duration = Duration::from_secs(60);

/// The moving buckets whose logs are ready for the next stage, as seen by one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arrived {
    /// This node owns the bucket, and the new replicas have its committed entries.
    pub owned: Vec<Bucket>,
    /// This node is an old replica, and its log has always been empty.
    pub unused: Vec<Bucket>,
}

impl Logs {
    /// Returns the moving buckets whose logs are ready for the next stage, as far as this node knows.
    pub async fn arrived(&self, layout: &Layout) -> Result<Arrived> {
        let driver = &self.driver;
        let mut arrived = Arrived::default();
        // Most buckets have no head, so one scan is much cheaper than a read per bucket.
        let heads: BTreeMap<_, _> = format::heads(&driver.rows).await?.into_iter().collect();
        for id in layout.buckets().filter(|id| layout.stage(*id) != Stage::Settled) {
            let since = layout.since(id);
            if let Some(bucket) = driver.buckets.get(id) {
                let state = bucket.lock();
                let mut new = layout.joiners(id).chain([driver.id]);
                if new.all(|node| state.core.has_settled(since, node)) {
                    arrived.owned.push(id);
                    continue;
                }
            }
            let was_ours = layout.replica_sets(id).0.nodes.contains(&driver.id);
            if was_ours
                && !driver.buckets.doubts.is_in_doubt(id)
                && driver.contents_with(id, heads.get(&id).copied()).await? == LogContents::Empty
            {
                arrived.unused.push(id);
            }
        }
        Ok(arrived)
    }

    /// Asks `node` to own these buckets and to contact all their replicas, unless they have another owner.
    pub async fn have_owned(&self, node: NodeId, buckets: &[Bucket]) {
        self.driver.request_activation(node, buckets).await;
    }
}

impl Driver {
    /// Returns the buckets that have any entity data on this node.
    pub(crate) async fn buckets_held(&self) -> Result<BTreeSet<Bucket>> {
        let mut contents = BTreeSet::new();
        for (bucket, head) in format::heads(&self.rows).await? {
            if self.contents_with(bucket, Some(head)).await? != LogContents::Empty {
                contents.insert(bucket);
            }
        }
        Ok(contents)
    }

    /// Deletes part of a bucket's log and rows, and returns `true` once nothing is left. The promise and the version of
    /// `layout` are kept, so that earlier owners are still rejected.
    pub(crate) async fn forget(self: &Arc<Self>, id: Bucket, layout: &Layout) -> Result<bool> {
        // A bucket that has moved away is unused here, but one that is returning may be in use under the previous
        // layout.
        let is_used = self.layouts.current().is_some_and(|it| it.is_holder(id, self.id));
        if is_used {
            self.participation.freeze.begin(FORGET_TIMEOUT);
        }
        let forgotten = self.forget_some(id, layout).await;
        if is_used {
            // A log that was opened during the deletion may be inconsistent.
            self.close_log(id);
            self.participation.freeze.end();
        }
        forgotten
    }

    async fn forget_some(self: &Arc<Self>, id: Bucket, layout: &Layout) -> Result<bool> {
        self.close_log(id);
        self.written(id).await;
        let entries = format::entries_after(id, 0);
        let _paused = self.writer.purger.pause().await;
        for range in [rows::generations(id, 0..=u8::MAX), entries] {
            if self.writer.removal.step(&self.rows, range).await? {
                return Ok(false);
            }
        }
        let head = format::head(&self.rows, id).await?;
        let kept = head.unwrap_or_default().durable([]).dropped(layout.since(id));
        let head = Head {
            promised: kept.promised,
            layout: kept.layout,
            losses: self.buckets.doubts.losses(),
            ..Head::default()
        };
        let mut writes = WriteSet::default();
        writes.stored(&format::head_key(id), Some(&format::encode("head of a log", &head)?));
        self.buckets.doubts.note(id, false);
        // This must succeed on a full disk, or the space could never be reclaimed.
        self.writer.write_synced(writes).await?;
        Ok(true)
    }

    pub(super) fn close_log(&self, id: Bucket) {
        if let Some(bucket) = self.buckets.get(id) {
            self.discard(&bucket);
        }
        self.writer.snapshots.end(id);
        self.writer.fuzzy.end(id);
    }
}
