//! Makes the ring read-only for clients while a restore replaces its data. `layout/restore.rs` describes the states.
//!
//! The restore sends the same [heartbeats](Node::keep_stopped) as a backup, and puts its id into the options of its writes.

use std::sync::Arc;
use std::time::Duration;

use kvs_macros::boxed;
use tokio::time::{Instant, sleep};

use super::{Node, refused};
use crate::consensus::ProposeError;
use crate::layout::{Change, Saver};
use crate::log::shipping::Marker;

/// A restore that sends no heartbeat for this long is interrupted.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(15);
/// How long a restore waits to learn whether the one before it is still alive.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// The polling interval during that wait.
const PAUSE: Duration = Duration::from_millis(100);
/// How long a finished restore waits for the other members to resume writes. Some may be down.
const RESUME_MAX: Duration = Duration::from_secs(2);

impl Node {
    /// Blocks all writes except those of the restore `id`, and waits for the writes in flight. `client` names the restore in
    /// errors. Safe to repeat.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if a backup or another restore blocks writes.
    #[doc(hidden)]
    #[boxed]
    pub async fn begin_restore(
        &self,
        id: u64,
        client: &str,
        is_partial: bool,
    ) -> Result<(), ProposeError> {
        if let Some(other) = self.restore().filter(|it| it.id != id && !it.is_interrupted()) {
            // Its process may have died a moment ago.
            let until = Instant::now() + self.stretch(WAIT_MAX);
            while self.restore().is_some_and(|it| it.id == other.id) && Instant::now() < until {
                sleep(PAUSE).await;
            }
            if !self.restore().is_some_and(|it| it.is_interrupted()) {
                let name = &other.name;
                return Err(refused(format!("a {name} was running; run one restore at a time")));
            }
        }
        let name = |me: &str| Saver::restore_name(&format!("{client}, through {me}"), is_partial);
        self.block_writes(id, "a restore", name).await
    }

    /// Resumes writes once the restore `id` has written everything. Safe to repeat.
    #[doc(hidden)]
    #[boxed]
    pub async fn finish_restore(&self, id: u64) -> Result<(), ProposeError> {
        // A member that was absent may not know the restore yet.
        if self.restore().is_none() {
            self.catch_up_layout().await;
        }
        // It may have been marked as interrupted after its last write.
        if let Some(restore) = self.restore().filter(|it| [id, !id].contains(&it.id)) {
            self.mark_restored(restore.id).await?;
        }
        for id in [id, !id] {
            match self.resume_writes(id).await {
                Err(ProposeError::Refused { .. }) => {}
                Err(error) => return Err(error),
                Ok(()) => break,
            }
        }
        // The caller's next write may go to any member.
        self.await_members(Instant::now() + self.stretch(RESUME_MAX)).await;
        Ok(())
    }

    /// Marks the restore `id` as interrupted, if it is running. Writes stay blocked.
    #[doc(hidden)]
    #[boxed]
    pub async fn interrupt_restore(&self, id: u64) -> Result<(), ProposeError> {
        match self.restore().filter(|it| it.id == id).and_then(|it| it.interrupted()) {
            Some(interrupted) => self.change_with_retry(Change::Stop(interrupted)).await.map(drop),
            None => Ok(()),
        }
    }

    /// Resumes writes after an interrupted restore. Returns `false` if there is none.
    /// The data that the restore has written stays.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// assert!(!node.abort_restore().await?);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if a restore is running.
    #[boxed]
    pub async fn abort_restore(&self) -> Result<bool, ProposeError> {
        match self.restore() {
            None => Ok(false),
            Some(it) if it.is_interrupted() => {
                self.mark_restored(it.id).await?;
                self.resume_writes(it.id).await.map(|()| true)
            }
            Some(it) => Err(refused(format!(
                "a {} is running; stop it, and try again after {} s",
                it.name,
                self.stretch(SILENCE_MAX).as_secs()
            ))),
        }
    }

    /// Tells a continuous backup that the times from now on can be restored again.
    async fn mark_restored(&self, id: u64) -> Result<(), ProposeError> {
        let shipped = Marker::Restored.ship(self.logs(), Some(id)).await;
        shipped.map_err(|error| ProposeError::NotNow(error.to_string()))
    }

    /// Returns the restore that blocks writes, if any.
    pub(super) fn restore(&self) -> Option<Arc<Saver>> {
        self.layout()?.saver().filter(|saver| saver.is_restore()).cloned()
    }
}
