//! A continuous backup under a prefix in S3.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use kvs::archive::shipping::{LocalFile, Storage};
use kvs::env::{blocking, private};
use tempfile::NamedTempFile;

use super::{Reserve, check_name, delete_leftovers, temporary_file};
use crate::location::{Bucket, local};

const DOWNLOAD_PREFIX: &str = ".kvs-base-";

pub(super) struct Prefix {
    client: Bucket,
    bucket: String,
    prefix: String,
    reserve: Reserve,
    staging_dir: Option<PathBuf>,
}

impl Prefix {
    pub(super) fn new(
        client: Bucket,
        bucket: &str,
        prefix: &str,
        reserve: Reserve,
        staging_dir: Option<PathBuf>,
    ) -> Self {
        if let Some(dir) = &staging_dir {
            delete_downloads(dir);
        }
        let (bucket, prefix) = (bucket.to_owned(), prefix.trim_end_matches('/').to_owned());
        Self { client, bucket, prefix, reserve, staging_dir }
    }

    fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.prefix).trim_matches('/').to_owned()
    }
}

#[async_trait]
impl Storage for Prefix {
    fn describe(&self, name: &str) -> String {
        format!("s3://{}/{}", self.bucket, self.key(name))
    }

    async fn create(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.client.create(&self.key(name), bytes).await
    }

    async fn replace(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.client.replace(&self.key(name), bytes).await
    }

    async fn read(&self, name: &str, bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
        self.client.read(&self.key(name), bytes_max).await
    }

    async fn list(&self, dir: &str, after: &str) -> io::Result<Vec<String>> {
        self.client.names_after(&self.key(dir), after, None).await
    }

    async fn list_until(&self, dir: &str, after: &str, last: &str) -> io::Result<Vec<String>> {
        self.client.names_after(&self.key(dir), after, Some(last)).await
    }

    async fn exists(&self, name: &str) -> io::Result<bool> {
        self.client.exists(&self.key(name)).await
    }

    async fn delete(&self, dir: &str, files: Vec<String>) -> io::Result<()> {
        self.client.delete(&self.key(dir), files).await
    }

    async fn fetch(&self, name: &str) -> io::Result<LocalFile> {
        check_name(name)?;
        let dir = self.staging_dir.clone().unwrap_or_else(std::env::temp_dir);
        let archive = blocking(move || {
            // The error's kind is dropped, because "not found" would mean that the archive is missing.
            create_download(&dir).map_err(|error| {
                io::Error::other(format!("cannot create a file in {}: {error}", dir.display()))
            })
        });
        let (archive, key) = (archive.await?, self.key(name));
        let (file, guarded) = (archive.as_file().try_clone()?, archive.as_file().try_clone()?);
        tokio::select! {
            biased;
            full = local::until_full((self.reserve)().guard(guarded)) => return Err(full),
            downloaded = self.client.download(&key, file) => downloaded?,
        }
        Ok(Box::new(archive))
    }
}

/// Creates the file for a download. It is locked while it is in use.
fn create_download(dir: &Path) -> io::Result<NamedTempFile> {
    private::create_dir_all(dir)?;
    let file = temporary_file(dir, DOWNLOAD_PREFIX)?;
    // On a file system without locks, no download counts as abandoned.
    let _ = file.as_file().try_lock();
    Ok(file)
}

/// Deletes the downloads of processes that have crashed.
fn delete_downloads(dir: &Path) {
    let is_unlocked = |file: File| file.try_lock_shared().is_ok();
    delete_leftovers(dir, DOWNLOAD_PREFIX, |path| File::open(path).is_ok_and(is_unlocked));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_abandoned_downloads_are_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let in_use = create_download(dir.path()).unwrap();
        let abandoned = temporary_file(dir.path(), DOWNLOAD_PREFIX).unwrap();
        let other = temporary_file(dir.path(), "backup").unwrap();
        delete_downloads(dir.path());
        assert_eq!([in_use, abandoned, other].map(|it| it.path().exists()), [true, false, true]);
    }
}
