//! Claims the backups that are due, and runs them.

use std::io::{self, ErrorKind};
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use kvs::archive::shipping::Shipper;
use kvs::cluster::ClusterId;
use kvs::env::Env;
use kvs::internal::jobs::{ScheduleJob, heartbeat};
use kvs::{DbaError, Kvs};
use kvs_frontend::message::one_line;
use kvs_frontend::port::shutdown::stopped;
use kvs_frontend::status::backups::{
    BackupNotice, BackupState, Backups, Claim, FailedBackup, GoodBackup, RunningBackup,
};
use kvs_transfer::location::name::BackupName;
use kvs_transfer::location::until;
use metrics::counter;
use tokio::sync::watch;
use tokio::time::sleep;

use super::attempt::{Attempt, Stored};
use super::continuous::{Chain, lacks_snapshots};
use super::data_loss::has_lost_data;
use super::schedule::BackupSchedule;

/// The log target, which operators' filters may name.
pub(super) const TARGET: &str = "kvs::serve::backups::runner";
/// How often a running backup renews its claim.
const RENEW_INTERVAL: Duration = Duration::from_secs(1);
/// A claim lapses after this long without a renewal or a heartbeat.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(10);
/// How often recording a result is tried, a second apart. After that the claim lapses, and the backup is repeated.
const RECORD_ATTEMPTS: u32 = 10;
/// While the state is unreachable, a warning is logged at the fifth poll, and then once in this many polls.
const POLLS_PER_WARNING: u64 = 600;
/// After this many failed polls, another node gets the schedule, in case it can reach the state.
const POLLS_PER_HAND_OVER: u64 = 30;

/// Runs a node's schedule.
pub(super) struct Runner {
    pub(super) kvs: Kvs,
    pub(super) job: ScheduleJob,
    pub(super) backups: Backups,
    pub(super) schedule: BackupSchedule,
    /// `None` unless the schedule is continuous.
    pub(super) chain: Option<Chain>,
    /// This node's name.
    pub(super) node: String,
}

/// An attempt, and the events that it follows.
struct Claimed {
    attempt: Attempt,
    is_requested: bool,
    /// The restore that had no backup when it started.
    restored_ms: Option<u64>,
}

/// The result of an attempt.
enum Outcome {
    /// `error` says why the archive has not become a base, if it should have.
    Good {
        good: GoodBackup,
        pinned: Option<BackupNotice>,
        error: Option<String>,
    },
    Skipped(BackupNotice),
    Failed(String),
}

/// Why an attempt was stopped.
enum Interruption {
    Shutdown,
    Timeout,
    TakenOver,
}

impl Runner {
    /// Polls the state at the start of every second, until `stop` is set.
    pub(super) async fn run(&self, mut stop: watch::Receiver<bool>) {
        if lacks_snapshots(&self.kvs) {
            tracing::warn!(
                target: TARGET,
                "this backend has no snapshots, so each scheduled backup blocks writes while it is saved"
            );
        }
        // A crash leaves the archive behind, finished or not, and this node may not run another backup for a long time.
        if let Some(node) = self.kvs.node() {
            self.delete_staged(node.id());
        }
        let (mut seen, mut errors) = (None, 0);
        loop {
            let next = async {
                sleep(Duration::from_millis(1_000 - self.backups.now_ms() % 1_000)).await;
                self.claim(&mut seen).await
            };
            let claimed = tokio::select! {
                biased;
                () = stopped(&mut stop) => return,
                claimed = next => claimed,
            };
            errors = if claimed.is_err() { errors + 1 } else { 0 };
            if errors % POLLS_PER_HAND_OVER == POLLS_PER_HAND_OVER - 1 {
                self.job.hand_over();
            }
            match claimed {
                Ok(Some(claimed)) => Box::pin(self.back_up(&claimed, &mut stop)).await,
                Err(error) if errors % POLLS_PER_WARNING == 5 => {
                    tracing::warn!(target: TARGET, %error, "scheduled backups are waiting for the cluster");
                }
                _ => {}
            }
        }
    }

    /// Returns the shipper if the schedule is continuous.
    pub(super) fn shipper(&self) -> Option<&Shipper> {
        self.chain.as_ref().map(|chain| &chain.shipper)
    }

    /// Claims a backup if this node is the active one, a backup is due, and no live node is running it. `seen` is the claim that the
    /// previous call found.
    async fn claim(&self, seen: &mut Option<Claim>) -> Result<Option<Claimed>, DbaError> {
        if self.backups.is_standby() {
            return Ok(None);
        }
        let id = Env::system().random.next_u64();
        let claim = |state: &mut BackupState| {
            if *seen != state.claim {
                seen.clone_from(&state.claim);
                self.job.record_heartbeat();
            }
            if !self.job.is_active() {
                return None;
            }
            let now_ms = self.backups.now_ms();
            let is_scheduled = now_ms >= state.due_ms(self.schedule.every_ms, now_ms);
            if let Some(lapsed) = state.claim.take_if(|_| self.job.silence() >= CLAIM_TIMEOUT) {
                self.delete_staged(lapsed.id);
                let error = "the node stopped responding during the backup".to_owned();
                let RunningBackup { node, started_ms } = lapsed.backup;
                state.record_failure(started_ms, FailedBackup { node, at_ms: now_ms, error });
            } else if state.claim.is_some() || !self.is_due(state, now_ms) {
                return None;
            }
            let backup = RunningBackup { node: self.node.clone(), started_ms: now_ms };
            let claim = state.claim.insert(Claim { id, renewals: 0, backup }).clone();
            Some(Claimed {
                attempt: Attempt { claim, is_scheduled },
                is_requested: state.is_requested(now_ms),
                restored_ms: state.restored_ms,
            })
        };
        self.backups.update(claim).await
    }

    /// Returns whether it is time for an attempt.
    fn is_due(&self, state: &BackupState, now_ms: u64) -> bool {
        let every_ms = self.schedule.every_ms;
        let due_ms = match &self.chain {
            Some(chain) if chain.is_awaited() => return false,
            Some(chain) if chain.wants_base(state) => state.earliest_ms(every_ms, now_ms),
            _ => state.due_ms(every_ms, now_ms),
        };
        now_ms >= due_ms || state.is_requested(now_ms)
    }

    /// Runs a claimed backup, records its result, and applies retention.
    async fn back_up(&self, claimed: &Claimed, stop: &mut watch::Receiver<bool>) {
        let claim = &claimed.attempt.claim;
        let Some(name) = self.name(claim.backup.started_ms) else { return };
        let mut interruption = None;
        let interrupted = async {
            interruption = Some(tokio::select! {
                biased;
                () = stopped(stop) => Interruption::Shutdown,
                () = sleep(self.schedule.timeout) => Interruption::Timeout,
                () = self.renew(claim.id) => Interruption::TakenOver,
            });
        };
        let outcome = self.try_back_up(&name, claimed, interrupted).await;
        let is_full = outcome.as_ref().is_err_and(|error| error.kind() == ErrorKind::StorageFull);
        let outcome = match (outcome, interruption) {
            (Ok(outcome), _) => outcome,
            (Err(_), Some(Interruption::Shutdown)) => return self.release(claim.id, |_| ()).await,
            (Err(_), Some(Interruption::TakenOver)) => {
                tracing::warn!(target: TARGET, "backup stopped, because another node has taken it over");
                return;
            }
            (Err(_), Some(Interruption::Timeout)) => Outcome::Failed(format!(
                "the backup took longer than {}",
                self.schedule.timeout_name
            )),
            (Err(error), None) => Outcome::Failed(one_line(&error)),
        };
        self.record(claimed, &outcome).await;
        if is_full || matches!(outcome, Outcome::Good { .. }) {
            tokio::select! {
                biased;
                () = stopped(stop) => {}
                () = self.apply_retention(&name, is_full) => {}
            }
        }
    }

    /// Stores an archive, unless `stop` completes first. The archive counts as good only if retention may safely follow it.
    async fn try_back_up(
        &self,
        name: &BackupName,
        claimed: &Claimed,
        stop: impl Future<Output = ()>,
    ) -> io::Result<Outcome> {
        let mut stop = pin!(stop.fuse());
        if !claimed.is_requested
            && let Some(reason) = until(stop.as_mut(), Box::pin(self.reason_to_skip(name))).await?
        {
            return Ok(Outcome::Skipped(reason));
        }
        let Stored { good, omission, base_error } =
            self.attempt(name, &claimed.attempt, stop.as_mut()).await?;
        tracing::info!(
            target: TARGET,
            archive = good.location,
            bytes = good.size,
            rows = good.rows,
            "backup stored"
        );
        if let Some(omission) = omission {
            // Retention would delete the archives that still have those keys.
            return Ok(Outcome::Failed(format!(
                "{} was stored without keys that can't be read: {omission}; delete them",
                good.location
            )));
        }
        let previous = self.backups.last_seen().last_good.filter(|it| has_lost_data(it, &good));
        let pinned = match previous {
            Some(previous) => until(stop, Box::pin(self.pin_previous(&previous, &good))).await?,
            None => None,
        };
        let error =
            base_error.map(|it| format!("{} is only an ordinary archive: {it}", good.location));
        Ok(Outcome::Good { good, pinned, error })
    }

    /// Records the result of an attempt, and releases its claim.
    async fn record(&self, claimed: &Claimed, outcome: &Outcome) {
        let (claim, at_ms) = (&claimed.attempt.claim, self.backups.now_ms());
        let error = match outcome {
            Outcome::Good { error, .. } => error.clone(),
            Outcome::Skipped(_) => None,
            Outcome::Failed(error) => Some(error.clone()),
        };
        if let Some(error) = &error {
            tracing::error!(target: TARGET, %error, "backup failed; it will be retried");
            counter!("kvs_backup_failures_total").increment(1);
        }
        let failure = error.map(|error| FailedBackup { node: self.node.clone(), at_ms, error });
        let record = |state: &mut BackupState| {
            match outcome {
                Outcome::Good { good, pinned, .. } => {
                    state.record_good(good);
                    state.pinned = pinned.clone().or(state.pinned.take());
                }
                Outcome::Skipped(reason) => state.skipped = Some(reason.clone()),
                Outcome::Failed(_) => {}
            }
            // A restore that has finished since the claim still needs its backup.
            if !matches!(outcome, Outcome::Failed(_)) && state.restored_ms == claimed.restored_ms {
                state.restored_ms = None;
            }
            // A repeated call must not count the failure twice.
            if let Some(failure) = &failure
                && state.claim_of(claim.id).is_some()
            {
                state.record_failure(claim.backup.started_ms, failure.clone());
            }
        };
        self.release(claim.id, record).await;
        // A failure may be local to this node. Taking turns also spreads the archives in local directories over several disks.
        let takes_turns = matches!(outcome, Outcome::Good { .. })
            && Duration::from_millis(self.schedule.every_ms) >= ScheduleJob::HAND_OVER_TIME;
        if failure.is_some() || takes_turns {
            self.job.hand_over();
        }
    }

    /// Names the backup that starts at `started_ms`. Returns `None` if this node doesn't know its cluster yet.
    pub(super) fn name(&self, started_ms: u64) -> Option<BackupName> {
        if let Some(node) = self.kvs.node() {
            let layout = node.layout()?;
            return Some(BackupName::new(layout.name(), layout.cluster(), started_ms));
        }
        // Retention needs an id to tell stores apart. An embedded store draws one for its first backup, and then keeps it.
        let id = u128::from(Env::system().random.next_u64()).to_le_bytes();
        let first = BackupName::new("embedded", ClusterId::from_bytes(id), started_ms);
        let last = self.backups.last_seen().last_good;
        let last = last.and_then(|good| BackupName::parse(good.archive()));
        Some(BackupName { time: first.time, ..last.unwrap_or(first) })
    }

    /// Renews the claim `id`, and returns once it is lost. A cluster that doesn't answer doesn't stop the backup.
    async fn renew(&self, id: u64) {
        let beat = move || async move {
            let renew = |state: &mut BackupState| state.claim_of(id).map(|it| it.renewals += 1);
            matches!(self.backups.update(renew).await, Ok(None)).then_some(())
        };
        heartbeat(RENEW_INTERVAL, beat).await;
    }

    /// Atomically applies `record` and gives up the claim `id`. `record` must be idempotent.
    async fn release(&self, id: u64, record: impl Fn(&mut BackupState)) {
        for _ in 0..RECORD_ATTEMPTS {
            let release = |state: &mut BackupState| {
                record(state);
                state.claim.take_if(|claim| claim.id == id);
            };
            if self.backups.update(release).await.is_ok() {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
        tracing::warn!(target: TARGET, "cannot record the result of the backup; it will be repeated");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the backup that is due.
    async fn back_up(runner: &Runner) {
        let claimed = runner.claim(&mut None).await.unwrap().unwrap();
        let (_running, mut stop) = watch::channel(false);
        Box::pin(runner.back_up(&claimed, &mut stop)).await;
    }

    fn embedded_runner(dir: &std::path::Path) -> Runner {
        let kvs = Kvs::memory();
        let schedule = BackupSchedule::to_command("cat").unwrap().staging_dir(dir);
        let (job, backups) =
            (ScheduleJob::new(&kvs), Backups::new(kvs.clone(), Some(schedule.summary())));
        Runner { kvs, job, backups, schedule, chain: None, node: String::new() }
    }

    /// The claim's holder sends no heartbeats, because another node has become the active one.
    #[tokio::test(start_paused = true)]
    async fn a_claim_lapses_only_without_renewals() {
        let dir = tempfile::tempdir().unwrap();
        let (runner, mut seen) = (embedded_runner(dir.path()), None);
        let backup = RunningBackup { node: "n1".to_owned(), started_ms: 0 };
        for renewals in 0..3 {
            let claim = Some(Claim { id: 1, renewals, backup: backup.clone() });
            runner.backups.update(|state| state.claim.clone_from(&claim)).await.unwrap();
            for _ in 0..2 {
                assert!(runner.claim(&mut seen).await.unwrap().is_none());
                sleep(CLAIM_TIMEOUT / 2).await;
            }
        }
        assert!(runner.claim(&mut seen).await.unwrap().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn an_embedded_store_deletes_the_archive_of_a_lapsed_claim() {
        let dir = tempfile::tempdir().unwrap();
        let (runner, mut seen) = (embedded_runner(dir.path()), None);
        let crashed = runner.claim(&mut seen).await.unwrap().unwrap();
        let staged = runner.staging_path(crashed.attempt.claim.id);
        std::fs::write(&staged, "").unwrap();
        assert!(runner.claim(&mut seen).await.unwrap().is_none() && staged.exists());
        sleep(CLAIM_TIMEOUT).await;
        assert!(runner.claim(&mut seen).await.unwrap().is_some() && !staged.exists());
    }

    #[tokio::test]
    async fn a_node_without_a_key_stores_nothing_after_an_encrypted_backup() {
        let dir = tempfile::tempdir().unwrap();
        let (old, new) = (dir.path().join("old"), dir.path().join("new"));
        let archive = "kvs-aaaaaaaaaaaa-20200101T000000Z.zip.age";
        let in_old = old.join(archive).display().to_string();
        for (schedule, location, is_refused) in [
            (BackupSchedule::to(&old), in_old.as_str(), true),
            (BackupSchedule::to_command("cat"), archive, true),
            (BackupSchedule::to(&new), in_old.as_str(), false),
            (BackupSchedule::to(&new), archive, false),
        ] {
            let schedule = schedule.unwrap().staging_dir(dir.path());
            let runner = Runner { schedule, ..embedded_runner(dir.path()) };
            let (location, node) = (location.to_owned(), String::new());
            let last =
                GoodBackup { location, node, started_ms: 1, finished_ms: 2, size: 3, rows: 4 };
            runner.backups.update(|state| state.record_good(&last)).await.unwrap();
            back_up(&runner).await;

            let status = runner.backups.last_seen();
            let lacks_key = status.last_failure.map(|it| it.error.contains("--backup-key-file"));
            assert_eq!(lacks_key, is_refused.then_some(true), "{last:?}");
            assert_eq!(status.last_good == Some(last), is_refused);
        }
        assert!(!old.exists());
    }

    #[tokio::test]
    async fn a_request_gets_a_backup_despite_the_backoff_and_another_clusters_archives() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("kvs-aaaaaaaaaaaa-20200101T000000Z.zip"), "").unwrap();
        let schedule = BackupSchedule::to(dir.path()).unwrap().staging_dir(dir.path());
        let runner = Runner { schedule, ..embedded_runner(dir.path()) };
        let at_ms = runner.backups.now_ms() - 1;
        let failure = FailedBackup { node: String::new(), at_ms, error: String::new() };
        for _ in 0..10 {
            runner.backups.update(|state| state.record_failure(0, failure.clone())).await.unwrap();
        }
        assert!(runner.claim(&mut None).await.unwrap().is_none());

        let requested_ms = runner.backups.request().await.unwrap();
        back_up(&runner).await;
        assert!(runner.backups.last_seen().result_of(requested_ms).unwrap().is_ok());
    }

    #[tokio::test]
    async fn damaged_archives_are_reported_once_and_the_last_one_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let schedule = BackupSchedule::to(dir.path()).unwrap().staging_dir(dir.path());
        let runner = Runner { schedule, ..embedded_runner(dir.path()) };
        back_up(&runner).await;
        let (to, _) = runner.schedule.directory().unwrap();
        let good = runner.backups.last_seen().last_good.unwrap();
        let older = dir.path().join(runner.name(1_000).unwrap().to_string());
        std::fs::copy(&good.location, &older).unwrap();
        std::fs::write(dir.path().join("kvs-aaaaaaaaaaaa-19700101T000000Z.zip"), "").unwrap();
        runner.scrub_archives(&to, &good).await.unwrap();
        assert_eq!(runner.backups.last_seen().failures, 0);

        let mut bytes = std::fs::read(&good.location).unwrap();
        bytes[50] ^= 4;
        for (failures, path) in [(1, older.to_str().unwrap()), (2, good.location.as_str())] {
            std::fs::write(path, &bytes).unwrap();
            runner.scrub_archives(&to, &good).await.unwrap();
            let status = runner.backups.last_seen();
            let error = status.last_failure.unwrap().error;
            assert!(error.starts_with(&format!("{path} is damaged")), "{error}");
            assert_eq!(status.failures, failures);
        }
        let next_ms = runner.backups.last_seen().next_ms.unwrap();
        assert!(next_ms <= runner.backups.now_ms() + 10_000, "a backup is due");
    }
}
