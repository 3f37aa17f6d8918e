//! Keeps the backups that follow a loss of data from hiding or displacing the archive that still has it.
//!
//! After a flush, the cluster pins that archive. After a total loss, the new cluster takes no backup while it is empty.

use std::io::{self, ErrorKind};

use kvs_frontend::error::Failure;
use kvs_frontend::message::one_line;
use kvs_frontend::status::backups::{BackupNotice, GoodBackup};
use kvs_transfer::location::name::{BackupName, timestamp};
use kvs_transfer::location::pins::Pin;
use kvs_transfer::location::{Entry, Location};

use super::runner::{Runner, TARGET};

/// How long an automatic pin lasts.
const PIN_MS: u64 = 30 * 86_400_000;
/// A smaller store can lose half of its rows in ordinary use.
const ROWS_MIN: u64 = 100;

/// Returns whether `new` has lost most of the data of `previous`.
pub(super) fn has_lost_data(previous: &GoodBackup, new: &GoodBackup) -> bool {
    previous.rows >= ROWS_MIN && new.rows < previous.rows.div_ceil(2)
}

/// Returns whether the automatic pin that `notice` reports is gone. Another node's local directory may have both it and its archive.
pub(super) fn is_unpinned(notice: &BackupNotice, files: &[String], now_ms: u64) -> bool {
    let is_its_pin =
        |file: &String| Pin::parse(file).is_some_and(|it| it.archive == notice.archive);
    now_ms.saturating_sub(notice.at_ms) >= PIN_MS
        || (files.contains(&notice.archive) && !files.iter().any(is_its_pin))
}

impl Runner {
    /// Pins `previous`, whose data `new` has lost. A local directory may lack it, and then its last earlier archive is pinned.
    pub(super) async fn pin_previous(
        &self,
        previous: &GoodBackup,
        new: &GoodBackup,
    ) -> io::Result<Option<BackupNotice>> {
        let (Some((dir, s3)), Some(last)) =
            (self.schedule.directory(), BackupName::parse(previous.archive()))
        else {
            return Ok(None);
        };
        let loss = format!(
            "{} has {} rows, but the backup before it had {}",
            new.archive(),
            new.rows,
            previous.rows
        );
        let failed = |failure: Failure| {
            let problem = format!("{loss}, and can't be pinned: {}", one_line(&failure));
            io::Error::new(kind_of(&failure), problem)
        };
        let files = match dir.list(&s3).await {
            // Retention can't list the archives either, so it deletes none.
            Err(failure) if kind_of(&failure) == ErrorKind::PermissionDenied => {
                let error = one_line(&failure);
                tracing::warn!(target: TARGET, %error, "{loss}, and can't be pinned; make sure that {} is kept", previous.location);
                return Ok(None);
            }
            files => files.map_err(failed)?,
        };
        let is_earlier = |it: &BackupName| it.cluster_id == last.cluster_id && it.time <= last.time;
        let Some(archive) = newest(files, is_earlier) else {
            tracing::warn!(target: TARGET, "{loss}; {dir} has no earlier archive to pin");
            return Ok(None);
        };
        let at_ms = self.backups.now_ms();
        let pin = Pin { archive, until_ms: Some(at_ms + PIN_MS), is_automatic: true };
        dir.add_pin(&pin, &s3).await.map_err(failed)?;
        let message = format!(
            "{loss}, so {} is pinned until {}; if the data was deleted on purpose, run `kvs dump unpin {}`",
            pin.archive,
            timestamp(at_ms + PIN_MS),
            dir.join(&pin.archive)
        );
        tracing::warn!(target: TARGET, "{message}");
        Ok(Some(BackupNotice { at_ms, archive: pin.archive, message }))
    }

    /// Returns a reason to skip the first backup, `own`, if it would put an empty archive after those of another cluster. A continuous
    /// backup needs its base anyway.
    pub(super) async fn reason_to_skip(
        &self,
        own: &BackupName,
    ) -> io::Result<Option<BackupNotice>> {
        let status = self.backups.last_seen();
        let Some((dir, _)) = self.schedule.directory() else { return Ok(None) };
        if self.chain.is_some() || status.last_good.is_some() {
            return Ok(None);
        }
        let has_data = self.kvs.has_data().await;
        if matches!(has_data, Ok(true)) {
            return Ok(None);
        }
        let files = self.visible_files(&dir).await?;
        let Some(archive) = newest(files, |it| it.cluster_id != own.cluster_id) else {
            return Ok(None);
        };
        has_data.map_err(io::Error::other)?;
        let message = format!(
            "backups are skipped while this cluster is empty, because {dir} has the archives of another cluster; its newest is {archive}"
        );
        if status.skipped.is_none() {
            tracing::warn!(target: TARGET, "{message}");
        }
        Ok(Some(BackupNotice { at_ms: self.backups.now_ms(), archive, message }))
    }

    /// Lists the destination. The first backup creates a directory, and needs no right to list a bucket.
    async fn visible_files(&self, dir: &Location) -> io::Result<Vec<Entry>> {
        dir.list(&self.schedule.s3).await.or_else(|failure| match kind_of(&failure) {
            ErrorKind::NotFound | ErrorKind::PermissionDenied => Ok(Vec::new()),
            _ => Err(io::Error::other(one_line(&failure))),
        })
    }
}

/// Returns the file name of the newest archive that `is_wanted`.
fn newest(files: Vec<Entry>, is_wanted: impl Fn(&BackupName) -> bool) -> Option<String> {
    let archives = files.into_iter().filter_map(|file| {
        Some((BackupName::parse(&file.name).filter(&is_wanted)?.time, file.name))
    });
    archives.max().map(|(_, file)| file)
}

fn kind_of(failure: &Failure) -> ErrorKind {
    match failure {
        Failure::Input { source, .. } => source.kind(),
        _ => ErrorKind::Other,
    }
}
