//! The job that chooses the node which starts the scheduled backups.
//!
//! A backup can take hours, so it runs outside the job's attempts, and continues if another node becomes active. Its claim in the
//! shared state keeps a second backup from starting, also on a node of release 0.1.2, which knows no heartbeats.

use std::time::Duration;

use kvs_macros::boxed;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::sync::Notify;

use super::singleton::{AttemptError, Singleton, Status};
use crate::kvs::Kvs;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct ScheduleStatus {
    node: Option<String>,
    error: Option<String>,
}

#[derive(Debug, Error)]
#[error("the cause may be local to this node")]
struct BackupFailed;

impl AttemptError for BackupFailed {
    fn hands_over(&self) -> bool {
        true
    }
}

impl Status for ScheduleStatus {
    type Error = BackupFailed;
    const FAILURE: &str = "a backup has failed, so any other node gets the schedule";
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
    failed: Notify,
}

impl ScheduleJob {
    /// Creates the node's only such job.
    pub fn new(kvs: &Kvs) -> Self {
        Self { task: Singleton::new(kvs), failed: Notify::new() }
    }

    /// Makes this node the active one whenever no other is. Never returns.
    #[boxed]
    pub async fn run(&self) {
        self.task.run_while(|| true, || Box::pin(self.until_failure())).await;
    }

    /// Returns whether this node may start a backup.
    pub fn is_active(&self) -> bool {
        self.task.is_active()
    }

    /// Lets another node start the next backup, because one has failed here.
    pub fn hand_over(&self) {
        self.failed.notify_waiters();
    }

    /// Counts a change of the backup's claim as a heartbeat.
    pub fn record_heartbeat(&self) {
        self.task.record_heartbeat();
    }

    /// Returns the time since the last heartbeat.
    pub fn silence(&self) -> Duration {
        self.task.silence()
    }

    async fn until_failure(&self) -> Result<(), BackupFailed> {
        self.task.update(|status| status.error = None);
        self.failed.notified().await;
        Err(BackupFailed)
    }
}
