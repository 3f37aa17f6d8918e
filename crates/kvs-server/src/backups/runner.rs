//! Claims the backups that are due, and runs them.

use std::fmt::Display;
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use kvs::archive::ArchiveError;
use kvs::cluster::ClusterId;
use kvs::env::{Env, blocking};
use kvs::{DbaError, Kvs};
use kvs_frontend::error::Result;
use kvs_frontend::message::one_line;
use kvs_frontend::port::shutdown::stopped;
use kvs_frontend::status::backups::{
    BackupState, Backups, Claim, FailedBackup, GoodBackup, RunningBackup,
};
use kvs_transfer::location::name::BackupName;
use kvs_transfer::location::{Location, local, until};
use metrics::counter;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::schedule::{BackupSchedule, Destination};
use super::{command, retention};

/// The log target, which operators' filters may name.
const TARGET: &str = "kvs::serve::backups::runner";
/// How often a running backup renews its claim.
const RENEW_INTERVAL: Duration = Duration::from_secs(1);
/// A claim lapses once another node has seen it unchanged for this long, so clocks need not agree.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(10);
/// How much longer than the others a node waits after its own failure, in case the cause is local to it.
const YIELD_MS: u64 = 2_000;
/// How often recording a result is tried, a second apart. After that the claim lapses, and the backup is repeated.
const RECORD_ATTEMPTS: u32 = 10;
/// How long retention may take. The next backup deletes what is left.
const RETENTION_TIMEOUT: Duration = Duration::from_secs(300);
/// While the state is unreachable, a warning is logged at the fifth poll, and then once in this many polls.
const POLLS_PER_WARNING: u64 = 600;

/// Runs a node's schedule.
pub(super) struct Runner {
    pub(super) kvs: Kvs,
    pub(super) backups: Backups,
    pub(super) schedule: BackupSchedule,
    /// This node's name.
    pub(super) node: String,
}

/// Why an attempt was stopped.
enum Interruption {
    Shutdown,
    Timeout,
    TakenOver,
}

/// Measures how long a claim has gone without a renewal.
#[derive(Default)]
struct ClaimTimer(Option<(Claim, Instant)>);

impl ClaimTimer {
    fn has_lapsed(&mut self, claim: &Claim) -> bool {
        self.0.take_if(|(seen, _)| seen != claim);
        let (_, since) = self.0.get_or_insert_with(|| (claim.clone(), Instant::now()));
        since.elapsed() >= CLAIM_TIMEOUT
    }
}

/// A file that is deleted on drop.
struct StagedFile(PathBuf);

impl Drop for StagedFile {
    fn drop(&mut self) {
        // If the file remains, this node deletes it at its next backup or restart.
        let _ = std::fs::remove_file(&self.0);
    }
}

impl Runner {
    /// Polls the state at the start of every second, until `stop` is set.
    pub(super) async fn run(self, mut stop: watch::Receiver<bool>) {
        if self.kvs.node().is_some_and(|it| matches!(it.store().engine_name(), "fs" | "leveldb")) {
            tracing::warn!(
                target: TARGET,
                "this backend has no snapshots, so scheduled backups are not point-in-time"
            );
        }
        // A crash leaves the archive behind, finished or not, and this node may not run another backup for a long time.
        if let Some(node) = self.kvs.node() {
            self.delete_staged(node.id());
        }
        let (mut timer, mut errors) = (ClaimTimer::default(), 0);
        loop {
            let next = async {
                sleep(Duration::from_millis(1_000 - self.backups.now_ms() % 1_000)).await;
                self.claim(&mut timer).await
            };
            let claimed = tokio::select! {
                biased;
                () = stopped(&mut stop) => return,
                claimed = next => claimed,
            };
            errors = if claimed.is_err() { errors + 1 } else { 0 };
            match claimed {
                Ok(Some(claim)) => Box::pin(self.back_up(&claim, &mut stop)).await,
                Err(error) if errors % POLLS_PER_WARNING == 5 => {
                    tracing::warn!(target: TARGET, %error, "scheduled backups are waiting for the cluster");
                }
                _ => {}
            }
        }
    }

    /// Claims a backup if one is due and no live node is running it.
    async fn claim(&self, timer: &mut ClaimTimer) -> Result<Option<Claim>, DbaError> {
        let id = Env::system().random.next_u64();
        let claim = |state: &mut BackupState| {
            let now_ms = self.backups.now_ms();
            if let Some(lapsed) = state.claim.take_if(|claim| timer.has_lapsed(claim)) {
                self.delete_staged(lapsed.id);
                let error = "the node stopped responding during the backup".to_owned();
                state.record_failure(FailedBackup {
                    node: lapsed.backup.node,
                    at_ms: now_ms,
                    error,
                });
            } else if state.claim.is_some() || now_ms < self.due_ms(state, now_ms) {
                return None;
            }
            let backup = RunningBackup { node: self.node.clone(), started_ms: now_ms };
            state.claim = Some(Claim { id, renewals: 0, backup });
            state.claim.clone()
        };
        self.backups.update(claim).await
    }

    /// Returns when this node may start the next attempt.
    fn due_ms(&self, state: &BackupState, now_ms: u64) -> u64 {
        let has_failed_here = state.failures > 0
            && state.last_failure.as_ref().is_some_and(|it| it.node == self.node);
        let delay_ms = if has_failed_here { YIELD_MS } else { 0 };
        self.backups.due_ms(state, self.schedule.every_ms, now_ms).saturating_add(delay_ms)
    }

    /// Runs a claimed backup, records its result, and applies retention.
    async fn back_up(&self, claim: &Claim, stop: &mut watch::Receiver<bool>) {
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
        let attempt = self.attempt(&name, claim, interrupted).await;
        let error = match (attempt, interruption) {
            (Ok((good, omission)), _) => {
                tracing::info!(
                    target: TARGET,
                    archive = good.location,
                    bytes = good.size,
                    rows = good.rows,
                    "backup stored"
                );
                let Some(omission) = omission else {
                    self.release(claim.id, |state| state.record_good(&good)).await;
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
        tracing::error!(target: TARGET, %error, "backup failed; it will be retried");
        counter!("kvs_backup_failures_total").increment(1);
        let failure = FailedBackup { node: self.node.clone(), at_ms: self.backups.now_ms(), error };
        let record = |state: &mut BackupState| {
            // A repeated call must not count the failure twice.
            if state.claim_of(claim.id).is_some() {
                state.record_failure(failure.clone());
            }
        };
        self.release(claim.id, record).await;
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

    /// Writes, verifies and stores one archive, unless `stop` completes first. Also returns the keys that it lacks, if any.
    async fn attempt(
        &self,
        name: &BackupName,
        claim: &Claim,
        stop: impl Future<Output = ()>,
    ) -> io::Result<(GoodBackup, Option<String>)> {
        let (mut stop, name) = (pin!(stop), name.to_string());
        // An embedded store has no node id, but it finds the claim again after a crash.
        let staged = StagedFile(match self.kvs.node() {
            Some(node) => self.staging_path(node.id()),
            None => self.staging_path(claim.id),
        });
        let (rows, size, omission) = until(stop.as_mut(), self.write(&staged)).await?;
        let location = match &self.schedule.to {
            Destination::Directory { location, .. } => {
                let location = location.join(&name);
                let reserve = self.kvs.reserve_guard().await.map_err(io::Error::other)?;
                let stored = location.store(&staged.0, &self.schedule.s3, reserve, stop).await;
                stored.map_err(|failure| io::Error::other(one_line(&failure)))?;
                location.to_string()
            }
            Destination::Command(line) => {
                until(stop, command::send(&staged.0, line, &name)).await?;
                name
            }
        };
        let (started_ms, finished_ms) = (claim.backup.started_ms, self.backups.now_ms());
        Ok((
            GoodBackup { location, node: self.node.clone(), started_ms, finished_ms, size, rows },
            omission,
        ))
    }

    /// Returns the file in which the node or claim `id` writes an archive. Several stores may share the directory.
    fn staging_path(&self, id: impl Display) -> PathBuf {
        self.schedule.staging_dir.join(format!(".scheduled-{id}.zip"))
    }

    /// Deletes the archive, finished or not, that the node or claim `id` left behind.
    fn delete_staged(&self, id: impl Display) {
        let staged = self.staging_path(id);
        drop([staged.with_extension("zip.partial"), staged].map(StagedFile));
    }

    /// Writes and verifies the archive, without ever blocking writes. Returns its numbers of rows and bytes, and the keys that it lacks.
    async fn write(&self, StagedFile(path): &StagedFile) -> io::Result<(u64, u64, Option<String>)> {
        let dir = self.schedule.staging_dir.clone();
        blocking(move || kvs::env::private::create_dir_all(&dir)).await.map_err(|error| {
            io::Error::other(format!(
                "cannot create {}: {error}",
                self.schedule.staging_dir.display()
            ))
        })?;
        let (rows, omission) = match self.kvs.save_online(path.clone(), |_| {}).await {
            Err(kvs::Error::Archive(ArchiveError::Incomplete { rows, keys, .. })) => {
                (rows, Some(keys))
            }
            saved => (saved.map_err(io::Error::other)?, None),
        };
        local::verify(path.clone()).await?;
        Ok((rows, std::fs::metadata(path)?.len(), omission))
    }

    /// Renews the claim `id`, and returns once it is lost. A cluster that doesn't answer doesn't stop the backup.
    async fn renew(&self, id: u64) {
        loop {
            sleep(RENEW_INTERVAL).await;
            let renew = |state: &mut BackupState| state.claim_of(id).map(|it| it.renewals += 1);
            if matches!(self.backups.update(renew).await, Ok(None)) {
                return;
            }
        }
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
        let obsolete = retention::obsolete(files.into_iter().map(|file| file.name), new, keep);
        dir.delete(obsolete, &self.schedule.s3).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_claim_lapses_only_without_renewals() {
        let backup = RunningBackup { node: "n1".to_owned(), started_ms: 0 };
        let (mut timer, mut claim) = (ClaimTimer::default(), Claim { id: 1, renewals: 0, backup });
        for _ in 0..3 {
            claim.renewals += 1;
            assert!(!timer.has_lapsed(&claim));
            sleep(CLAIM_TIMEOUT / 2).await;
            assert!(!timer.has_lapsed(&claim));
            sleep(CLAIM_TIMEOUT / 2).await;
        }
        assert!(timer.has_lapsed(&claim));
    }

    #[tokio::test(start_paused = true)]
    async fn an_embedded_store_deletes_the_archive_of_a_lapsed_claim() {
        let (dir, kvs) = (tempfile::tempdir().unwrap(), Kvs::memory());
        let schedule = BackupSchedule::to_command("cat").unwrap().staging_dir(dir.path());
        let backups = Backups::new(kvs.clone(), None);
        let runner = Runner { kvs, backups, schedule, node: String::new() };
        let mut timer = ClaimTimer::default();
        let crashed = runner.claim(&mut timer).await.unwrap().unwrap();
        let staged = runner.staging_path(crashed.id);
        std::fs::write(&staged, "").unwrap();
        assert!(runner.claim(&mut timer).await.unwrap().is_none() && staged.exists());
        sleep(CLAIM_TIMEOUT).await;
        assert!(runner.claim(&mut timer).await.unwrap().is_some() && !staged.exists());
    }
}
