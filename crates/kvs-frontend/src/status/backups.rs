//! The cluster-wide state of scheduled backups: which node runs one now, the last good one, and the last failure.
//!
//! The state is JSON in a register that clients can't name or list, and nodes change it by compare-and-set. Flushes
//! spare it, and archives leave it out. An archive that an older release wrote may still contain it, so each node
//! remembers the newest version that it has seen, and writes that back.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvs::archive::shipping::{Shipper, Standby};
use kvs::internal::BACKUP_STATE;
use kvs::{DbaError, Kvs, Raw, Register};
use kvs_macros::boxed;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};
use utoipa::ToSchema;

use super::Node;
use super::shipping::{ContinuousBackup, StandbyStatus};
use crate::cluster::{is_standby, may_exist};

/// How long a status request waits for the cluster before it uses the state that this node last saw.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after a failed backup. It doubles with each further failure, up to [`BACKOFF_MAX_MS`] or the interval.
const FIRST_BACKOFF_MS: u64 = 5_000;
const BACKOFF_MAX_MS: u64 = 600_000;
/// A recorded time that is further ahead than this came from a wrong clock, and doesn't delay the next backup.
const CLOCK_SKEW_MAX_MS: u64 = 600_000;
/// How often a node looks for a restore in its copy of the layout.
const RESTORE_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The pause between a restore and its backup. A restore loads the users only after writes have resumed.
const AFTER_RESTORE_MS: u64 = 5_000;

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
    /// When the next attempt is due. Null without a schedule, on a standby, and while a backup is running.
    #[schema(required)]
    pub next_ms: Option<u64>,
    /// Why old backups could not be deleted. Null if the last attempt succeeded.
    #[schema(required)]
    pub retention_failure: Option<FailedBackup>,
    /// Absent without a continuous backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub continuous: Option<ContinuousBackup>,
    /// Absent unless the cluster is a standby.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyStatus>,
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

/// A failed attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FailedBackup {
    pub node: String,
    pub at_ms: u64,
    pub error: String,
}

/// A node's exclusive right to run a backup. It lapses when the node stops renewing it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// A random number that identifies the attempt.
    pub id: u64,
    pub renewals: u64,
    pub backup: RunningBackup,
}

/// The value of the register.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupState {
    /// The id of the cluster that wrote it.
    cluster: String,
    /// Increases with every change.
    version: u64,
    pub claim: Option<Claim>,
    pub last_good: Option<GoodBackup>,
    pub last_failure: Option<FailedBackup>,
    /// The number of failed attempts since the last good backup.
    pub failures: u32,
    /// The failure of the last run of retention.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_failure: Option<FailedBackup>,
}

impl BackupState {
    /// Returns when the next attempt is due, which may be in the past. Time is divided into slots of `every_ms` that
    /// start at the Unix epoch, and each slot gets one good backup. A backup that started before `restored_ms` is outdated.
    pub fn due_ms(&self, every_ms: u64, now_ms: u64, restored_ms: u64) -> u64 {
        let scheduled = self.last_good_ms(now_ms).map(|ms| {
            let next_slot = (ms / every_ms + 1).saturating_mul(every_ms);
            if ms < restored_ms { next_slot.min(restored_ms + AFTER_RESTORE_MS) } else { next_slot }
        });
        scheduled.unwrap_or(0).max(self.earliest_ms(every_ms, now_ms))
    }

    /// Returns the earliest time for any attempt, scheduled or not.
    pub fn earliest_ms(&self, every_ms: u64, now_ms: u64) -> u64 {
        // Archives that start in the same second would have the same name.
        let next_second = self.last_good_ms(now_ms).map(|ms| (ms / 1_000 + 1) * 1_000);
        let failed = self.last_failure.as_ref().and_then(|it| plausible(it.at_ms, now_ms));
        let retry = failed.zip(self.failures.checked_sub(1)).map(|(ms, earlier_failures)| {
            ms + (FIRST_BACKOFF_MS << earlier_failures.min(16)).min(BACKOFF_MAX_MS).min(every_ms)
        });
        next_second.max(retry).unwrap_or(0)
    }

    fn last_good_ms(&self, now_ms: u64) -> Option<u64> {
        plausible(self.last_good.as_ref()?.started_ms, now_ms)
    }

    /// Records a good backup, unless a later one is already recorded.
    pub fn record_good(&mut self, good: &GoodBackup) {
        let later = good.started_ms..=good.finished_ms + CLOCK_SKEW_MAX_MS;
        if !self.last_good.as_ref().is_some_and(|last| later.contains(&last.started_ms)) {
            (self.last_good, self.failures) = (Some(good.clone()), 0);
        }
    }

    pub fn record_failure(&mut self, failure: FailedBackup) {
        (self.last_failure, self.failures) = (Some(failure), self.failures.saturating_add(1));
    }

    /// Returns the claim if it belongs to the attempt `id`.
    pub fn claim_of(&mut self, id: u64) -> Option<&mut Claim> {
        self.claim.as_mut().filter(|claim| claim.id == id)
    }
}

/// Returns a recorded time, unless it came from a wrong clock.
fn plausible(ms: u64, now_ms: u64) -> Option<u64> {
    (ms <= now_ms + CLOCK_SKEW_MAX_MS).then_some(ms)
}

/// A node's handle to the state. Clones share what the node has seen.
#[derive(Clone)]
pub struct Backups {
    kvs: Kvs,
    schedule: Option<BackupSchedule>,
    newest: Arc<Mutex<BackupState>>,
    /// When this node last saw a restore of all data finish, or 0.
    restored_ms: Arc<AtomicU64>,
    shipping: Option<Arc<(Shipper, Standby)>>,
}

impl Backups {
    pub fn new(kvs: Kvs, schedule: Option<BackupSchedule>) -> Self {
        Self { kvs, schedule, newest: Arc::default(), restored_ms: Arc::default(), shipping: None }
    }

    /// Adds the node's parts in log shipping.
    pub fn with_shipping(self, shipper: Shipper, standby: Standby) -> Self {
        Self { shipping: Some(Arc::new((shipper, standby))), ..self }
    }

    /// Returns the handle that promotes the cluster. A port that runs without the rest of the server has none.
    pub fn standby(&self) -> Option<&Standby> {
        self.shipping.as_deref().map(|(_, standby)| standby)
    }

    /// Returns whether the cluster is a standby, which runs no scheduled backups.
    pub fn is_standby(&self) -> bool {
        is_standby(&self.kvs)
    }

    /// Returns the store's time.
    pub fn now_ms(&self) -> u64 {
        self.kvs.now_ms()
    }

    /// Returns when the next attempt is due, given the restores that this node has seen.
    pub fn due_ms(&self, state: &BackupState, every_ms: u64, now_ms: u64) -> u64 {
        state.due_ms(every_ms, now_ms, self.restored_ms.load(Ordering::Relaxed))
    }

    /// Makes a backup due whenever a restore has replaced all data. Never returns.
    ///
    /// Partial restores don't count, because retention would delete an older archive for each restored key.
    #[boxed]
    pub async fn watch_restores(&self) {
        let mut was_restoring = false;
        loop {
            sleep(RESTORE_POLL_INTERVAL).await;
            let Some(layout) = self.kvs.node().and_then(|node| node.layout()) else { continue };
            let restore = layout.saver().filter(|saver| saver.is_restore());
            if was_restoring && restore.is_none() {
                self.restored_ms.store(self.now_ms(), Ordering::Relaxed);
            }
            was_restoring =
                restore.is_some_and(|saver| saver.is_full_restore() && !saver.is_interrupted());
        }
    }

    /// Returns the status as this node last saw it.
    pub fn last_seen(&self) -> BackupStatus {
        let (state, now_ms) = (self.remember(None), self.now_ms());
        let waiting =
            self.schedule.as_ref().filter(|_| state.claim.is_none() && !self.is_standby());
        let continuous = self.shipping.as_deref().and_then(|(shipper, _)| shipper.status());
        BackupStatus {
            schedule: self.schedule.clone(),
            next_ms: waiting.map(|it| self.due_ms(&state, it.every_ms, now_ms).max(now_ms)),
            running: state.claim.map(|claim| claim.backup),
            last_good: state.last_good,
            last_failure: state.last_failure,
            failures: state.failures,
            retention_failure: state.retention_failure,
            continuous: continuous.map(Into::into),
            standby: self.standby().and_then(Standby::status).map(Into::into),
        }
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
        let state = stored.as_ref().and_then(|raw| serde_json::from_slice(&raw.0).ok());
        let own = state.filter(|state: &BackupState| state.cluster == self.cluster());
        Ok((stored, self.remember(own)))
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
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    fn good(started_ms: u64) -> GoodBackup {
        let (location, node) = ("a.zip".to_owned(), "n1".to_owned());
        GoodBackup { location, node, started_ms, finished_ms: started_ms + 1, size: 3, rows: 4 }
    }

    fn failure(at_ms: u64) -> FailedBackup {
        FailedBackup { node: "n2".to_owned(), at_ms, error: "full".to_owned() }
    }

    #[test]
    fn each_slot_gets_one_backup_and_failures_back_off() {
        let (mut state, now_ms) = (BackupState::default(), 10 * HOUR_MS);
        assert_eq!(state.due_ms(HOUR_MS, now_ms, 0), 0);
        state.record_good(&good(9 * HOUR_MS + 17));
        state.record_good(&good(9 * HOUR_MS - 5));
        assert_eq!(state.due_ms(HOUR_MS, now_ms, 0), 10 * HOUR_MS);
        for seconds in [5, 10, 20, 40, 80, 160, 320, 600, 600] {
            state.record_failure(failure(now_ms));
            assert_eq!(state.due_ms(HOUR_MS, now_ms, 0), now_ms + seconds * 1_000);
        }
        assert_eq!(state.due_ms(2_000, now_ms, 0), now_ms + 2_000);
        state.record_good(&good(now_ms));
        assert_eq!((state.failures, state.due_ms(HOUR_MS, now_ms, 0)), (0, 11 * HOUR_MS));
    }

    #[test]
    fn an_unscheduled_backup_waits_for_the_next_second_and_the_backoff() {
        let mut state = BackupState::default();
        state.record_good(&good(HOUR_MS + 17));
        assert_eq!(state.earliest_ms(HOUR_MS, HOUR_MS), HOUR_MS + 1_000);
        state.record_failure(failure(HOUR_MS + 2_000));
        assert_eq!(state.earliest_ms(HOUR_MS, HOUR_MS), HOUR_MS + 7_000);
    }

    #[test]
    fn a_restore_makes_one_backup_due() {
        let (mut state, restored_ms) = (BackupState::default(), HOUR_MS + 60_000);
        state.record_good(&good(HOUR_MS));
        let due_ms = state.due_ms(HOUR_MS, restored_ms, restored_ms);
        assert_eq!(due_ms, restored_ms + AFTER_RESTORE_MS);
        state.record_good(&good(due_ms));
        assert_eq!(state.due_ms(HOUR_MS, due_ms, restored_ms), 2 * HOUR_MS);
    }

    #[test]
    fn a_time_from_a_wrong_clock_does_not_stop_backups() {
        let mut state = BackupState::default();
        state.record_good(&good(1_000 * HOUR_MS));
        assert_eq!(state.due_ms(HOUR_MS, HOUR_MS, 0), 0);
        state.record_good(&good(HOUR_MS));
        assert_eq!(state.due_ms(HOUR_MS, HOUR_MS, 0), 2 * HOUR_MS);
    }

    #[test]
    fn the_format_is_pinned() {
        let backup = RunningBackup { node: "n0".to_owned(), started_ms: 9 };
        let mut state = BackupState {
            cluster: "c".to_owned(),
            version: 6,
            claim: Some(Claim { id: 7, renewals: 8, backup }),
            last_good: Some(good(1)),
            last_failure: Some(failure(5)),
            failures: 1,
            retention_failure: None,
        };
        let json = concat!(
            r#"{"cluster":"c","version":6,"claim":{"id":7,"renewals":8,"backup":{"node":"n0","started_ms":9}},"#,
            r#""last_good":{"location":"a.zip","node":"n1","started_ms":1,"finished_ms":2,"size":3,"rows":4},"#,
            r#""last_failure":{"node":"n2","at_ms":5,"error":"full"},"failures":1}"#,
        );
        assert_eq!(serde_json::to_string(&state).unwrap(), json);
        assert_eq!(serde_json::from_str::<BackupState>(json).unwrap(), state);
        state.retention_failure = Some(failure(6));
        let end = r#""failures":1,"retention_failure":{"node":"n2","at_ms":6,"error":"full"}}"#;
        assert!(serde_json::to_string(&state).unwrap().ends_with(end));
        assert_eq!(BACKUP_STATE, b"\xFF\xFFkvsdb\x0E");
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
}
