//! Applies the [retention policy](super::retention): after a good backup, and when the destination is full.

use std::time::Duration;

use kvs::ReserveGuard;
use kvs::archive::shipping::{Retention, Shipper};
use kvs_frontend::error::Result;
use kvs_frontend::message::one_line;
use kvs_frontend::status::backups::{BackupNotice, BackupState, FailedBackup};
use kvs_transfer::location::name::BackupName;
use kvs_transfer::location::{Location, shipping_failure};
use metrics::counter;
use tokio::time::{Instant, sleep, timeout};

use super::data_loss::is_unpinned;
use super::retention::Policy;
use super::runner::{Runner, TARGET};
use super::schedule::Destination;

/// How long retention may take. The next backup deletes what is left.
const RETENTION_TIMEOUT: Duration = Duration::from_secs(300);
/// How long segments must fail before each attempt to free up space. The shipper notices the effect of the last one sooner.
const FULL_TIME: Duration = Duration::from_secs(15);
/// The pause between two looks at the shipper.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What a run of retention changes in the status.
#[derive(Default)]
struct Notices {
    /// The notice of an automatic pin that is gone.
    unpinned: Option<BackupNotice>,
    evicted: Option<BackupNotice>,
}

impl Runner {
    /// Frees up space whenever segments don't fit at the destination. Never returns.
    pub(super) async fn watch_space(&self) {
        let mut since = Instant::now();
        loop {
            sleep(CHECK_INTERVAL).await;
            if !self.shipper().is_some_and(Shipper::is_destination_full)
                || self.backups.is_standby()
            {
                since = Instant::now();
                continue;
            }
            let (status, now_ms) = (self.backups.last_seen(), self.backups.now_ms());
            // Another node, or a failed backup, may have just freed up space.
            let has_evicted = status
                .evicted
                .is_some_and(|it| Duration::from_millis(now_ms.abs_diff(it.at_ms)) < FULL_TIME);
            if since.elapsed() >= FULL_TIME
                && !has_evicted
                && self.job.is_active()
                && let Some(own) = self.name(status.running.map_or(now_ms, |it| it.started_ms))
            {
                self.apply_retention(&own, true).await;
                since = Instant::now();
            }
        }
    }

    /// Deletes obsolete files, and records the result. `own` is the name of the current attempt. A failure leaves a good backup good.
    pub(super) async fn apply_retention(&self, own: &BackupName, is_full: bool) {
        let Destination::Directory { location, keep, .. } = &self.schedule.to else { return };
        let mut notices = Notices::default();
        let deleted = Box::pin(self.delete_obsolete(location, *keep, own, is_full, &mut notices));
        let error = match timeout(RETENTION_TIMEOUT, deleted).await {
            Ok(deleted) => deleted.err().map(|failure| one_line(&failure)),
            Err(_elapsed) => Some(format!("{location} did not respond in time")),
        };
        if let Some(error) = &error {
            tracing::error!(target: TARGET, %error, "cannot delete old backups; the next backup will try again");
            counter!("kvs_backup_retention_failures_total").increment(1);
        }
        let at_ms = self.backups.now_ms();
        let failure = error.map(|error| FailedBackup { node: self.node.clone(), at_ms, error });
        let record = |state: &mut BackupState| {
            state.retention_failure.clone_from(&failure);
            state.pinned.take_if(|it| Some(&*it) == notices.unpinned.as_ref());
            if notices.evicted.is_some() {
                state.evicted.clone_from(&notices.evicted);
            }
        };
        if let Err(error) = self.backups.update(record).await {
            tracing::warn!(target: TARGET, %error, "cannot record the result of retention");
        }
    }

    async fn delete_obsolete(
        &self,
        dir: &Location,
        keep: u32,
        own: &BackupName,
        is_full: bool,
        notices: &mut Notices,
    ) -> Result {
        // The status is read first and the files last, because an archive and its pin are stored before they are recorded.
        let (s3, status) = (&self.schedule.s3, self.backups.last_seen());
        // Segments go with their bases even if the backup is no longer continuous.
        let ring = self.kvs.node().and_then(|node| node.layout());
        let ring = ring.filter(|it| it.shipping().chain > 0 || !it.shipping().source.is_empty());
        let continuous = match ring {
            Some(ring) => Some((dir.repository(s3, ReserveGuard::default(), None)?, ring)),
            None => None,
        };
        let now_ms = self.backups.now_ms();
        let shipping = match &continuous {
            Some((repository, ring)) => {
                repository.retention(ring, now_ms).await.map_err(shipping_failure)?
            }
            None => Retention::default(),
        };
        let mut files = Vec::from_iter(dir.list(s3).await?.into_iter().map(|file| file.name));
        if is_full {
            // No good backup has just been read back, so the newest archive may be a damaged one. It must not displace an intact one.
            let mut damaged = self.shipper().map(Shipper::damaged_archives).unwrap_or_default();
            damaged.extend(self.backups.damaged_archives());
            files.retain(|file| !damaged.contains(file));
        }

        let policy = Policy {
            own,
            last_good_ms: status.last_good.map(|good| good.started_ms),
            now_ms,
            keep: keep as usize,
            every_ms: self.schedule.every_ms,
            is_full,
        };
        let mut plan = policy.plan(&files, &shipping);
        if let Some(archive) = &plan.evicted
            && dir.join(archive).is_versioned(s3).await
        {
            // The bucket would keep the deleted archive as an old version, so no space would be freed.
            plan = Policy { is_full: false, ..policy }.plan(&files, &shipping);
        }
        notices.unpinned = status.pinned.filter(|it| is_unpinned(it, &files, now_ms));
        if let Some(archive) = plan.evicted {
            let message = format!(
                "{dir} is full, so {archive} is deleted early; add disk space, or keep fewer backups"
            );
            tracing::warn!(target: TARGET, "{message}");
            notices.evicted = Some(BackupNotice { at_ms: now_ms, archive, message });
        } else if is_full && plan.archives.is_empty() && plan.unpublished.is_empty() {
            tracing::error!(target: TARGET, "{dir} is full, and no more space can be freed by deleting backups; add disk space");
        }
        match &continuous {
            Some((repository, ring)) => {
                let pruned = repository.prune(ring, now_ms, plan.archives, &plan.unpublished).await;
                pruned.map_err(shipping_failure)?;
            }
            None => dir.delete(plan.archives, s3).await?,
        }
        dir.delete(plan.pins, s3).await
    }
}
