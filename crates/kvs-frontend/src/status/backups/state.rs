//! The value of the register that coordinates scheduled backups, and when a backup is due.
//!
//! The fields that release 0.1.2 didn't store are optional.

use serde::{Deserialize, Serialize};

use super::{BackupNotice, FailedBackup, GoodBackup, RunningBackup};

/// The pause after a failed backup. It doubles with each further failure, up to [`BACKOFF_MAX_MS`] or the interval.
const FIRST_BACKOFF_MS: u64 = 5_000;
const BACKOFF_MAX_MS: u64 = 600_000;
/// A recorded time that is further ahead than this came from a wrong clock, and doesn't delay the next backup.
const CLOCK_SKEW_MAX_MS: u64 = 600_000;
/// The pause between a restore and its backup. A restore loads the users only after writes have resumed.
const AFTER_RESTORE_MS: u64 = 5_000;
/// The pause after a skipped backup, unless the interval is shorter. The cluster may get its first data at any time.
const AFTER_SKIP_MS: u64 = 60_000;
/// The number of damaged archives that the state remembers, so that each is reported once.
const DAMAGED_MAX: usize = 32;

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
    pub(super) cluster: String,
    /// Increases with every change.
    pub(super) version: u64,
    pub claim: Option<Claim>,
    pub last_good: Option<GoodBackup>,
    pub last_failure: Option<FailedBackup>,
    /// The number of failed attempts since the last good backup.
    pub failures: u32,
    /// The failure of the last run of retention.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_failure: Option<FailedBackup>,
    /// When a restore replaced all data, until a backup has followed it. The restore itself writes this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_ms: Option<u64>,
    /// The time of a request, until an attempt that started no earlier has a result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) requested_ms: Option<u64>,
    /// The last scheduled backup, if it was skipped and no good one has followed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped: Option<BackupNotice>,
    /// The latest automatic pin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pinned: Option<BackupNotice>,
    /// The last archive that was deleted to free up space.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evicted: Option<BackupNotice>,
    /// The names of the last archives that were found missing or damaged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) damaged: Vec<String>,
}

impl BackupState {
    /// Returns when the next scheduled attempt is due, which may be in the past. Time is divided into slots of `every_ms` that
    /// start at the Unix epoch, and each slot gets one good backup. A restore or damage adds another, and a skipped one is soon tried again.
    pub fn due_ms(&self, every_ms: u64, now_ms: u64) -> u64 {
        let skipped_ms = self.skipped.as_ref().and_then(|it| plausible(it.at_ms, now_ms));
        let after_skip = skipped_ms.map_or(0, |ms| ms + AFTER_SKIP_MS.min(every_ms));
        let last_ms = self.last_good_ms(now_ms).filter(|_| !self.is_last_damaged());
        let next_slot = last_ms.map_or(0, |ms| (ms / every_ms + 1).saturating_mul(every_ms));
        let after_restore = self
            .restored_ms
            .map_or(u64::MAX, |ms| plausible(ms, now_ms).unwrap_or(0) + AFTER_RESTORE_MS);
        next_slot.max(after_skip).min(after_restore).max(self.earliest_ms(every_ms, now_ms))
    }

    /// Returns the earliest time for any attempt that wasn't requested.
    pub fn earliest_ms(&self, every_ms: u64, now_ms: u64) -> u64 {
        let failed = self.last_failure.as_ref().and_then(|it| plausible(it.at_ms, now_ms));
        let retry = failed.zip(self.failures.checked_sub(1)).map(|(ms, earlier_failures)| {
            ms + (FIRST_BACKOFF_MS << earlier_failures.min(16)).min(BACKOFF_MAX_MS).min(every_ms)
        });
        retry.unwrap_or(0).max(self.next_second_ms(now_ms))
    }

    /// Returns whether a requested backup may start now.
    pub fn is_requested(&self, now_ms: u64) -> bool {
        let due_ms = |ms| plausible(ms, now_ms).unwrap_or(0).max(self.next_second_ms(now_ms));
        self.requested_ms.is_some_and(|ms| now_ms >= due_ms(ms))
    }

    /// Returns the time of the next attempt, for the status.
    pub(super) fn next_ms(&self, every_ms: u64, now_ms: u64) -> u64 {
        match self.requested_ms {
            Some(_) => now_ms,
            None => self.due_ms(every_ms, now_ms).max(now_ms),
        }
    }

    /// Archives that start in the same second would have the same name.
    fn next_second_ms(&self, now_ms: u64) -> u64 {
        self.last_good_ms(now_ms).map_or(0, |ms| (ms / 1_000 + 1) * 1_000)
    }

    fn last_good_ms(&self, now_ms: u64) -> Option<u64> {
        plausible(self.last_good.as_ref()?.started_ms, now_ms)
    }

    /// Records a request, and returns its time, which is later than that of any attempt so far. Requests share a backup that has not
    /// started yet.
    pub(super) fn request(&mut self, now_ms: u64) -> u64 {
        let running_ms = self.claim.as_ref().map(|claim| claim.backup.started_ms);
        if let Some(pending_ms) = self.requested_ms.filter(|ms| Some(*ms) > running_ms) {
            return pending_ms;
        }
        let good_ms = self.last_good.as_ref().map(|it| it.started_ms);
        let failed_ms = self.last_failure.as_ref().map(|it| it.at_ms);
        let earlier = [running_ms, good_ms, failed_ms].into_iter().flatten();
        let requested_ms =
            earlier.filter_map(|ms| plausible(ms, now_ms)).map(|ms| ms + 1).fold(now_ms, u64::max);
        *self.requested_ms.insert(requested_ms)
    }

    /// Records a good backup, unless a later one is already recorded.
    pub fn record_good(&mut self, good: &GoodBackup) {
        self.close_request(good.started_ms);
        let later = good.started_ms..=good.finished_ms + CLOCK_SKEW_MAX_MS;
        if !self.last_good.as_ref().is_some_and(|last| later.contains(&last.started_ms)) {
            (self.last_good, self.failures, self.skipped) = (Some(good.clone()), 0, None);
        }
    }

    /// Records the failure of the attempt that started at `started_ms`. If a request has come since then, the failure is dated before
    /// the request, so that it isn't taken for its result.
    pub fn record_failure(&mut self, started_ms: u64, failure: FailedBackup) {
        self.close_request(started_ms);
        self.count_failure(started_ms, failure);
    }

    /// Records that `archive` is lost, which makes a backup due if it is the last good one. Returns `false` if that was known.
    pub fn record_damage(&mut self, archive: &str, failure: &FailedBackup) -> bool {
        let is_new = !self.is_damaged(archive);
        if is_new {
            if self.damaged.len() >= DAMAGED_MAX {
                self.damaged.remove(0);
            }
            self.damaged.push(archive.to_owned());
            self.count_failure(0, failure.clone());
        }
        is_new
    }

    fn is_damaged(&self, archive: &str) -> bool {
        self.damaged.iter().any(|it| it == archive)
    }

    fn is_last_damaged(&self) -> bool {
        self.last_good.as_ref().is_some_and(|it| self.is_damaged(it.archive()))
    }

    fn count_failure(&mut self, started_ms: u64, mut failure: FailedBackup) {
        let latest_ms = self.requested_ms.map_or(u64::MAX, |ms| ms - 1);
        failure.at_ms = failure.at_ms.max(started_ms).min(latest_ms);
        (self.last_failure, self.failures) = (Some(failure), self.failures.saturating_add(1));
    }

    /// Removes the request if the attempt that started at `started_ms` was its backup.
    fn close_request(&mut self, started_ms: u64) {
        self.requested_ms.take_if(|ms| plausible(*ms, started_ms).unwrap_or(0) <= started_ms);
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

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    pub(in crate::status::backups) fn good(started_ms: u64) -> GoodBackup {
        let (location, node) = ("a.zip".to_owned(), "n1".to_owned());
        GoodBackup { location, node, started_ms, finished_ms: started_ms + 1, size: 3, rows: 4 }
    }

    fn failure(at_ms: u64) -> FailedBackup {
        FailedBackup { node: "n2".to_owned(), at_ms, error: "full".to_owned() }
    }

    fn notice(at_ms: u64) -> BackupNotice {
        BackupNotice { at_ms, archive: "a".to_owned(), message: "m".to_owned() }
    }

    #[test]
    fn each_slot_gets_one_backup_and_failures_back_off() {
        let (mut state, now_ms) = (BackupState::default(), 10 * HOUR_MS);
        assert_eq!(state.due_ms(HOUR_MS, now_ms), 0);
        state.record_good(&good(9 * HOUR_MS + 17));
        state.record_good(&good(9 * HOUR_MS - 5));
        assert_eq!(state.due_ms(HOUR_MS, now_ms), 10 * HOUR_MS);
        for seconds in [5, 10, 20, 40, 80, 160, 320, 600, 600] {
            state.record_failure(now_ms, failure(now_ms));
            assert_eq!(state.due_ms(HOUR_MS, now_ms), now_ms + seconds * 1_000);
        }
        assert_eq!(state.due_ms(2_000, now_ms), now_ms + 2_000);
        state.record_good(&good(now_ms));
        assert_eq!((state.failures, state.due_ms(HOUR_MS, now_ms)), (0, 11 * HOUR_MS));
    }

    #[test]
    fn an_unscheduled_backup_waits_for_the_next_second_and_the_backoff() {
        let mut state = BackupState::default();
        state.record_good(&good(HOUR_MS + 17));
        assert_eq!(state.earliest_ms(HOUR_MS, HOUR_MS), HOUR_MS + 1_000);
        state.record_failure(HOUR_MS + 1_000, failure(HOUR_MS + 2_000));
        assert_eq!(state.earliest_ms(HOUR_MS, HOUR_MS), HOUR_MS + 7_000);
    }

    #[test]
    fn a_backup_is_due_soon_after_a_skipped_one_and_after_a_restore() {
        let (mut state, now_ms) = (BackupState::default(), HOUR_MS + 1_000);
        state.skipped = Some(notice(HOUR_MS));
        assert_eq!(state.due_ms(HOUR_MS, now_ms), HOUR_MS + AFTER_SKIP_MS);
        assert_eq!(state.due_ms(2_000, now_ms), HOUR_MS + 2_000);
        state.restored_ms = Some(now_ms);
        assert_eq!(state.due_ms(HOUR_MS, now_ms), now_ms + AFTER_RESTORE_MS);
        state.record_good(&good(now_ms + AFTER_RESTORE_MS));
        assert_eq!(state.skipped, None);
    }

    #[test]
    fn only_an_attempt_that_starts_after_a_request_is_its_result() {
        let backup = RunningBackup { node: "n0".to_owned(), started_ms: 5_000 };
        let claim = Some(Claim { id: 1, renewals: 0, backup });
        let mut state = BackupState { claim, ..BackupState::default() };
        // The clock of the first request is behind.
        assert_eq!([4_000, 6_000].map(|now_ms| state.request(now_ms)), [5_001, 5_001]);
        state.record_good(&good(5_000));
        assert!(!state.is_requested(5_999));
        state.record_failure(5_000, failure(7_000));
        assert_eq!(state.last_failure, Some(failure(5_000)));
        assert!(state.is_requested(7_000), "a request ignores the backoff");

        state.claim.as_mut().unwrap().backup.started_ms = 8_000;
        assert_eq!(state.request(9_000), 9_000);
        state.record_failure(8_000, failure(9_500));
        assert_eq!((state.requested_ms, &state.last_failure), (Some(9_000), &Some(failure(8_999))));
        state.record_good(&good(9_000));
        assert!(!state.is_requested(20_000));
    }

    #[test]
    fn a_request_from_a_wrong_clock_gets_one_backup() {
        let mut state = BackupState::default();
        state.request(1_000 * HOUR_MS);
        assert!(state.is_requested(HOUR_MS));
        state.record_good(&good(HOUR_MS));
        assert_eq!(state.requested_ms, None);
    }

    #[test]
    fn a_time_from_a_wrong_clock_does_not_stop_backups() {
        let mut state = BackupState::default();
        state.record_good(&good(1_000 * HOUR_MS));
        assert_eq!(state.due_ms(HOUR_MS, HOUR_MS), 0);
        state.record_good(&good(HOUR_MS));
        assert_eq!(state.due_ms(HOUR_MS, HOUR_MS), 2 * HOUR_MS);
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
            ..BackupState::default()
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
        (state.restored_ms, state.requested_ms) = (Some(1), Some(2));
        [state.skipped, state.pinned, state.evicted] = [3, 4, 5].map(notice).map(Some);
        let end = concat!(
            r#""restored_ms":1,"requested_ms":2,"skipped":{"at_ms":3,"archive":"a","message":"m"},"#,
            r#""pinned":{"at_ms":4,"archive":"a","message":"m"},"evicted":{"at_ms":5,"archive":"a","message":"m"}}"#,
        );
        assert!(serde_json::to_string(&state).unwrap().ends_with(end));
        state.damaged = vec!["a.zip".to_owned()];
        assert!(serde_json::to_string(&state).unwrap().ends_with(r#"},"damaged":["a.zip"]}"#));
        assert_eq!(kvs::internal::BACKUP_STATE, b"\xFF\xFFkvsdb\x0E");
    }
}
