//! The cluster-wide state of scheduled backups: which node runs one now, the last good one, and the last failure.
//!
//! The state is JSON in a register that clients can't name or list, and nodes change it by compare-and-set. Flushes
//! spare it, and archives leave it out. An archive that an older release wrote may still contain it, so each node
//! remembers the newest version that it has seen, and writes that back.
//!
//! - `state`: the register's value, and when a backup is due. `request`: a backup on request.

mod request;
mod state;

use std::sync::Arc;
use std::time::Duration;

use kvs::archive::shipping::{Shipper, Standby};
use kvs::internal::BACKUP_STATE;
use kvs::{DbaError, Kvs, Raw, Register};
use kvs_macros::boxed;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use utoipa::ToSchema;

use super::Node;
use super::shipping::{ContinuousBackup, StandbyStatus, WritesStopped};
use crate::cluster::{is_standby, may_exist};
pub use request::RequestError;
pub use state::{BackupState, Claim};

/// How long a status request waits for the cluster before it uses the state that this node last saw.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The status of scheduled backups. Times are Unix times in milliseconds.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct BackupStatus {
    /// This node's schedule. All other fields describe the cluster.
    #[schema(required)]
    pub schedule: Option<BackupSchedule>,
    #[schema(required)]
    pub running: Option<RunningBackup>,
    #[schema(required)]
    pub last_good: Option<GoodBackup>,
    #[schema(required)]
    pub last_failure: Option<FailedBackup>,
    /// The number of failed attempts since the last good backup.
    pub failures: u32,
    /// When the next attempt is due. Null without a schedule, on a standby, while writes are stopped, and while a backup is running.
    #[schema(required)]
    pub next_ms: Option<u64>,
    /// Why old backups could not be deleted. Null if the last attempt succeeded.
    #[schema(required)]
    pub retention_failure: Option<FailedBackup>,
    /// When a backup was requested. Absent once that backup has finished or failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requested_ms: Option<u64>,
    /// Present while scheduled backups are skipped, because the cluster is empty and another cluster's archive is the newest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped: Option<BackupNotice>,
    /// The archive that the cluster has pinned, because the next one had lost most of its data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pinned: Option<BackupNotice>,
    /// The last archive that was deleted early, because the destination was full.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evicted: Option<BackupNotice>,
    /// Absent without a continuous backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub continuous: Option<ContinuousBackup>,
    /// Absent unless the cluster is a standby.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyStatus>,
    /// Absent unless the cluster is a primary that refuses writes in favour of a standby.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writes_stopped: Option<WritesStopped>,
}

/// A node's backup settings.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupSchedule {
    /// A directory, an `s3://` prefix, or `pipe` for a command.
    pub to: String,
    pub every_ms: u64,
    /// The number of archives that retention keeps. Null for a command.
    #[schema(required)]
    pub keep: Option<u32>,
}

/// A backup in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunningBackup {
    pub node: String,
    pub started_ms: u64,
}

/// A backup that was verified and completely stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GoodBackup {
    /// The archive's path or URL, or only its name if a command received it.
    pub location: String,
    pub node: String,
    pub started_ms: u64,
    pub finished_ms: u64,
    /// The archive's size in bytes.
    pub size: u64,
    pub rows: u64,
}

impl GoodBackup {
    /// Returns the archive's file name.
    pub fn archive(&self) -> &str {
        self.location.rsplit('/').next().unwrap_or_default()
    }
}

/// A failed attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FailedBackup {
    pub node: String,
    pub at_ms: u64,
    pub error: String,
}

/// A decision about an archive that the operator should know of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupNotice {
    pub at_ms: u64,
    /// The archive's file name.
    pub archive: String,
    /// What has happened, and what to do.
    pub message: String,
}

/// A node's handle to the state. Clones share what the node has seen.
#[derive(Clone)]
pub struct Backups {
    kvs: Kvs,
    schedule: Option<BackupSchedule>,
    newest: Arc<Mutex<BackupState>>,
    shipping: Option<Arc<(Shipper, Standby)>>,
}

impl Backups {
    pub fn new(kvs: Kvs, schedule: Option<BackupSchedule>) -> Self {
        Self { kvs, schedule, newest: Arc::default(), shipping: None }
    }

    /// Adds the node's parts in log shipping.
    pub fn with_shipping(self, shipper: Shipper, standby: Standby) -> Self {
        Self { shipping: Some(Arc::new((shipper, standby))), ..self }
    }

    /// Returns the handle that stops and resumes the cluster's writes. A port that runs without the rest of the server has none.
    pub fn shipper(&self) -> Option<&Shipper> {
        self.shipping.as_deref().map(|(shipper, _)| shipper)
    }

    /// Returns the handle that promotes the cluster. A port that runs without the rest of the server has none.
    pub fn standby(&self) -> Option<&Standby> {
        self.shipping.as_deref().map(|(_, standby)| standby)
    }

    /// Returns whether the cluster is a standby or a stopped primary. Neither runs scheduled backups.
    pub fn is_standby(&self) -> bool {
        is_standby(&self.kvs)
    }

    /// Returns the store's time.
    pub fn now_ms(&self) -> u64 {
        self.kvs.now_ms()
    }

    /// Returns the status as this node last saw it.
    pub fn last_seen(&self) -> BackupStatus {
        let (state, now_ms) = (self.remember(None), self.now_ms());
        let waiting =
            self.schedule.as_ref().filter(|_| state.claim.is_none() && !self.is_standby());
        BackupStatus {
            schedule: self.schedule.clone(),
            next_ms: waiting.map(|it| state.next_ms(it.every_ms, now_ms)),
            running: state.claim.map(|claim| claim.backup),
            last_good: state.last_good,
            last_failure: state.last_failure,
            failures: state.failures,
            retention_failure: state.retention_failure,
            requested_ms: state.requested_ms,
            skipped: state.skipped,
            pinned: state.pinned,
            evicted: state.evicted,
            continuous: self.shipper().and_then(Shipper::status).map(Into::into),
            standby: self.standby().and_then(Standby::status).map(Into::into),
            writes_stopped: self.shipper().and_then(Shipper::write_stop).map(Into::into),
        }
    }

    /// Returns the names of the last archives that were found missing or damaged.
    pub fn damaged_archives(&self) -> Vec<String> {
        self.remember(None).damaged
    }

    /// Reads the state, if the cluster answers in time.
    #[boxed]
    pub async fn refresh(&self) {
        let reading = async {
            if matches!(may_exist(&self.kvs, BACKUP_STATE).await, Ok(true)) {
                let _ = self.read().await;
            }
        };
        let _ = timeout(READ_TIMEOUT, reading).await;
    }

    /// Applies `change` atomically, and returns its result. It is called again whenever another node wrote first.
    pub async fn update<T>(
        &self,
        mut change: impl FnMut(&mut BackupState) -> T,
    ) -> Result<T, DbaError> {
        loop {
            let (stored, current) = self.read().await?;
            let mut next = current.clone();
            let result = change(&mut next);
            if next != current {
                (next.cluster, next.version) = (self.cluster(), current.version.saturating_add(1));
            }
            let encoded = Raw(serde_json::to_vec(&next).unwrap_or_default());
            if stored.as_ref() == Some(&encoded)
                || self.register().compare_and_set(stored.as_ref(), Some(&encoded)).await?
            {
                self.remember(Some(next));
                return Ok(result);
            }
        }
    }

    /// Returns the register's bytes, and the newest state.
    async fn read(&self) -> Result<(Option<Raw>, BackupState), DbaError> {
        let stored = self.register().get().await?;
        let state: Option<BackupState> =
            stored.as_ref().and_then(|raw| serde_json::from_slice(&raw.0).ok());
        // A restore also adds its time to an outdated or foreign state that it has loaded.
        let restored_ms = state.as_ref().and_then(|state| state.restored_ms);
        let mut newest = self.remember(state.filter(|state| state.cluster == self.cluster()));
        newest.restored_ms = newest.restored_ms.max(restored_ms);
        Ok((stored, newest))
    }

    /// Keeps `seen` unless this node has seen a newer state, and returns the newest.
    fn remember(&self, seen: Option<BackupState>) -> BackupState {
        let mut newest = self.newest.lock();
        if let Some(seen) = seen.filter(|seen| seen.version >= newest.version) {
            *newest = seen;
        }
        newest.clone()
    }

    fn register(&self) -> Register<Raw> {
        self.kvs.register(BACKUP_STATE)
    }

    fn cluster(&self) -> String {
        let layout = self.kvs.node().and_then(|node| node.layout());
        layout.map(|layout| layout.cluster().to_string()).unwrap_or_default()
    }
}

/// Returns the current status, or the last one that `node` saw if the cluster doesn't answer.
#[boxed]
pub async fn status(node: &dyn Node) -> BackupStatus {
    let Some(backups) = node.backups() else { return BackupStatus::default() };
    backups.refresh().await;
    backups.last_seen()
}

#[cfg(test)]
mod tests {
    use super::state::tests::good;
    use super::*;

    #[test]
    fn the_status_of_release_0_1_2_is_understood() {
        let json = r#"{"schedule":null,"running":null,"last_good":null,"last_failure":null,"failures":0,"next_ms":null,
            "retention_failure":null,
            "continuous":{"node":"a","from_ms":1,"until_ms":3,"records_ms":2,"lag_ms":4,"error":null,"gap":null},
            "standby":{"node":"a","phase":"following","cluster":"c","time_ms":3,"records_ms":2,"lag_ms":4,"delay_ms":0,"error":null}}"#;
        let status: BackupStatus = serde_json::from_str(json).unwrap();
        let (backup, standby) = (status.continuous.unwrap(), status.standby.unwrap());
        assert_eq!((backup.chain, backup.base_ms, backup.fork), (None, None, None));
        assert_eq!((standby.chain, standby.fork, standby.position_error), (None, None, None));
        assert_eq!(status.writes_stopped, None);
    }

    #[tokio::test]
    async fn a_deleted_outdated_or_foreign_state_is_replaced() {
        let kvs = Kvs::memory();
        let backups = Backups::new(kvs.clone(), None);
        backups.update(|state| state.record_good(&good(1))).await.unwrap();
        let outdated = backups.register().get().await.unwrap();
        backups.update(|state| state.record_good(&good(2))).await.unwrap();
        let foreign = Raw(br#"{"cluster":"other","version":99,"failures":0}"#.to_vec());
        for stored in [None, outdated, Some(foreign), Some(Raw(b"junk".to_vec()))] {
            backups.register().delete().await.unwrap();
            backups.register().compare_and_set(None, stored.as_ref()).await.unwrap();
            backups.update(|_| ()).await.unwrap();
            let restarted = Backups::new(kvs.clone(), None);
            restarted.refresh().await;
            assert_eq!(restarted.last_seen().last_good, Some(good(2)));
        }
    }

    #[tokio::test]
    async fn a_restore_is_noticed_in_a_foreign_state() {
        let backups = Backups::new(Kvs::memory(), None);
        backups.update(|state| state.record_good(&good(1))).await.unwrap();
        let foreign = br#"{"cluster":"other","version":9,"failures":0,"restored_ms":7}"#;
        backups.register().set(&Raw(foreign.to_vec())).await.unwrap();
        for expected in [Some(7), None] {
            assert_eq!(backups.update(|state| state.restored_ms.take()).await.unwrap(), expected);
        }
        assert_eq!(backups.last_seen().last_good, Some(good(1)));
    }
}
