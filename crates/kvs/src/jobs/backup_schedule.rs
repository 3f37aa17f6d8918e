//! The job that chooses the node which starts the scheduled backups.
//!
//! A backup can take hours, so it runs outside the job's attempts, and continues if another node becomes active. Its claim in the
//! shared state keeps a second backup from starting.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kvs_macros::boxed;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::sleep;

use super::singleton::{AttemptError, Singleton, Status};
use crate::internal::peers;
use crate::kvs::Kvs;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct ScheduleStatus {
    node: Option<String>,
    error: Option<String>,
}

impl AttemptError for Infallible {}

impl Status for ScheduleStatus {
    type Error = Infallible;
    const FAILURE: &str = "cannot run the backup schedule";
    const SERVICE: &str = "jobs/backup";

    fn node(&mut self) -> &mut Option<String> {
        &mut self.node
    }

    fn error(&mut self) -> &mut Option<String> {
        &mut self.error
    }
}

/// A node's part in the schedule of backups.
pub struct ScheduleJob {
    task: Singleton<ScheduleStatus>,
    is_leaving: AtomicBool,
    leaves: Notify,
}

impl ScheduleJob {
    /// How long a node leaves the schedule to the others. Each of them takes over sooner.
    pub const HAND_OVER_TIME: Duration = Duration::from_secs(5);

    /// Creates the node's only such job.
    pub fn new(kvs: &Kvs) -> Self {
        Self {
            task: Singleton::new(kvs),
            is_leaving: AtomicBool::new(false),
            leaves: Notify::new(),
        }
    }

    /// Makes this node the active one whenever no other is. Never returns.
    #[boxed]
    pub async fn run(&self) {
        let is_wanted = || !self.is_leaving.load(Ordering::Relaxed);
        loop {
            self.task.run_while(is_wanted, || Box::pin(self.until_hand_over())).await;
            if self.task.kvs.node().is_some_and(|node| !peers(node).is_empty()) {
                sleep(Self::HAND_OVER_TIME).await;
            }
            self.is_leaving.store(false, Ordering::Relaxed);
        }
    }

    /// Returns whether this node may start a backup.
    pub fn is_active(&self) -> bool {
        self.task.is_active()
    }

    /// Lets another node start the next backup.
    pub fn hand_over(&self) {
        self.is_leaving.store(true, Ordering::Relaxed);
        self.leaves.notify_waiters();
    }

    /// Counts a change of the backup's claim as a heartbeat.
    pub fn record_heartbeat(&self) {
        self.task.record_heartbeat();
    }

    /// Returns the time since the last heartbeat.
    pub fn silence(&self) -> Duration {
        self.task.silence()
    }

    async fn until_hand_over(&self) -> Result<(), Infallible> {
        self.leaves.notified().await;
        Ok(())
    }
}
