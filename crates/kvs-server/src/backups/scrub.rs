//! Keeps reading the cluster's archives back from the destination.
//!
//! The shipper scrubs the bases of a continuous backup instead, and an archive that a command has received can't be read.

use std::io;
use std::time::Duration;

use kvs::archive::shipping::{Repository, ShippingError, scrub_interval};
use kvs_frontend::message::one_line;
use kvs_frontend::status::backups::{BackupState, FailedBackup, GoodBackup};
use kvs_transfer::location::name::BackupName;
use kvs_transfer::location::{Location, RepositoryOptions};
use metrics::counter;
use tokio::time::sleep;

use super::continuous::node_options;
use super::runner::{Runner, TARGET};
use super::schedule::Destination;

/// The pause between two looks at the clock.
const POLL_INTERVAL: Duration = Duration::from_secs(4);

impl Runner {
    /// Scrubs the archives whenever a period begins, if this node has stored the last good one. Only that node is sure to reach
    /// it. The periods start at the Unix epoch, so a restart or a hand-over costs a scrub only if it
    /// coincides with such a start. Never returns.
    pub(super) async fn scrub(&self) {
        loop {
            let before_s = self.backups.now_ms() / 1_000;
            sleep(POLL_INTERVAL).await;
            let (Destination::Directory { location, keep, .. }, Some(good)) =
                (&self.schedule.to, self.backups.last_seen().last_good)
            else {
                continue;
            };
            // A power of two stays the same while the archives grow a little.
            let interval = scrub_interval(good.size.saturating_mul((*keep).into()));
            let period_s = 1_u64 << interval.as_secs().max(16).ilog2();
            if self.backups.now_ms() / 1_000 / period_s != before_s / period_s
                && good.node == self.node
                && location.join(good.archive()).to_string() == good.location
                && !self.backups.is_standby()
                && let Err(error) = Box::pin(self.scrub_archives(location, &good)).await
            {
                tracing::warn!(target: TARGET, %error, "cannot check the stored backups");
            }
        }
    }

    /// Reads the archive of `good` and the cluster's older ones in `dir`, newest first, and records any damage.
    pub(super) async fn scrub_archives(&self, dir: &Location, good: &GoodBackup) -> io::Result<()> {
        let options = RepositoryOptions {
            keys: self.schedule.keys.clone(),
            ..node_options(&self.kvs, &self.schedule.s3, self.schedule.staging_dir.clone())
        };
        let repository =
            dir.repository_with(options).map_err(|it| io::Error::other(one_line(&it)))?;
        let mut skipped = self.backups.damaged_archives();
        if let Some(shipper) = self.shipper() {
            skipped.extend(shipper.base_archives().await.map_err(io::Error::other)?);
        }
        let mut result = Ok(());
        // This archive is needed most, so its check doesn't depend on a listing.
        if !skipped.iter().any(|it| it == good.archive()) {
            result = self.scrub_archive(&repository, dir, good.archive(), good).await;
        }
        let mut archives = self.older_archives(dir, good).await?;
        archives.retain(|it| !skipped.contains(it));
        while let Some(archive) = archives.pop() {
            // One archive that can't be read, as without its key, doesn't spare the others.
            result = result.and(self.scrub_archive(&repository, dir, &archive, good).await);
        }
        result
    }

    /// Lists the cluster's archives before `good`, oldest first.
    async fn older_archives(&self, dir: &Location, good: &GoodBackup) -> io::Result<Vec<String>> {
        let files = dir.list(&self.schedule.s3).await;
        let files = files.map_err(|it| io::Error::other(one_line(&it)))?;
        let last = BackupName::parse(good.archive());
        let is_older = |file: &String| {
            let names = BackupName::parse(file).zip(last.as_ref());
            names.is_some_and(|(it, last)| it.cluster_id == last.cluster_id && it.time < last.time)
        };
        let mut archives = Vec::from_iter(files.into_iter().map(|it| it.name).filter(is_older));
        archives.sort();
        Ok(archives)
    }

    /// Reads one archive, and records any damage. It fails if the destination does.
    async fn scrub_archive(
        &self,
        repository: &Repository,
        dir: &Location,
        archive: &str,
        good: &GoodBackup,
    ) -> io::Result<()> {
        let error = match repository.read_back(archive).await {
            Ok(_) => return Ok(()),
            Err(ShippingError::Unusable { name, problem }) => format!("{name} {problem}"),
            Err(error) => return Err(io::Error::other(error)),
        };
        // Retention may have deleted any archive but the last good one.
        let is_kept = archive != good.archive()
            && self.older_archives(dir, good).await?.contains(&archive.to_owned());
        let failure = FailedBackup { node: self.node.clone(), at_ms: self.backups.now_ms(), error };
        let record = |state: &mut BackupState| {
            let is_last = state.last_good.as_ref().is_some_and(|it| it.archive() == archive);
            (is_kept || is_last) && state.record_damage(archive, &failure)
        };
        if self.backups.update(record).await.map_err(io::Error::other)? {
            tracing::error!(target: TARGET, error = failure.error, "a stored backup is lost");
            counter!("kvs_backup_failures_total").increment(1);
        }
        Ok(())
    }
}
