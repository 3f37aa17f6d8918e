//! A continuous backup under a prefix in S3.

use std::io;

use async_trait::async_trait;
use kvs::archive::shipping::{LocalFile, Storage};

use super::check_name;
use super::staging::Staging;
use crate::location::{Bucket, local};

pub(super) struct Prefix {
    client: Bucket,
    bucket: String,
    prefix: String,
    staging: Staging,
}

impl Prefix {
    pub(super) fn new(client: Bucket, bucket: &str, prefix: &str, staging: Staging) -> Self {
        let (bucket, prefix) = (bucket.to_owned(), prefix.trim_end_matches('/').to_owned());
        Self { client, bucket, prefix, staging }
    }

    fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.prefix).trim_matches('/').to_owned()
    }

    async fn download(&self, name: &str, is_throttled: bool) -> io::Result<LocalFile> {
        check_name(name)?;
        let (archive, guarded) = self.staging.create().await?;
        let (file, key) = (archive.as_file().try_clone()?, self.key(name));
        tokio::select! {
            biased;
            full = local::until_full(guarded) => return Err(full),
            downloaded = self.client.download(&key, file, is_throttled) => downloaded?,
        }
        Ok(Box::new(archive))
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
        self.download(name, false).await
    }

    async fn fetch_slowly(&self, name: &str) -> io::Result<LocalFile> {
        self.download(name, true).await
    }
}
