//! Claims the backups that are due, and runs them.

use std::time::Duration;

use kvs::archive::shipping::Shipper;
use kvs::cluster::ClusterId;
use kvs::env::Env;
use kvs::internal::jobs::{ScheduleJob, heartbeat};
use kvs::{DbaError, Kvs, ReserveGuard};
use kvs_frontend::error::Result;
use kvs_frontend::message::one_line;
use kvs_frontend::port::shutdown::stopped;
use kvs_frontend::status::backups::{
    BackupState, Backups, Claim, FailedBackup, GoodBackup, RunningBackup,
};
use kvs_transfer::location::name::BackupName;
use kvs_transfer::location::{Location, shipping_failure};
use metrics::counter;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::attempt::{Attempt, Stored};
use super::continuous::{Chain, lacks_snapshots};
use super::retention;
use super::schedule::{BackupSchedule, Destination};

/// The log target, which operators' filters may name.
const TARGET: &str = "kvs::serve::backups::runner";
/// How often a running backup renews its claim.
const RENEW_INTERVAL: Duration = Duration::from_secs(1);
/// A claim lapses after this long without a renewal or a heartbeat. Release 0.1.2 waits as long, but only for a renewal.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(10);
/// How often recording a result is tried, a second apart. After that the claim lapses, and the backup is repeated.
const RECORD_ATTEMPTS: u32 = 10;
/// How long retention may take. The next backup deletes what is left.
const RETENTION_TIMEOUT: Duration = Duration::from_secs(300);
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
                "this backend has no snapshots, so scheduled backups are not point-in-time"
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
                Ok(Some(attempt)) => Box::pin(self.back_up(&attempt, &mut stop)).await,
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
    async fn claim(&self, seen: &mut Option<Claim>) -> Result<Option<Attempt>, DbaError> {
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
            let is_scheduled = now_ms >= self.backups.due_ms(state, self.schedule.every_ms, now_ms);
            if let Some(lapsed) = state.claim.take_if(|_| self.job.silence() >= CLAIM_TIMEOUT) {
                self.delete_staged(lapsed.id);
                let error = "the node stopped responding during the backup".to_owned();
                state.record_failure(FailedBackup {
                    node: lapsed.backup.node,
                    at_ms: now_ms,
                    error,
                });
            } else if state.claim.is_some() || !self.is_due(state, now_ms) {
                return None;
            }
            let backup = RunningBackup { node: self.node.clone(), started_ms: now_ms };
            state.claim = Some(Claim { id, renewals: 0, backup });
            state.claim.clone().map(|claim| Attempt { claim, is_scheduled })
        };
        self.backups.update(claim).await
    }

    /// Returns whether it is time for an attempt.
    fn is_due(&self, state: &BackupState, now_ms: u64) -> bool {
        let every_ms = self.schedule.every_ms;
        let due_ms = match &self.chain {
            Some(chain) if chain.is_awaited() => return false,
            Some(chain) if chain.wants_base(state) => state.earliest_ms(every_ms, now_ms),
            _ => self.backups.due_ms(state, every_ms, now_ms),
        };
        now_ms >= due_ms
    }

    /// Runs a claimed backup, records its result, and applies retention.
    async fn back_up(&self, attempt: &Attempt, stop: &mut watch::Receiver<bool>) {
        let claim = &attempt.claim;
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
        let stored = self.attempt(&name, attempt, interrupted).await;
        let error = match (stored, interruption) {
            (Ok(Stored { good, omission, base_error }), _) => {
                tracing::info!(
                    target: TARGET,
                    archive = good.location,
                    bytes = good.size,
                    rows = good.rows,
                    "backup stored"
                );
                let Some(omission) = omission else {
                    let error = base_error
                        .map(|it| format!("{} is only an ordinary archive: {it}", good.location));
                    self.record(claim.id, Some(&good), error).await;
                    return self.apply_retention(&name, stop).await;
                };
                // Retention would delete the archives that still have those keys, so this counts as a failure.
                format!(
                    "{} was stored without keys that can't be read: {omission}; delete them",
                    good.location
                )
            }
            (Err(_), Some(Interruption::Shutdown)) => return self.release(claim.id, |_| ()).await,
            (Err(_), Some(Interruption::TakenOver)) => {
                tracing::warn!(target: TARGET, "backup stopped, because another node has taken it over");
                return;
            }
            (Err(_), Some(Interruption::Timeout)) => {
                format!("the backup took longer than {}", self.schedule.timeout_name)
            }
            (Err(error), None) => one_line(&error),
        };
        self.record(claim.id, None, Some(error)).await;
    }

    /// Records the result of the claim `id`, and releases it. A good archive that has not become a base also has an error.
    async fn record(&self, id: u64, good: Option<&GoodBackup>, error: Option<String>) {
        if let Some(error) = &error {
            tracing::error!(target: TARGET, %error, "backup failed; it will be retried");
            counter!("kvs_backup_failures_total").increment(1);
        }
        let at_ms = self.backups.now_ms();
        let failure = error.map(|error| FailedBackup { node: self.node.clone(), at_ms, error });
        let record = |state: &mut BackupState| {
            if let Some(good) = good {
                state.record_good(good);
            }
            // A repeated call must not count the failure twice.
            if let Some(failure) = &failure
                && state.claim_of(id).is_some()
            {
                state.record_failure(failure.clone());
            }
        };
        self.release(id, record).await;
        // A failure may be local to this node. Taking turns also spreads the archives in local directories over several disks.
        if failure.is_some()
            || Duration::from_millis(self.schedule.every_ms) >= ScheduleJob::HAND_OVER_TIME
        {
            self.job.hand_over();
        }
    }

    /// Names the backup that starts at `started_ms`. Returns `None` if this node doesn't know its cluster yet.
    fn name(&self, started_ms: u64) -> Option<BackupName> {
        if let Some(node) = self.kvs.node() {
            let layout = node.layout()?;
            return Some(BackupName::new(layout.name(), layout.cluster(), started_ms));
        }
        // Retention needs an id to tell stores apart. An embedded store draws one for its first backup, and then keeps it.
        let id = u128::from(Env::system().random.next_u64()).to_le_bytes();
        let first = BackupName::new("embedded", ClusterId::from_bytes(id), started_ms);
        let last = self.backups.last_seen().last_good;
        let last = last.and_then(|good| BackupName::parse(good.location.rsplit('/').next()?));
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

    /// Deletes the backups that `new` has made obsolete. A failure leaves `new` a good backup.
    async fn apply_retention(&self, new: &BackupName, stop: &mut watch::Receiver<bool>) {
        let Destination::Directory { location, keep } = &self.schedule.to else { return };
        let deleted = tokio::select! {
            biased;
            () = stopped(stop) => return,
            deleted = timeout(RETENTION_TIMEOUT, self.delete_obsolete(location, new, *keep)) => deleted,
        };
        let error = match deleted {
            Ok(deleted) => deleted.err().map(|failure| one_line(&failure)),
            Err(_elapsed) => Some(format!("{location} did not respond in time")),
        };
        if let Some(error) = &error {
            tracing::error!(target: TARGET, %error, "cannot delete old backups; the next backup will try again");
            counter!("kvs_backup_retention_failures_total").increment(1);
        }
        self.record_retention(error).await;
    }

    /// Records the error of a run of retention, or clears the previous one.
    async fn record_retention(&self, error: Option<String>) {
        let at_ms = self.backups.now_ms();
        let failure = error.map(|error| FailedBackup { node: self.node.clone(), at_ms, error });
        let recorded = self.backups.update(|state| state.retention_failure.clone_from(&failure));
        if let Err(error) = recorded.await {
            tracing::warn!(target: TARGET, %error, "cannot record the result of retention");
        }
    }

    async fn delete_obsolete(&self, dir: &Location, new: &BackupName, keep: u32) -> Result {
        let files = dir.list(&self.schedule.s3).await?;
        let bases = match self.shipper() {
            Some(shipper) => shipper.base_archives().await.map_err(shipping_failure)?,
            None => Vec::new(),
        };
        let obsolete = retention::obsolete(
            files.into_iter().map(|file| file.name),
            &bases,
            new,
            (keep, self.schedule.every_ms),
        );
        dir.delete(obsolete, &self.schedule.s3).await?;
        // Segments go with their bases even if the backup is no longer continuous.
        let ring = self.kvs.node().and_then(|node| node.layout());
        let Some(ring) = ring.filter(|it| it.shipping().chain > 0) else { return Ok(()) };
        dir.repository(&self.schedule.s3, ReserveGuard::default(), None)?
            .prune(&ring)
            .await
            .map_err(shipping_failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn embedded_runner(dir: &std::path::Path) -> Runner {
        let kvs = Kvs::memory();
        let schedule = BackupSchedule::to_command("cat").unwrap().staging_dir(dir);
        let (job, backups) = (ScheduleJob::new(&kvs), Backups::new(kvs.clone(), None));
        Runner { kvs, job, backups, schedule, chain: None, node: String::new() }
    }

    /// The claim's holder sends no heartbeats, like a node of release 0.1.2.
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
        let staged = runner.staging_path(crashed.claim.id);
        std::fs::write(&staged, "").unwrap();
        assert!(runner.claim(&mut seen).await.unwrap().is_none() && staged.exists());
        sleep(CLAIM_TIMEOUT).await;
        assert!(runner.claim(&mut seen).await.unwrap().is_some() && !staged.exists());
    }
}
