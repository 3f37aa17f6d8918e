//! Completes the transactions whose intents or decisions this node owns. It needs neither their coordinators nor their clients.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::env::spawn;
use kvs_core::internal::two_phase::{Awaited, BranchId, Unresolved};
use kvs_core::{CallOptions, Result};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::CrossBucket;
use crate::protocol::branch::Request;

/// The pause between two checks.
const PERIOD: Duration = Duration::from_millis(250);
/// The age from which an intent or a decision is presumed to need recovery. An early attempt is harmless.
const OVERDUE: Duration = Duration::from_millis(500);
/// How long a finished decision waits for another decision of its bucket, whose entry can delete it too.
const FORGET_AFTER: Duration = Duration::from_secs(2);
/// The number of recoveries that run concurrently.
const CONCURRENCY: usize = 128;

/// What the node is doing for its intents and decisions. A later owner starts without it.
pub(super) struct Recovery {
    /// The rows that have a task.
    active: Mutex<BTreeSet<BranchId>>,
    /// The decisions whose branches have all finished.
    finished: Mutex<BTreeSet<BranchId>>,
    slots: Semaphore,
}

impl Default for Recovery {
    fn default() -> Self {
        let (active, finished) = Default::default();
        Self { active, finished, slots: Semaphore::new(CONCURRENCY) }
    }
}

impl Recovery {
    /// Returns the finished decisions in the bucket of `home`, for the caller to delete. If that fails, they are announced again.
    pub(super) fn take_finished(&self, home: &BranchId) -> Vec<u64> {
        let [first, last] = [0, u64::MAX].map(|id| BranchId { id, ..home.clone() });
        self.finished.lock().extract_if(first..=last, |_| true).map(|it| it.id).collect()
    }
}

/// Checks the node's intents and decisions for as long as it runs.
pub(super) async fn run(node: Weak<CrossBucket>) {
    loop {
        sleep(PERIOD).await;
        let Some(node) = node.upgrade() else { return };
        let rows = node.branches.unresolved();
        let owned = BTreeSet::from_iter(rows.iter().map(|it| &it.branch));
        node.recovery.finished.lock().retain(|home| owned.contains(home));
        for row in rows {
            let is_finished = node.recovery.finished.lock().contains(&row.branch);
            if row.age >= if is_finished { FORGET_AFTER } else { OVERDUE } {
                node.spawn_for(row.branch.clone(), node.clone().recover(row, is_finished));
            }
        }
    }
}

impl CrossBucket {
    /// Runs `task` for the row of `branch`, unless that has one. After a failure, the next check starts another.
    fn spawn_for(
        self: &Arc<Self>,
        branch: BranchId,
        task: impl Future<Output = Result<()>> + Send + 'static,
    ) {
        if self.recovery.active.lock().insert(branch.clone()) {
            let node = self.clone();
            spawn(async move {
                if let Err(error) = task.await {
                    tracing::debug!(%error, "could not complete a transaction; retrying");
                }
                node.recovery.active.lock().remove(&branch);
            });
        }
    }

    /// Tells the `branches` about the committed decision of `home`, in the background.
    pub(super) fn announce(self: &Arc<Self>, home: BranchId, branches: Vec<BranchId>) {
        let node = self.clone();
        self.spawn_for(home.clone(), async move { node.complete(home, &branches).await });
    }

    async fn complete(&self, home: BranchId, branches: &[BranchId]) -> Result<()> {
        self.finish_all(branches, true, &CallOptions::default()).await?;
        self.recovery.finished.lock().insert(home);
        Ok(())
    }

    /// Finishes the `branches` concurrently. One that fails doesn't stop the others.
    pub(super) async fn finish_all(
        &self,
        branches: &[BranchId],
        commits: bool,
        options: &CallOptions,
    ) -> Result<()> {
        let finishing = branches.iter().map(|BranchId { log, id }| {
            self.ask::<()>(log, Request::Finish { id: *id, commits }, options)
        });
        join_all(finishing).await.into_iter().collect()
    }

    /// Asks `home` about the intent of `branch`, and finishes that unless the transaction may still commit.
    pub(super) async fn resolve(&self, home: &BranchId, branch: &BranchId) -> Result<()> {
        let (options, request) =
            (CallOptions::default(), Request::Resolve { id: home.id, branch: branch.id });
        match self.ask(&home.log, request, &options).await? {
            Some(commits) => self.finish_all(std::slice::from_ref(branch), commits, &options).await,
            None => Ok(()),
        }
    }

    async fn recover(self: Arc<Self>, row: Unresolved, is_finished: bool) -> Result<()> {
        let (_slot, own) = (self.recovery.slots.acquire().await, row.branch);
        match row.awaits {
            Awaited::Verdict(home) => self.resolve(&home, &own).await,
            Awaited::Finishes(_) if is_finished => {
                let ids = self.recovery.take_finished(&own);
                if ids.is_empty() { Ok(()) } else { self.branches.forget(&own, &ids).await }
            }
            Awaited::Finishes(branches) => {
                // The decision may be uncommitted.
                let first = branches.first().map_or(0, |it| it.id);
                match self.branches.verdict(&own, first, &CallOptions::default()).await? {
                    Some(true) => self.complete(own, &branches).await,
                    _ => Ok(()),
                }
            }
        }
    }
}
