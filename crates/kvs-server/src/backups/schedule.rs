//! The settings of scheduled backups.

use std::path::{Path, PathBuf};
use std::time::Duration;

use kvs_frontend::ServeError;
use kvs_frontend::error::Failure;
use kvs_frontend::status::backups;
use kvs_transfer::location::{KeyFile, Location, S3Options};

/// Where and how often a server backs up its store.
///
/// ```
/// use std::time::Duration;
///
/// use kvs_server::{BackupSchedule, ScheduleError};
///
/// let hourly = BackupSchedule::to("backups")?.every(Duration::from_secs(3_600))?.keep(48)?;
/// assert_eq!(hourly.keep(0).err(), Some(ScheduleError::KeepsNothing));
/// # Ok::<(), ScheduleError>(())
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct BackupSchedule {
    pub(super) to: Destination,
    pub(super) every_ms: u64,
    pub(crate) is_continuous: bool,
    pub(super) timeout: Duration,
    pub(super) s3: S3Options,
    pub(crate) keys: Option<KeyFile>,
    pub(super) staging_dir: PathBuf,
    /// What an error message calls the timeout.
    pub(super) timeout_name: &'static str,
}

/// Where scheduled backups go.
#[derive(Clone, Debug)]
pub(super) enum Destination {
    /// A directory or an S3 prefix, and the number of archives to keep there.
    Directory { location: Location, keep: u32 },
    /// A shell command that reads the archive on stdin.
    Command(String),
}

/// Why a setting of a [`BackupSchedule`] or of [`StandbyOptions`](crate::StandbyOptions) was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The destination is empty, a file, or an invalid URL.
    #[error("the destination must be a directory or s3://BUCKET/PREFIX")]
    Destination,
    /// The command is blank.
    #[error("the command is empty")]
    EmptyCommand,
    /// The interval is zero, or has a fraction of a second. Archive names have a resolution of one second.
    #[error("the interval must be a whole number of seconds")]
    Interval,
    /// The number of backups to keep is zero.
    #[error("keep at least 1 backup")]
    KeepsNothing,
    /// The number of backups to keep was set for a command.
    #[error("old backups cannot be deleted, because only the command knows where they are")]
    KeepWithCommand,
    /// A continuous backup was requested for a command.
    #[error("a continuous backup needs a directory or S3, not a command")]
    ContinuousWithCommand,
}

/// Parses an S3 prefix, or a directory that need not exist yet.
pub(super) fn parse_directory(path: PathBuf) -> Option<Location> {
    Location::parse(path).ok().filter(|it| match it {
        Location::Path(path) => !path.as_os_str().is_empty() && (path.is_dir() || !path.exists()),
        Location::S3 { .. } => true,
        Location::Stdio => false,
    })
}

impl BackupSchedule {
    /// Creates a daily schedule that keeps seven archives in a directory, which need not exist yet, or under
    /// `s3://BUCKET/PREFIX`. S3 installs `ring` as the process-wide provider of `rustls`, unless one is set.
    ///
    /// # Errors
    /// [`ScheduleError::Destination`].
    pub fn to(destination: impl Into<PathBuf>) -> Result<Self, ScheduleError> {
        let location = parse_directory(destination.into()).ok_or(ScheduleError::Destination)?;
        Ok(Self::daily(Destination::Directory { location, keep: 7 }))
    }

    /// Creates a daily schedule that passes each archive to a shell command, on stdin. `KVS_BACKUP_NAME` has its name.
    ///
    /// # Errors
    /// [`ScheduleError::EmptyCommand`].
    pub fn to_command(command: &str) -> Result<Self, ScheduleError> {
        if command.trim().is_empty() {
            return Err(ScheduleError::EmptyCommand);
        }
        Ok(Self::daily(Destination::Command(command.to_owned())))
    }

    fn daily(to: Destination) -> Self {
        Self {
            to,
            every_ms: 24 * 3_600_000,
            is_continuous: false,
            timeout: Duration::from_secs(12 * 3_600),
            s3: S3Options::default(),
            keys: None,
            staging_dir: "archives".into(),
            timeout_name: "its timeout",
        }
    }

    /// Sets the interval between backups.
    ///
    /// # Errors
    /// [`ScheduleError::Interval`].
    pub fn every(self, interval: Duration) -> Result<Self, ScheduleError> {
        if interval.is_zero() || interval.subsec_nanos() != 0 {
            return Err(ScheduleError::Interval);
        }
        Ok(Self { every_ms: interval.as_secs().saturating_mul(1_000), ..self })
    }

    /// Sets the number of this store's backups to keep. Older ones are deleted after each good backup.
    ///
    /// # Errors
    /// [`ScheduleError::KeepsNothing`] and [`ScheduleError::KeepWithCommand`].
    pub fn keep(mut self, count: u32) -> Result<Self, ScheduleError> {
        match &mut self.to {
            Destination::Command(_) => return Err(ScheduleError::KeepWithCommand),
            Destination::Directory { .. } if count == 0 => return Err(ScheduleError::KeepsNothing),
            Destination::Directory { keep, .. } => *keep = count,
        }
        Ok(self)
    }

    /// Also ships the logs every few seconds, so that the store can be restored to any time, and a [standby](crate::StandbyOptions)
    /// can follow it. The scheduled archives are the bases to which the logs are applied.
    ///
    /// The store must be a cluster node with a backend that has snapshots, and all nodes must reach the same destination.
    ///
    /// ```
    /// use kvs_server::{BackupSchedule, ScheduleError};
    ///
    /// let schedule = BackupSchedule::to("s3://backups/kvs")?.continuous()?;
    /// let piped = BackupSchedule::to_command("cat > last.zip")?.continuous();
    /// assert_eq!(piped.err(), Some(ScheduleError::ContinuousWithCommand));
    /// # Ok::<(), ScheduleError>(())
    /// ```
    ///
    /// # Errors
    /// [`ScheduleError::ContinuousWithCommand`].
    pub fn continuous(self) -> Result<Self, ScheduleError> {
        match self.to {
            Destination::Command(_) => Err(ScheduleError::ContinuousWithCommand),
            Destination::Directory { .. } => Ok(Self { is_continuous: true, ..self }),
        }
    }

    /// Sets the time after which a backup is stopped and counts as failed. The default is 12 hours.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets how an `s3://` destination is reached.
    pub fn s3(self, s3: S3Options) -> Self {
        Self { s3, ..self }
    }

    /// Encrypts archives and segments in the [age](https://age-encryption.org) format. Archives are then named `….zip.age`.
    ///
    /// `path` is an identity file from `kvs dump keygen` or `age-keygen`. Its first key encrypts, and all its keys decrypt. It is
    /// checked when the server starts, and read again for each use, so a rotation needs no restart. Without the feature
    /// `encryption`, the server refuses it.
    ///
    /// ```
    /// let schedule = kvs_server::BackupSchedule::to("s3://backups/kvs")?.key_file("/etc/kvs/backup.key");
    /// # Ok::<(), kvs_server::ScheduleError>(())
    /// ```
    pub fn key_file(self, path: impl Into<PathBuf>) -> Self {
        Self { keys: Some(KeyFile::new(path.into())), ..self }
    }

    /// Sets the directory in which an archive is written and verified before it is stored. The default is `archives` in
    /// the working directory.
    pub fn staging_dir(self, dir: impl Into<PathBuf>) -> Self {
        Self { staging_dir: dir.into(), ..self }
    }

    /// Names `flag` in the error of a backup that has timed out.
    pub(crate) fn timeout_flag(self, flag: &'static str) -> Self {
        Self { timeout_name: flag, ..self }
    }

    /// Describes the schedule. A command is left out, because it might contain a secret.
    pub(crate) fn summary(&self) -> backups::BackupSchedule {
        let (to, keep) = match &self.to {
            Destination::Directory { location, keep } => (location.to_string(), Some(*keep)),
            Destination::Command(_) => ("pipe".to_owned(), None),
        };
        backups::BackupSchedule { to, every_ms: self.every_ms, keep }
    }

    /// Returns where the archives are, unless a command receives them.
    pub(crate) fn directory(&self) -> Option<(Location, S3Options)> {
        let Destination::Directory { location, .. } = &self.to else { return None };
        Some((location.clone(), self.s3.clone()))
    }

    /// Checks the key file, the S3 settings and the presence of credentials. An unreachable server doesn't stop a node from starting.
    pub(crate) fn check_destination(&self) -> Result<(), ServeError> {
        let invalid = |failure| ServeError::BackupDestination(Box::new(failure));
        if let Some(keys) = &self.keys {
            keys.check().map_err(invalid)?;
        }
        let Destination::Directory { location, .. } = &self.to else { return Ok(()) };
        if self.keys.is_some() {
            check_staging_dir(&self.staging_dir, location).map_err(invalid)?;
        }
        location.check_settings(&self.s3).map_err(invalid)
    }
}

/// Fails if `staging_dir` would put plaintext into the encrypted backup at `location`.
pub(super) fn check_staging_dir(staging_dir: &Path, location: &Location) -> Result<(), Failure> {
    match location {
        Location::Path(dir) if resolve(staging_dir).starts_with(resolve(dir)) => {
            Err(Failure::Refused(format!(
                "archives are staged unencrypted in {}, so that directory must be outside the backup at {location}; change --archive-dir",
                staging_dir.display()
            )))
        }
        _ => Ok(()),
    }
}

/// Makes a path absolute, and follows the symbolic links in the part of it that exists.
fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let below = |dir: &Path| Some(dir.canonicalize().ok()?.join(path.strip_prefix(dir).ok()?));
    let resolved = path.ancestors().find_map(below);
    resolved.unwrap_or(path)
}
