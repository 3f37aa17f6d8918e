//! Object storage in memory, with a fixed latency for each request.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Write};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs::archive::shipping::{LocalFile, Storage, is_segment};
use parking_lot::Mutex;
use tempfile::NamedTempFile;
use tokio::sync::watch;
use tokio::time::sleep;

/// S3 lists this many names in one request.
const PAGE_NAMES: usize = 1_000;

/// The directory and the file name of an object.
type Name = (String, String);

/// A connection to the objects. It has no latency by default.
#[derive(Clone)]
pub(super) struct Objects {
    objects: Arc<Mutex<BTreeMap<Name, Vec<u8>>>>,
    /// Changes whenever a segment is created.
    segments: watch::Sender<()>,
    latency: Duration,
}

impl Objects {
    pub(super) fn new() -> Self {
        Self { objects: Arc::default(), segments: watch::Sender::new(()), latency: Duration::ZERO }
    }

    /// Returns a slower connection to the same objects.
    pub(super) fn with_latency(&self, latency: Duration) -> Self {
        Self { latency, ..self.clone() }
    }

    /// Returns a receiver that changes with the next segment.
    pub(super) fn watch_segments(&self) -> watch::Receiver<()> {
        self.segments.subscribe()
    }

    async fn request(&self) {
        // Even a sleep of zero waits for the timer's next millisecond.
        if !self.latency.is_zero() {
            sleep(self.latency).await;
        }
    }

    fn files(&self, dir: &str, after: &str) -> Vec<String> {
        let (objects, after): (_, Name) = (self.objects.lock(), (dir.into(), after.into()));
        let names = objects.range((Excluded(after), Unbounded)).map(|(name, _)| name);
        names.take_while(|name| name.0 == dir).map(|name| name.1.clone()).collect()
    }
}

fn split(name: &str) -> Name {
    let (dir, file) = name.rsplit_once('/').unwrap_or(("", name));
    (dir.to_owned(), file.to_owned())
}

#[async_trait]
impl Storage for Objects {
    fn describe(&self, name: &str) -> String {
        format!("memory:{name}")
    }

    async fn create(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.request().await;
        let mut objects = self.objects.lock();
        if objects.contains_key(&split(name)) {
            return Ok(false);
        }
        objects.insert(split(name), bytes);
        if is_segment(name) {
            self.segments.send_replace(());
        }
        Ok(true)
    }

    async fn replace(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.request().await;
        self.objects.lock().insert(split(name), bytes);
        Ok(false)
    }

    async fn read(&self, name: &str, _bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
        self.request().await;
        Ok(self.objects.lock().get(&split(name)).cloned())
    }

    async fn list(&self, dir: &str, after: &str) -> io::Result<Vec<String>> {
        let files = self.files(dir, after);
        for _ in 0..files.len().div_ceil(PAGE_NAMES).max(1) {
            self.request().await;
        }
        Ok(files)
    }

    async fn delete(&self, dir: &str, files: Vec<String>) -> io::Result<()> {
        for file in files {
            self.request().await;
            self.objects.lock().remove(&(dir.to_owned(), file));
        }
        Ok(())
    }

    async fn fetch(&self, name: &str) -> io::Result<LocalFile> {
        let bytes = self.read(name, u64::MAX).await?.ok_or(ErrorKind::NotFound)?;
        let mut file = NamedTempFile::new()?;
        file.write_all(&bytes)?;
        Ok(Box::new(file))
    }
}
