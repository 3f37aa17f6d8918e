//! The storage of a continuous backup: a [`directory`], or a [`prefix`] in S3.
//!
//! - [`encrypted`]: wraps either. [`staging`]: the local copies of archives.

mod directory;
mod encrypted;
mod prefix;
mod staging;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvs::ReserveGuard;
use kvs::archive::shipping::{Repository, ShippingError, Storage};
use kvs::env::private;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::one_line;
use tempfile::NamedTempFile;

use super::{Bucket, KeyFile, Location, S3Options, S3Overrides};
use directory::Directory;
use encrypted::Encrypted;
use prefix::Prefix;
use staging::Staging;

/// The length of a temporary file's name after its prefix.
const RANDOM_CHARS: usize = 12;

/// Returns the current guard for a new file.
type Reserve = Arc<dyn Fn() -> ReserveGuard + Send + Sync>;

/// How to open the continuous backups at a location.
pub struct RepositoryOptions {
    pub s3: S3Options,
    pub s3_overrides: S3Overrides,
    /// Called for each new file, because a store's reserve grows with it.
    pub reserve: Arc<dyn Fn() -> ReserveGuard + Send + Sync>,
    /// Where fetched archives are kept. The default is the system's temporary directory.
    pub staging_dir: Option<PathBuf>,
    /// Encrypts new segments, and decrypts segments and archives.
    pub keys: Option<KeyFile>,
}

impl RepositoryOptions {
    /// Returns the default options, with a fixed reserve and no key.
    pub fn new(s3: &S3Options, reserve: ReserveGuard) -> Self {
        Self {
            s3: s3.clone(),
            s3_overrides: S3Overrides::default(),
            reserve: Arc::new(move || reserve),
            staging_dir: None,
            keys: None,
        }
    }
}

impl Location {
    /// Returns the continuous backups in this directory, without accessing it. A directory that doesn't exist is empty
    /// until the first segment creates it, but a missing bucket is an error.
    ///
    /// Archives from S3 are downloaded to `staging_dir`, or else to the system's temporary directory. All files leave
    /// the disk space that `reserve` guards. The repository has no key, so it can't read encrypted segments and archives.
    pub fn repository(
        &self,
        s3: &S3Options,
        reserve: ReserveGuard,
        staging_dir: Option<PathBuf>,
    ) -> Result<Repository> {
        self.repository_with(RepositoryOptions {
            staging_dir,
            ..RepositoryOptions::new(s3, reserve)
        })
    }

    /// Like [`repository`](Self::repository), with all options.
    pub fn repository_with(&self, options: RepositoryOptions) -> Result<Repository> {
        let RepositoryOptions { s3, s3_overrides, reserve, staging_dir, keys } = options;
        let staging = Staging::new(staging_dir, reserve.clone());
        let inner: Box<dyn Storage> = match self {
            Self::Path(root) => Box::new(Directory::new(root.clone(), reserve)),
            Self::S3 { bucket, key } => {
                let client = Bucket::open_for_segments(bucket, &s3, &s3_overrides)?;
                Box::new(Prefix::new(client, bucket, key, staging.clone()))
            }
            Self::Stdio => {
                let problem =
                    "a continuous backup needs a directory or s3://BUCKET/PREFIX, not a pipe";
                return Err(Failure::Usage(problem.to_owned()));
            }
        };
        Ok(Repository::new(Arc::new(Encrypted { inner, keys, staging })))
    }
}

/// Converts an error of a continuous backup. Only a location without a backup counts as "not found".
pub fn shipping_failure(error: ShippingError) -> Failure {
    match error {
        ShippingError::Storage { name, cause } => {
            Failure::input(format!("cannot use {name}"), cause)
        }
        ShippingError::Store(error) => error.into(),
        ShippingError::NoBackup { .. } => Failure::NotFound(error.to_string()),
        // The proposal may still be committed.
        ShippingError::Layout(_) => Failure::Incomplete { what: one_line(&error), source: None },
        _ => Failure::Refused(error.to_string()),
    }
}

/// Refuses a name outside the storage. The name of a base's archive is read from a file.
fn check_name(name: &str) -> io::Result<()> {
    if name.split('/').any(|part| matches!(part, "" | "." | "..")) {
        return Err(io::Error::new(ErrorKind::InvalidInput, "the name is outside the backup"));
    }
    Ok(())
}

/// Creates a private file with a unique name, which is deleted on drop.
fn temporary_file(dir: &Path, prefix: &str) -> io::Result<NamedTempFile<File>> {
    let create = |path: &Path| private::options(path).write(true).create_new(true).open(path);
    tempfile::Builder::new().prefix(prefix).rand_bytes(RANDOM_CHARS).make_in(dir, create)
}

/// Deletes the [temporary files](temporary_file) that a crash has left behind. One that can't be deleted only costs space.
fn delete_leftovers(dir: &Path, prefix: &str, is_abandoned: impl Fn(&Path) -> bool) {
    // A pin can have the same prefix, because its name starts with a dot and the cluster's name.
    let is_temporary =
        |name: &str| name.strip_prefix(prefix).is_some_and(|rest| rest.len() == RANDOM_CHARS);
    for file in fs::read_dir(dir).into_iter().flatten().map_while(io::Result::ok) {
        if is_temporary(&file.file_name().to_string_lossy()) && is_abandoned(&file.path()) {
            let _ = fs::remove_file(file.path());
        }
    }
}
