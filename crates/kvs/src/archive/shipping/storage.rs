//! The place where a continuous backup is stored.

use std::io;
use std::path::Path;

use async_trait::async_trait;

/// A local file, which may be deleted on drop.
pub type LocalFile = Box<dyn AsRef<Path> + Send + Sync>;

/// A directory, or a prefix in object storage. Names are relative to it, with `/` between directories.
///
/// An object appears only once it is complete and durable. After an error or a cancellation, it may still appear. An error of the
/// kind `InvalidData` means that the object is damaged; after any other, a retry may succeed.
#[async_trait]
pub trait Storage: Send + Sync + 'static {
    /// Returns the path or URL of `name`, for messages. The empty name is the storage itself.
    fn describe(&self, name: &str) -> String;

    /// Creates an object, with any missing directories. Returns `false`, and changes nothing, if the name exists.
    async fn create(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool>;

    /// Creates or atomically overwrites a small object. Returns whether the storage keeps the earlier versions, as a bucket with
    /// versioning or Object Lock does.
    async fn replace(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool>;

    /// Reads an object, or returns `None` if it doesn't exist. Fails if it has more than `bytes_max` bytes.
    async fn read(&self, name: &str, bytes_max: u64) -> io::Result<Option<Vec<u8>>>;

    /// Returns the file names directly in `dir` that sort after `after`, in any order. A missing directory is empty.
    async fn list(&self, dir: &str, after: &str) -> io::Result<Vec<String>>;

    /// Like [`list`](Self::list), but only up to the name `last`.
    async fn list_until(&self, dir: &str, after: &str, last: &str) -> io::Result<Vec<String>> {
        Ok(self.list(dir, after).await?.into_iter().filter(|file| file.as_str() <= last).collect())
    }

    /// Returns whether an object exists.
    async fn exists(&self, name: &str) -> io::Result<bool> {
        Ok(self.read(name, u64::MAX).await?.is_some())
    }

    /// Deletes files in `dir`. Those that don't exist are skipped.
    async fn delete(&self, dir: &str, files: Vec<String>) -> io::Result<()>;

    /// Makes an archive available as a local file.
    async fn fetch(&self, name: &str) -> io::Result<LocalFile>;

    /// Like [`fetch`](Self::fetch), but a download runs at the [rate of a scrub](super::throttle).
    async fn fetch_slowly(&self, name: &str) -> io::Result<LocalFile> {
        self.fetch(name).await
    }
}
