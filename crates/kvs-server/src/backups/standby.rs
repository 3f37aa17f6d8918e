//! The settings of a standby.

use std::path::PathBuf;
use std::time::Duration;

use kvs::archive::shipping::{Repository, StandbyConfig};
use kvs::{Kvs, ReserveGuard};
use kvs_frontend::ServeError;
use kvs_frontend::error::Failure;
use kvs_frontend::message::one_line;
use kvs_frontend::parse::secret::Secret;
use kvs_transfer::location::{
    KeyFile, Location, RepositoryOptions, S3Credentials, S3Options, S3Overrides,
};
use serde_json::{Value, json};

use super::continuous::node_options;
use super::schedule::{ScheduleError, check_staging_dir, parse_directory};

/// The [continuous backup](crate::BackupSchedule::continuous) that a [standby](crate::Builder::standby) follows.
///
/// ```
/// use std::time::Duration;
///
/// use kvs_server::{S3Options, ScheduleError, StandbyOptions};
///
/// let options = StandbyOptions::of("s3://backups/kvs")?
///     .delay(Duration::from_secs(3_600))
///     .cluster("1a2b3c4d5e6f")
///     .s3(S3Options { endpoint: Some("https://s3.example.com".into()), ..Default::default() })
///     .s3_region("eu-west-1")
///     .s3_credentials("reader", "secret", None)
///     .key_file("/etc/kvs/backup.key")
///     .staging_dir("data/archives");
/// assert_eq!(StandbyOptions::of("").err(), Some(ScheduleError::Destination));
/// # Ok::<(), ScheduleError>(())
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct StandbyOptions {
    location: Location,
    delay: Duration,
    cluster: Option<String>,
    s3: S3Options,
    s3_overrides: S3Overrides,
    pub(crate) keys: Option<KeyFile>,
    staging_dir: PathBuf,
}

impl StandbyOptions {
    /// Follows the backup in a directory or under `s3://BUCKET/PREFIX`. The backup need not exist yet.
    ///
    /// # Errors
    /// [`ScheduleError::Destination`].
    pub fn of(location: impl Into<PathBuf>) -> Result<Self, ScheduleError> {
        Ok(Self {
            location: parse_directory(location.into()).ok_or(ScheduleError::Destination)?,
            delay: Duration::ZERO,
            cluster: None,
            s3: S3Options::default(),
            s3_overrides: S3Overrides::default(),
            keys: None,
            staging_dir: "archives".into(),
        })
    }

    /// Stays this far behind the primary, so that a mistake can be stopped before it arrives. The default is no delay.
    pub fn delay(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    /// Selects the primary by its id. That is needed if the location has the backups of several clusters.
    pub fn cluster(self, id: impl Into<String>) -> Self {
        Self { cluster: Some(id.into()), ..self }
    }

    /// Sets how an `s3://` location is reached.
    pub fn s3(self, s3: S3Options) -> Self {
        Self { s3, ..self }
    }

    /// Sets the region of an `s3://` location. The default is `AWS_REGION`, which this cluster's own backups use too.
    pub fn s3_region(mut self, region: impl Into<String>) -> Self {
        self.s3_overrides.region = Some(region.into());
        self
    }

    /// Sets the credentials for an `s3://` location. None of those in the `AWS_*` variables is then used for it.
    pub fn s3_credentials(
        mut self,
        access_key_id: &str,
        secret_access_key: &str,
        session_token: Option<&str>,
    ) -> Self {
        self.s3_overrides.credentials = Some(S3Credentials {
            access_key_id: access_key_id.to_owned(),
            secret_access_key: Secret::from(secret_access_key),
            session_token: session_token.map(Secret::from),
        });
        self
    }

    /// Decrypts the backup with the keys in this file, which must include those of the [primary](crate::BackupSchedule::key_file).
    pub fn key_file(self, path: impl Into<PathBuf>) -> Self {
        Self { keys: Some(KeyFile::new(path.into())), ..self }
    }

    /// Sets the directory in which a base is downloaded and decrypted. The default is `archives` in the working directory.
    pub fn staging_dir(self, dir: impl Into<PathBuf>) -> Self {
        Self { staging_dir: dir.into(), ..self }
    }

    /// Describes the options for the log.
    pub(crate) fn summary(&self) -> Value {
        let delay_ms = u64::try_from(self.delay.as_millis()).ok();
        json!({
            "of": self.location.to_string(),
            "delay_ms": delay_ms,
            "cluster": self.cluster,
            "s3_region": self.s3_overrides.region,
            "has_own_credentials": self.s3_overrides.credentials.is_some(),
        })
    }

    /// Checks the key file, the staging directory, the S3 settings and the presence of credentials, without sending a request.
    pub(crate) fn check_location(&self) -> Result<(), ServeError> {
        if let Some(keys) = &self.keys {
            let invalid = |failure: Failure| ServeError::Standby(one_line(&failure));
            keys.check().map_err(invalid)?;
            check_staging_dir(&self.staging_dir, &self.location).map_err(invalid)?;
        }
        self.open(RepositoryOptions::new(&self.s3, ReserveGuard::default())).map(drop)
    }

    pub(super) fn into_config(self, kvs: &Kvs) -> Result<StandbyConfig, ServeError> {
        let repository = self.open(node_options(kvs, &self.s3, self.staging_dir.clone()))?;
        Ok(StandbyConfig { repository, cluster: self.cluster, delay: self.delay })
    }

    fn open(&self, options: RepositoryOptions) -> Result<Repository, ServeError> {
        let options = RepositoryOptions {
            s3_overrides: self.s3_overrides.clone(),
            keys: self.keys.clone(),
            ..options
        };
        self.location.repository_with(options).map_err(|it| ServeError::Standby(one_line(&it)))
    }
}
