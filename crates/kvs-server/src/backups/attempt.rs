//! Writes, verifies, encrypts, stores and reads back one archive, and makes it a base of the continuous backup.
//!
//! Trouble with log shipping doesn't cost a scheduled backup: an archive that can't be a base is kept as an ordinary one. The retries
//! are unscheduled, and leave no archive behind when they fail.

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use kvs::archive::ArchiveError;
use kvs::archive::shipping::{SavedBase, Shipper, ShippingError};
use kvs::env::blocking;
use kvs_frontend::error::Failure;
use kvs_frontend::message::one_line;
use kvs_frontend::status::backups::{Claim, GoodBackup};
use kvs_transfer::location::name::{BackupName, ENCRYPTED_SUFFIX};
use kvs_transfer::location::{Payload, local, until};
use tokio::time::timeout;

use super::command;
use super::runner::Runner;
use super::schedule::Destination;

/// How long a failed attempt tries to delete its archive.
const DELETE_TIMEOUT: Duration = Duration::from_secs(2);

/// A backup that this node has claimed.
pub(super) struct Attempt {
    pub(super) claim: Claim,
    /// `false` if only the continuous backup needs it.
    pub(super) is_scheduled: bool,
}

/// An archive at the destination.
pub(super) struct Stored {
    pub(super) good: GoodBackup,
    /// The keys that it lacks, if any.
    pub(super) omission: Option<String>,
    /// Why it has not become a base, if it should have.
    pub(super) base_error: Option<String>,
}

/// An archive in the staging directory.
struct Saved {
    rows: u64,
    omission: Option<String>,
    /// `None` without a chain.
    base: Option<Result<SavedBase, ShippingError>>,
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
    /// Runs an attempt, unless `stop` completes first. An error has the kind `StorageFull` only if the destination is full.
    pub(super) async fn attempt(
        &self,
        name: &BackupName,
        Attempt { claim, is_scheduled }: &Attempt,
        stop: impl Future<Output = ()>,
    ) -> io::Result<Stored> {
        self.check_missing_key()?;
        let (mut stop, keys) = (pin!(stop), self.schedule.keys.as_ref());
        let name = BackupName { is_encrypted: keys.is_some(), ..name.clone() }.to_string();
        if let Some(keys) = keys.cloned() {
            // The key is needed last, but a save can take hours.
            let check =
                move || keys.check().map_err(|failure| io::Error::other(one_line(&failure)));
            until(stop.as_mut(), local::detached(check)).await?;
        }
        // An embedded store has no node id, but it finds the claim again after a crash.
        let staged = StagedFile(match self.kvs.node() {
            Some(node) => self.staging_path(node.id()),
            None => self.staging_path(claim.id),
        });
        let Saved { rows, omission, base } =
            until(stop.as_mut(), self.save(&staged.0, *is_scheduled)).await?;
        let archive = until(stop.as_mut(), Payload::open(&staged.0, keys)).await?;
        let size = archive.size;
        let location = self.store(archive, &name, stop.as_mut()).await?;
        drop(staged);
        let base_error = match self.shipper().zip(base) {
            Some((shipper, Ok(base))) => {
                until(stop, self.publish(shipper, base, name, *is_scheduled)).await?
            }
            Some((_, Err(error))) => Some(one_line(&error)),
            None => None,
        };
        let (started_ms, finished_ms) = (claim.backup.started_ms, self.backups.now_ms());
        let good =
            GoodBackup { location, node: self.node.clone(), started_ms, finished_ms, size, rows };
        Ok(Stored { good, omission, base_error })
    }

    /// Fails if this node has no key, but the last good backup at its destination is encrypted.
    fn check_missing_key(&self) -> io::Result<()> {
        let last = self.backups.last_seen().last_good.filter(|_| self.schedule.keys.is_none());
        let Some(last) = last.filter(|it| it.archive().ends_with(ENCRYPTED_SUFFIX)) else {
            return Ok(());
        };
        // The state doesn't say which command received an archive, so all commands count as one destination.
        let (location, remedy) = match &self.schedule.to {
            Destination::Directory { location, .. } => {
                (location.join(last.archive()).to_string(), "choose a new --backup-to")
            }
            Destination::Command(_) => {
                (last.archive().to_owned(), "first take one backup with a directory as --backup-to")
            }
        };
        if location != last.location {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "this node has no backup key, but the last backup, {location}, is encrypted; nothing was stored. Give every node --backup-key-file. To stop encrypting, {remedy}"
        )))
    }

    /// Returns the file in which the node or claim `id` writes an archive. Several stores may share the directory.
    pub(super) fn staging_path(&self, id: impl Display) -> PathBuf {
        self.schedule.staging_dir.join(format!(".scheduled-{id}.zip"))
    }

    /// Deletes the archive, finished or not, that the node or claim `id` left behind.
    pub(super) fn delete_staged(&self, id: impl Display) {
        let staged = self.staging_path(id);
        drop([staged.with_extension("zip.partial"), staged].map(StagedFile));
    }

    /// Writes the archive. A backend without snapshots blocks writes for that time.
    async fn save(&self, path: &Path, is_scheduled: bool) -> io::Result<Saved> {
        let dir = self.schedule.staging_dir.clone();
        blocking(move || kvs::env::private::create_dir_all(&dir)).await.map_err(|error| {
            io::Error::other(format!(
                "cannot create {}: {error}",
                self.schedule.staging_dir.display()
            ))
        })?;
        let mut base = None;
        if let Some(shipper) = self.shipper().filter(|it| it.has_chain() || !is_scheduled) {
            match shipper.save_base(path).await {
                Ok(base) => {
                    let (rows, omission) = (base.rows, base.unreadable.clone());
                    return Ok(Saved { rows, omission, base: Some(Ok(base)) });
                }
                // An ordinary archive would fail in the same way.
                Err(ShippingError::Store(error)) => return Err(io::Error::other(error)),
                Err(error) if is_scheduled => base = Some(Err(error)),
                Err(error) => return Err(io::Error::other(error)),
            }
        }
        let (rows, omission) = match self.kvs.save(path.to_owned(), |_| {}).await {
            Err(kvs::Error::Archive(ArchiveError::Incomplete { rows, keys, .. })) => {
                (rows, Some(keys))
            }
            saved => (saved.map_err(io::Error::other)?, None),
        };
        Ok(Saved { rows, omission, base })
    }

    /// Copies the archive to the destination, and returns its location.
    async fn store(
        &self,
        archive: Payload,
        name: &str,
        stop: impl Future<Output = ()>,
    ) -> io::Result<String> {
        match &self.schedule.to {
            Destination::Directory { location: dir, .. } => {
                let location = dir.join(name);
                let reserve = self.kvs.reserve_guard().await.map_err(io::Error::other)?;
                let stored = location.send(archive, &self.schedule.s3, reserve, stop).await;
                let is_stopped = matches!(&stored, Err(Failure::Input { source, .. }) if source.kind() == ErrorKind::Interrupted);
                if stored.is_err() && !is_stopped {
                    // An object that can't be read back would otherwise stay, and each retry would add another.
                    let deleted = dir.delete(vec![name.to_owned()], &self.schedule.s3);
                    let _ = timeout(DELETE_TIMEOUT, deleted).await;
                }
                stored.map_err(|failure| match &failure {
                    Failure::Input { source, .. } => {
                        io::Error::new(full_or_other(source), one_line(&failure))
                    }
                    _ => io::Error::other(one_line(&failure)),
                })?;
                Ok(location.to_string())
            }
            Destination::Command(line) => {
                until(stop, command::send(archive, line, name)).await?;
                Ok(name.to_owned())
            }
        }
    }

    /// Makes the stored archive `name` a base. Returns the reason if a scheduled one stays an ordinary archive.
    async fn publish(
        &self,
        shipper: &Shipper,
        base: SavedBase,
        name: String,
        is_scheduled: bool,
    ) -> io::Result<Option<String>> {
        let Err(error) = shipper.publish_base(base, &name).await else { return Ok(None) };
        if is_scheduled {
            return Ok(Some(one_line(&error)));
        }
        // If the storage has failed, the base may exist after all. Retention deletes any archive that is left here.
        if shipper.base_archives().await.is_ok_and(|bases| !bases.contains(&name))
            && let Some((directory, s3)) = self.schedule.directory()
        {
            let _ = directory.delete(vec![name], &s3).await;
        }
        let kind = match &error {
            ShippingError::Storage { cause, .. } => full_or_other(cause),
            _ => ErrorKind::Other,
        };
        Err(io::Error::new(kind, error))
    }
}

/// Returns the kind of an attempt's error, given the destination's.
fn full_or_other(cause: &io::Error) -> ErrorKind {
    if cause.kind() == ErrorKind::StorageFull { ErrorKind::StorageFull } else { ErrorKind::Other }
}
