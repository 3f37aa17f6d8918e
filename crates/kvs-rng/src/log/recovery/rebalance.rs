//! Logs of buckets that move from some replicas to others.
//!
//! The new ones learn what the owner has, first without a vote. A stage of a move may end once an owner has committed an
//! entry under it that they hold, too; or if there never was an entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kvs_core::Result;
use kvs_core::engine::WriteSet;

use super::inventory::Held;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Layout, Stage};
use crate::log::Logs;
use crate::log::disk::format::{self, Head};
use crate::log::disk::{Work, rows};
use crate::log::driver::Driver;

/// How long commands are held back at most.
const FORGET_TIMEOUT: Duration = Duration::from_secs(60);

/// Buckets whose logs don't keep them at the stage of their way at which they are, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arrived {
    /// This node owns them, and the new replicas hold what it has committed.
    pub owned: Vec<Bucket>,
    /// This node is one of the old replicas, and has never had anything of them.
    pub unused: Vec<Bucket>,
}

impl Logs {
    /// Which buckets that move may go on, as far as this node can tell of their logs.
    pub async fn arrived(&self, layout: &Layout) -> Result<Arrived> {
        let driver = &self.driver;
        let mut arrived = Arrived::default();
        // Most buckets have none: one look at all of them takes much less than one at each.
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
                && driver.held_with(id, heads.get(&id).copied()).await? == Held::Nothing
            {
                arrived.unused.push(id);
            }
        }
        Ok(arrived)
    }

    /// Has `node` own buckets and tell all their replicas so, if nobody else owns them.
    pub async fn have_owned(&self, node: NodeId, buckets: &[Bucket]) {
        self.driver.have_settled(node, buckets).await;
    }
}

impl Driver {
    /// The buckets of whose entities anything is held.
    pub(crate) async fn buckets_held(&self) -> Result<BTreeSet<Bucket>> {
        let mut held = BTreeSet::new();
        for (bucket, head) in format::heads(&self.rows).await? {
            if self.held_with(bucket, Some(head)).await? != Held::Nothing {
                held.insert(bucket);
            }
        }
        Ok(held)
    }

    /// Removes some of the log of a bucket and its rows; says whether nothing is left. What was promised, and that
    /// `layout` is known, stays: an owner of before gets no answer but that.
    pub(crate) async fn forget(self: &Arc<Self>, id: Bucket, layout: &Layout) -> Result<bool> {
        // One that has left is used by nobody here; one that comes back may be, under the layout before.
        let is_used = self.layouts.current().is_some_and(|it| it.is_holder(id, self.id));
        if is_used {
            self.participation.freeze.begin(FORGET_TIMEOUT);
        }
        let forgotten = self.forget_some(id, layout).await;
        if is_used {
            // Who began to read it meanwhile has read it in half.
            self.close_log(id);
            self.participation.freeze.end();
        }
        forgotten
    }

    async fn forget_some(self: &Arc<Self>, id: Bucket, layout: &Layout) -> Result<bool> {
        self.close_log(id);
        // What is being written of it comes first.
        let (then, written) = tokio::sync::oneshot::channel();
        self.write(Work::Then(Box::new(move || {
            // Who has ended waits no longer.
            let _ = then.send(());
        })));
        // It is dropped when the node ends.
        let _ = written.await;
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
        // Otherwise a full disk would keep what has left it.
        self.writer.write_synced(writes.making_room()).await?;
        Ok(true)
    }

    fn close_log(&self, id: Bucket) {
        if let Some(bucket) = self.buckets.get(id) {
            self.give_up(&bucket);
        }
        self.writer.snapshots.end(id);
        self.writer.fuzzy.end(id);
    }
}
