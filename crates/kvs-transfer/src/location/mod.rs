//! Where an archive is stored: a file, a pipe, or an object in S3-compatible storage.
//!
//! Writing and verifying an archive need a seekable file. So an archive for a pipe or for S3 is completed in a local
//! file and then [sent](Location::send), and one that comes from there is first [fetched](Location::fetch).
//!
//! - [`local`]: files and pipes. `s3`: object storage. [`name`]: the names of scheduled backups.
//! - [`pins`]: archives that retention must keep. [`listing`]: a warning about the newest archive.
//! - `repository`: the storage of a continuous backup. `encryption`: keys and the age format. `payload`: the bytes to store.

mod encryption;
pub mod listing;
pub mod local;
pub mod name;
mod payload;
pub mod pins;
#[cfg(feature = "s3")]
mod repository;
#[cfg_attr(not(feature = "s3"), path = "s3_disabled.rs")]
mod s3;

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use kvs::ReserveGuard;
use kvs::archive::ArchiveError;
use kvs_frontend::error::{Failure, Result};
use kvs_macros::boxed;
use tempfile::{NamedTempFile, TempPath};

pub use encryption::KeyFile;
pub use payload::Payload;
#[cfg(feature = "s3")]
pub use repository::{RepositoryOptions, shipping_failure};
use s3::Bucket;
#[cfg(feature = "s3")]
pub use s3::{S3Credentials, S3Overrides};

/// The target of the log lines of this module and its submodules.
#[cfg(feature = "s3")]
pub const LOG_TARGET: &str = "kvs::common::location";

/// The location of an archive, or of a directory of archives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// A file, a directory or a FIFO.
    Path(PathBuf),
    /// Standard input or output, written `-`.
    Stdio,
    /// `s3://bucket/key`. The key of a directory is a prefix, and may be empty.
    S3 { bucket: String, key: String },
}

/// A file or object in a directory.
#[derive(Debug)]
pub struct Entry {
    pub name: String,
    pub size: u64,
    pub modified_ms: u64,
}

/// How to reach S3-compatible storage. Credentials come only from the environment.
#[derive(Clone, Debug, Default)]
#[cfg_attr(not(feature = "s3"), allow(dead_code, reason = "this build has no S3 client"))]
pub struct S3Options {
    /// The URL of the server. The default is `AWS_ENDPOINT_URL`, or Amazon S3.
    pub endpoint: Option<String>,
    /// Whether the metadata service of the instance or container may be asked for credentials.
    pub instance_credentials: bool,
}

/// A local file that stands in for the archive at some location. A temporary one is deleted on drop.
pub struct LocalArchive {
    location: Location,
    path: PathBuf,
    _temporary: Option<TempPath>,
}

impl LocalArchive {
    /// Returns the file at `location`, if an archive there can be read and written in place.
    pub fn in_place(location: &Location) -> Option<Self> {
        match location {
            Location::Path(path) if !local::is_fifo(path) => {
                Some(Self { location: location.clone(), path: path.clone(), _temporary: None })
            }
            _ => None,
        }
    }

    /// Creates an empty file in the system's temporary directory.
    pub fn temporary(location: &Location) -> Result<(std::fs::File, Self)> {
        let file = NamedTempFile::with_prefix("kvs-archive-")
            .map_err(|source| Failure::input("cannot create a temporary file (TMPDIR)", source))?;
        let (file, path) = file.into_parts();
        Ok((
            file,
            Self { location: location.clone(), path: path.to_path_buf(), _temporary: Some(path) },
        ))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// If the archive is encrypted, replaces it with a decrypted temporary file, which leaves the disk space that `reserve` guards.
    pub async fn decrypt(
        self,
        keys: Option<&KeyFile>,
        reserve: impl Future<Output = ReserveGuard>,
    ) -> Result<Self> {
        let encrypted = encryption::open_if_encrypted(&self.path).await;
        let Some(encrypted) = encrypted.map_err(self.location.failed("read"))? else {
            return Ok(self);
        };
        let (file, archive) = Self::temporary(&self.location)?;
        let output = reserve.await.guard(file);
        let decrypted = encryption::decrypt_to_file(keys.cloned(), encrypted, output).await;
        decrypted.map_err(self.location.failed("decrypt"))?;
        Ok(archive)
    }

    /// Converts an error, so that a refusal names the archive's location instead of a temporary file.
    pub fn explain(&self, mut error: kvs::Error) -> Failure {
        if let kvs::Error::Archive(
            ArchiveError::Refused { path, .. }
            | ArchiveError::Stopped { path }
            | ArchiveError::Incomplete { path, .. }
            | ArchiveError::NotFound { path, .. }
            | ArchiveError::NotEmpty { path }
            | ArchiveError::Interrupted { path, .. },
        ) = &mut error
        {
            *path = self.location.to_string().into();
        }
        error.into()
    }
}

impl Location {
    /// Parses a location. The error doesn't repeat the input, which might contain a password.
    pub fn parse(path: PathBuf) -> Result<Self, String> {
        let text = path.to_string_lossy();
        if matches!(&*text, "-" | "/dev/stdin" | "/dev/stdout") {
            return Ok(Self::Stdio);
        }
        let Some(rest) = text.strip_prefix("s3://") else {
            if text.contains("://") && !path.exists() {
                return Err("the only supported URL scheme is s3://".to_owned());
            }
            return Ok(Self::Path(path));
        };
        let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
        let is_plain = |c: char| c.is_ascii_alphanumeric() || ".-_".contains(c);
        if !bucket.starts_with(|c: char| c.is_ascii_alphanumeric()) || !bucket.chars().all(is_plain)
        {
            return Err(
                "s3:// must be followed by a bucket name; the server goes in --s3-endpoint, and \
                        credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
                    .to_owned(),
            );
        }
        if key.split_terminator('/').any(|segment| matches!(segment, "" | "." | ".."))
            || key.contains(char::is_control)
        {
            return Err(
                "an S3 key cannot contain control characters, or an empty, `.` or `..` segment"
                    .to_owned(),
            );
        }
        Ok(Self::S3 { bucket: bucket.to_owned(), key: key.to_owned() })
    }

    /// Makes the archive available as a local file. One from a pipe or from S3 is copied to a temporary file, which
    /// leaves the disk space that `reserve` guards.
    pub async fn fetch(
        &self,
        s3: &S3Options,
        reserve: impl Future<Output = ReserveGuard>,
    ) -> Result<LocalArchive> {
        if let Some(file) = LocalArchive::in_place(self) {
            return Ok(file);
        }
        self.check_object_name()?;
        let (file, archive) = LocalArchive::temporary(self)?;
        let guarded = reserve.await.guard(file.try_clone().map_err(self.failed("read"))?);
        let fetch = async {
            Ok::<_, Failure>(match self {
                Self::Path(path) => local::read_pipe(Some(path.clone()), file).await,
                Self::Stdio => local::read_pipe(None, file).await,
                Self::S3 { bucket, key } => {
                    Bucket::open(bucket, s3)?.download(key, file, false).await
                }
            })
        };
        let fetched = tokio::select! {
            biased;
            full = local::until_full(guarded) => Err(full),
            fetched = fetch => fetched?,
        };
        fetched.map_err(self.failed("read"))?;
        Ok(archive)
    }

    /// Returns the location of `name` in this directory.
    pub fn join(&self, name: &str) -> Self {
        match self {
            Self::Path(dir) => Self::Path(dir.join(name)),
            Self::Stdio => Self::Stdio,
            Self::S3 { bucket, key } => {
                let slash = if key.is_empty() || key.ends_with('/') { "" } else { "/" };
                Self::S3 { bucket: bucket.clone(), key: format!("{key}{slash}{name}") }
            }
        }
    }

    /// Checks the settings for this location, without sending a request.
    pub fn check_settings(&self, s3: &S3Options) -> Result {
        match self {
            Self::S3 { bucket, .. } => Bucket::open(bucket, s3).map(drop),
            _ => Ok(()),
        }
    }

    /// Fails if this is a bucket or a prefix instead of an object.
    pub fn check_object_name(&self) -> Result {
        match self {
            Self::S3 { key, .. } if key.is_empty() || key.ends_with('/') => {
                Err(Failure::Usage(format!(
                    "{self} is not an archive: add its name, e.g. {}; `kvs dump list {self}` shows the existing ones",
                    self.join("backup.zip")
                )))
            }
            _ => Ok(()),
        }
    }

    /// [Sends](Self::send) the local file `archive` as it is.
    pub async fn store(
        &self,
        archive: &Path,
        s3: &S3Options,
        reserve: ReserveGuard,
        stop: impl Future<Output = ()>,
    ) -> Result {
        let archive = Payload::open(archive, None).await.map_err(self.failed("write"))?;
        self.send(archive, s3, reserve, stop).await
    }

    /// Copies `archive` to this location, and gives up when `stop` completes. A file or an object appears only once it is
    /// complete, and the call fails unless it reads back intact. A file leaves the disk space that `reserve` guards.
    pub async fn send(
        &self,
        archive: Payload,
        s3: &S3Options,
        reserve: ReserveGuard,
        stop: impl Future<Output = ()>,
    ) -> Result {
        let stored = match self {
            Self::Path(path) => {
                until(stop, local::write(archive, Some(path.clone()), reserve)).await
            }
            Self::Stdio => until(stop, local::write(archive, None, reserve)).await,
            Self::S3 { bucket, key } => Bucket::open(bucket, s3)?.upload(archive, key, stop).await,
        };
        stored.map_err(self.failed("write"))
    }

    /// Lists the files or objects directly in this directory.
    #[boxed]
    pub async fn list(&self, s3: &S3Options) -> Result<Vec<Entry>> {
        let entries = match self {
            Self::Path(dir) => local::list(dir.clone()).await,
            Self::Stdio => Err(ErrorKind::NotADirectory.into()),
            Self::S3 { bucket, key } => Bucket::open(bucket, s3)?.list(key).await,
        };
        entries.map_err(self.failed("list"))
    }

    /// Deletes files or objects in this directory. Those that don't exist are skipped.
    #[cfg(feature = "s3")]
    #[boxed]
    pub async fn delete(&self, names: Vec<String>, s3: &S3Options) -> Result {
        let deleted = match self {
            Self::Path(dir) => {
                let dir = dir.clone();
                local::detached(move || local::delete_files(&dir, &names)).await
            }
            Self::Stdio => Err(ErrorKind::NotADirectory.into()),
            Self::S3 { bucket, key } => Bucket::open(bucket, s3)?.delete(key, names).await,
        };
        deleted.map_err(self.failed("delete from"))
    }

    /// Returns whether this object is known to be in a versioned bucket, where deleting it frees no space.
    #[cfg(feature = "s3")]
    #[boxed]
    pub async fn is_versioned(&self, s3: &S3Options) -> bool {
        let Self::S3 { bucket, key } = self else { return false };
        let Ok(bucket) = Bucket::open(bucket, s3) else { return false };
        bucket.is_versioned(key).await
    }

    fn failed(&self, action: &'static str) -> impl FnOnce(io::Error) -> Failure {
        move |source| Failure::input(format!("cannot {action} {self}"), source)
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Path(path) => path.display().fmt(f),
            Self::Stdio => f.write_str("-"),
            Self::S3 { bucket, key } => write!(f, "s3://{bucket}/{key}"),
        }
    }
}

/// Runs `work` until it finishes or `stop` completes.
pub async fn until<T>(
    stop: impl Future<Output = ()>,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    tokio::select! {
        biased;
        () = stop => Err(io::Error::new(ErrorKind::Interrupted, "the backup was stopped")),
        done = work => done,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_are_parsed_and_joined() {
        for (text, joined) in [
            ("dir", "dir/a.zip"),
            ("-", "-"),
            ("s3://b", "s3://b/a.zip"),
            ("s3://b/", "s3://b/a.zip"),
            ("s3://b/x/y z", "s3://b/x/y z/a.zip"),
            ("s3://b/x/", "s3://b/x/a.zip"),
        ] {
            assert_eq!(Location::parse(text.into()).unwrap().join("a.zip").to_string(), joined);
        }
        for text in ["s3://", "s3:///a", "s3://id:hunter2@b/a", "s3://b//a", "s3://b/..", "gs://b"]
        {
            let problem = Location::parse(text.into()).unwrap_err();
            assert!(!problem.contains("hunter2"), "{problem}");
        }
    }
}
