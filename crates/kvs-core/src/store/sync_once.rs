//! Lets the many writes of a bulk job share one sync.
//!
//! Group commit helps only concurrent writers. A job that writes one entity after the other would wait for a sync each time,
//! although only its end is acknowledged.

use std::sync::Arc;

use super::group::GroupSync;
use super::{Durability, Store};
use crate::error::DbaError;

tokio::task_local! {
    /// The group commit of the store whose syncs the running future has put off.
    static DEFERRED: Option<Arc<GroupSync>>;
}

/// Keeps `part` within the caller's [`sync_once`](Store::sync_once), if any, even if it moves to another task. The caller must
/// await it, and it must not write on behalf of others.
pub fn share_sync<F: Future>(part: F) -> impl Future<Output = F::Output> {
    DEFERRED.scope(DEFERRED.try_with(Clone::clone).ok().flatten(), part)
}

impl Store {
    /// Runs `work` without syncing each of its writes, and then syncs them together, even if `work` has failed. The writes of
    /// other futures, and of tasks that `work` spawns, are synced as usual. Readers may see a write before it is synced.
    ///
    /// A cluster node must not use this, because it would confirm unsynced writes to its peers.
    ///
    /// ```
    /// use kvs_core::{Dba, DbaError, Key, RowKind, Store};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let store = Store::memory();
    /// let rows = store.rows(RowKind::Plain);
    /// store.sync_once(async {
    ///     rows.put(&Key::new("home", ""), vec![2]).await?;
    ///     rows.put(&Key::new("away", ""), vec![1]).await
    /// })
    /// .await?;
    /// # Ok::<(), DbaError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// The error of `work`, or else that of the sync.
    pub async fn sync_once<T, E: From<DbaError>>(
        &self,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let done = DEFERRED.scope(Some(self.syncs.clone()), work).await;
        let synced = self.raw().synced().await;
        let value = done?;
        synced?;
        Ok(value)
    }

    /// Returns whether a write that starts now must be synced before it returns.
    pub(super) fn must_sync(&self) -> bool {
        let is_own = |syncs: &Arc<GroupSync>| Arc::ptr_eq(syncs, &self.syncs);
        let is_deferred =
            || DEFERRED.try_with(|it| it.as_ref().is_some_and(is_own)).unwrap_or(false);
        self.durability == Durability::Always
            && (self.syncs_separately || self.is_vital || !is_deferred())
    }
}
