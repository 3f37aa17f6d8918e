//! One sync for the many writes of a bulk job.

use kvs_core::DbaError;

use crate::kvs::{Kvs, Mode};

impl Kvs {
    /// Runs `work`, and syncs its writes to an embedded store together at its end. That is much faster than a sync for each
    /// of many small writes. On a cluster, it only runs `work`.
    ///
    /// A power failure before this returns may lose the last writes of `work`, even if another task has read them. Tasks that
    /// `work` spawns sync their writes as usual. If the future is dropped, its writes wait for the next sync.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = kvs::Kvs::memory();
    /// kvs.sync_once(async {
    ///     for player in 0..1_000 {
    ///         kvs.increment(format!("coins/{player}"), 50).await?;
    ///     }
    ///     Ok::<_, kvs::Error>(())
    /// })
    /// .await?;
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// The error of `work`, whose writes are synced too, or else that of the sync.
    pub fn sync_once<T, E: From<DbaError>>(
        &self,
        work: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, E>> {
        // Boxed first, or the returned future would hold several copies of it.
        let work = Box::pin(work);
        async move {
            match &self.mode {
                Mode::Embedded { store, .. } => store.sync_once(work).await,
                #[cfg(any(feature = "cluster", feature = "client"))]
                _ => work.await,
            }
        }
    }
}
