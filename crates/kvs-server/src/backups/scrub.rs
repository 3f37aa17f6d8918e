//! Reads archives back from the destination: each new one before it counts as good, and the last good one regularly.
//!
//! The shipper scrubs a continuous backup instead, and an archive that a command has received can't be read.

use std::io;

use kvs::archive::shipping::{Pace, ShippingError, scrub_interval};
use kvs_frontend::message::one_line;
use kvs_frontend::status::backups::{FailedBackup, GoodBackup};
use kvs_transfer::location::{Location, RepositoryOptions};
use metrics::counter;
use tokio::time::sleep;

use super::continuous::node_options;
use super::runner::{Runner, TARGET};

impl Runner {
    /// Keeps checking the last good archive, and makes a backup due if it is lost. Never returns.
    pub(super) async fn scrub(&self) {
        loop {
            sleep(scrub_interval(self.backups.last_seen().last_good.map_or(0, |it| it.size))).await;
            if let Some((dir, good)) = self.own_archive()
                && let Err(error) = Box::pin(self.scrub_archive(&dir, &good)).await
            {
                tracing::warn!(target: TARGET, %error, "cannot check the last backup");
            }
        }
    }

    /// Returns the last good archive if this node has to check it. Only the node that stored it is sure to reach it.
    pub(super) fn own_archive(&self) -> Option<(Location, GoodBackup)> {
        let ((dir, _), good) = (self.schedule.directory()?, self.backups.last_seen().last_good?);
        let is_own =
            good.node == self.node && dir.join(good.archive()).to_string() == good.location;
        let is_known = self.backups.damaged_archive().as_deref() == Some(good.archive());
        (is_own && !is_known && self.chain.is_none() && !self.backups.is_standby())
            .then_some((dir, good))
    }

    /// Reads the archive of `good`, and records any damage.
    pub(super) async fn scrub_archive(&self, dir: &Location, good: &GoodBackup) -> io::Result<()> {
        let Some(error) = self.find_damage(dir, good.archive(), Pace::Scrub).await? else {
            return Ok(());
        };
        let failure = FailedBackup { node: self.node.clone(), at_ms: self.backups.now_ms(), error };
        let recorded = self.backups.update(|state| state.record_damage(good, &failure)).await;
        if recorded.map_err(io::Error::other)? {
            tracing::error!(target: TARGET, error = failure.error, "the last backup is lost; taking another");
            counter!("kvs_backup_failures_total").increment(1);
        }
        Ok(())
    }

    /// Reads the archive `name`, and says what is wrong with it. It fails if the destination does.
    async fn find_damage(
        &self,
        dir: &Location,
        name: &str,
        pace: Pace,
    ) -> io::Result<Option<String>> {
        let options = RepositoryOptions {
            keys: self.schedule.keys.clone(),
            ..node_options(&self.kvs, &self.schedule.s3, self.schedule.staging_dir.clone())
        };
        let repository =
            dir.repository_with(options).map_err(|it| io::Error::other(one_line(&it)))?;
        match repository.read_back(name, pace).await {
            Ok(_) => Ok(None),
            Err(ShippingError::Unusable { name, problem }) => Ok(Some(format!("{name} {problem}"))),
            Err(error) => Err(io::Error::other(format!("cannot read the archive back: {error}"))),
        }
    }
}
