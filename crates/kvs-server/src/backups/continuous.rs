//! Connects the schedule to the continuous backup: opens its repository, and notices when it needs a base.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use kvs::archive::shipping::{Repository, Shipper};
use kvs::{Kvs, ReserveGuard};
use kvs_frontend::ServeError;
use kvs_frontend::status::backups::{BackupState, BackupStatus, Backups};
use kvs_transfer::location::{RepositoryOptions, S3Options};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::schedule::BackupSchedule;

/// How long backups wait for the first segment of a chain. After that, they continue as ordinary archives.
const CHAIN_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause between two checks for a missing base.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Returns whether `kvs` is a node whose backend can't take snapshots.
pub(super) fn lacks_snapshots(kvs: &Kvs) -> bool {
    kvs.node().is_some_and(|node| matches!(node.store().engine_name(), "fs" | "leveldb"))
}

/// Returns the options of a repository whose files leave the disk space that the node needs. That reserve grows with the store.
pub(super) fn node_options(kvs: &Kvs, s3: &S3Options, staging_dir: PathBuf) -> RepositoryOptions {
    let kvs = kvs.clone();
    let reserve = move || kvs.node().map(|node| node.store().reserve_guard()).unwrap_or_default();
    RepositoryOptions {
        reserve: Arc::new(reserve),
        staging_dir: Some(staging_dir),
        ..RepositoryOptions::new(s3, ReserveGuard::default())
    }
}

/// Returns the repository that `kvs` ships its logs to, if the schedule is continuous.
pub(super) fn destination(
    kvs: &Kvs,
    schedule: &BackupSchedule,
) -> Result<Option<Repository>, ServeError> {
    let Some((location, s3)) = schedule.directory().filter(|_| schedule.is_continuous) else {
        return Ok(None);
    };
    let keeps_logs = kvs.node().is_some_and(|node| node.logs().retention_limit() > 0);
    for (is_valid, problem) in [
        (kvs.node().is_some(), "needs a cluster node, not an embedded store"),
        (!lacks_snapshots(kvs), "needs a backend with snapshots, not fs or leveldb"),
        (keeps_logs, "needs a log retention above 0"),
    ] {
        ServeError::ensure(is_valid, "continuous", problem)?;
    }
    let opened = location.repository_with(RepositoryOptions {
        keys: schedule.keys.clone(),
        ..node_options(kvs, &s3, schedule.staging_dir.clone())
    });
    opened.map(Some).map_err(|failure| ServeError::BackupDestination(Box::new(failure)))
}

/// What the runner knows about the chain of segments. Asking never waits for the storage.
pub(super) struct Chain {
    pub(super) shipper: Shipper,
    /// When the ring last had a chain or was a standby, or else when this node started.
    awaited_since: Mutex<Instant>,
    /// If the last check found no base, the status from before that check.
    without_base: Mutex<Option<BackupStatus>>,
}

impl Chain {
    pub(super) fn new(shipper: Shipper) -> Self {
        Self { shipper, awaited_since: Mutex::new(Instant::now()), without_base: Mutex::default() }
    }

    /// Keeps checking the chain. Never returns.
    pub(super) async fn watch(&self, backups: &Backups) {
        loop {
            if self.shipper.has_chain() || backups.is_standby() {
                *self.awaited_since.lock() = Instant::now();
            }
            let before = backups.last_seen();
            let is_needed = before.running.is_none() && self.shipper.needs_base().await;
            *self.without_base.lock() = is_needed.then_some(before);
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns whether a chain is probably about to begin, so that an archive should wait to become its base.
    pub(super) fn is_awaited(&self) -> bool {
        !self.shipper.has_chain() && self.awaited_since.lock().elapsed() < CHAIN_TIMEOUT
    }

    /// Returns whether the chain has no base, or the last attempt to add one has failed.
    pub(super) fn wants_base(&self, state: &BackupState) -> bool {
        // A backup that has finished since the check may have added the base.
        let has_none =
            self.without_base.lock().as_ref().is_some_and(|it| it.last_good == state.last_good);
        self.shipper.has_chain() && (has_none || state.failures > 0)
    }
}
