//! Log shipping, with a storage that fails at chosen points.

mod data;
mod erasures;
mod forks;
mod losses;
mod partial;
mod switch;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use async_trait::async_trait;
use kvs::Kvs;
use kvs::archive::shipping::{
    Fence, LocalFile, PromoteOptions, Promotion, Replayed, Repository, Selector, Shipper,
    ShippingError, ShippingStatus, Standby, StandbyConfig, Storage, Until,
};
use kvs_core::env::Background;
use kvs_testkit::until;
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::nodes::{node_config, start_node};

/// Objects in memory, and archives in a directory.
struct Objects {
    dir: Arc<TempDir>,
    objects: Arc<Mutex<BTreeMap<String, Vec<u8>>>>,
    /// The number of segments that can still be created.
    capacity: AtomicUsize,
    is_read_only: AtomicBool,
    is_unreadable: AtomicBool,
    has_unreadable_segments: AtomicBool,
    is_versioned: AtomicBool,
    /// The number of times that an object was overwritten.
    replacements: AtomicUsize,
}

impl Objects {
    fn new() -> Arc<Self> {
        Self::on(Arc::new(TempDir::new().unwrap()), Arc::default(), false)
    }

    /// Returns the same objects with other credentials.
    fn read_only(&self) -> Arc<Self> {
        Self::on(self.dir.clone(), self.objects.clone(), true)
    }

    fn on(
        dir: Arc<TempDir>,
        objects: Arc<Mutex<BTreeMap<String, Vec<u8>>>>,
        is_read_only: bool,
    ) -> Arc<Self> {
        Arc::new(Self {
            dir,
            objects,
            capacity: usize::MAX.into(),
            is_read_only: is_read_only.into(),
            is_unreadable: false.into(),
            has_unreadable_segments: false.into(),
            is_versioned: false.into(),
            replacements: 0.into(),
        })
    }

    /// Returns the names that contain `part`.
    fn names(&self, part: &str) -> Vec<String> {
        self.objects.lock().keys().filter(|name| name.contains(part)).cloned().collect()
    }

    fn check_writable(&self) -> io::Result<()> {
        if self.is_read_only.load(SeqCst) {
            Err(io::ErrorKind::PermissionDenied.into())
        } else {
            Ok(())
        }
    }
}

#[async_trait]
impl Storage for Objects {
    fn describe(&self, name: &str) -> String {
        name.to_owned()
    }

    async fn create(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.check_writable()?;
        if name.ends_with(".segment") {
            let taken = self.capacity.try_update(SeqCst, SeqCst, |left| left.checked_sub(1));
            taken.or(Err(io::ErrorKind::StorageFull))?;
        }
        let mut objects = self.objects.lock();
        Ok(!objects.contains_key(name) && objects.insert(name.to_owned(), bytes).is_none())
    }

    async fn replace(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.check_writable()?;
        if self.capacity.load(SeqCst) == 0 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.objects.lock().insert(name.to_owned(), bytes);
        self.replacements.fetch_add(1, SeqCst);
        Ok(self.is_versioned.load(SeqCst))
    }

    async fn read(&self, name: &str, _: u64) -> io::Result<Option<Vec<u8>>> {
        if self.is_unreadable.load(SeqCst)
            || name.ends_with(".segment") && self.has_unreadable_segments.load(SeqCst)
        {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        Ok(self.objects.lock().get(name).cloned())
    }

    async fn list(&self, dir: &str, after: &str) -> io::Result<Vec<String>> {
        if dir.is_empty() {
            let files = std::fs::read_dir(self.dir.path())?;
            return Ok(files
                .map(|file| file.unwrap().file_name().into_string().unwrap())
                .collect());
        }
        let objects = self.objects.lock();
        let files = objects.keys().filter_map(|name| name.strip_prefix(dir)?.strip_prefix('/'));
        Ok(files.filter(|file| *file > after).map(str::to_owned).collect())
    }

    async fn delete(&self, dir: &str, files: Vec<String>) -> io::Result<()> {
        self.check_writable()?;
        for file in files {
            match dir {
                "" => drop(std::fs::remove_file(self.dir.path().join(file))),
                _ => drop(self.objects.lock().remove(&format!("{dir}/{file}"))),
            }
        }
        Ok(())
    }

    async fn fetch(&self, name: &str) -> io::Result<LocalFile> {
        Ok(Box::new(self.dir.path().join(name)))
    }
}

/// One node that ships its logs.
struct Primary {
    kvs: Kvs,
    shipper: Shipper,
    repository: Repository,
    _task: Background,
    storage: Arc<Objects>,
}

impl Primary {
    async fn start() -> Self {
        let storage = Objects::new();
        let kvs = start_node(storage.dir.path()).await;
        // This write bypasses the log.
        kvs.increment("bank", 100).await.unwrap();
        Self::on(kvs, storage).await
    }

    /// Starts shipping, and waits for a segment.
    async fn on(kvs: Kvs, storage: Arc<Objects>) -> Self {
        let repository = Repository::new(storage.clone());
        let shipper = Shipper::new(&kvs, Some(repository.clone()));
        let running = shipper.clone();
        let _task = Background::run(async move { running.run().await });
        until("the chain begins", async || shipper.has_chain()).await;
        Self { kvs, shipper, repository, _task, storage }
    }

    fn dir(&self) -> &Path {
        self.storage.dir.path()
    }

    /// Returns the cluster's short id.
    fn id(&self) -> String {
        self.kvs.node().unwrap().layout().unwrap().cluster().to_string().replace('-', "")[..12]
            .to_owned()
    }

    fn status(&self) -> ShippingStatus {
        self.shipper.status().unwrap()
    }

    async fn add_base(&self, name: &str) {
        let saved = self.shipper.save_base(&self.dir().join(name)).await.unwrap();
        self.shipper.publish_base(saved, name).await.unwrap();
    }

    /// Sets the coins of `bank`, and ships that.
    async fn ship_coins(&self, coins: i64) {
        self.kvs.register::<i64>("bank").set(&coins).await.unwrap();
        self.shipper.flush().await;
    }

    /// Deletes the archives that retention allows, except for `kept`.
    async fn prune(&self, kept: &str) {
        let (ring, now_ms) = (self.kvs.node().unwrap().layout().unwrap(), self.kvs.now_ms());
        let bases = self.repository.retention(&ring, now_ms).await.unwrap().bases;
        let archives = bases.into_iter().map(|it| it.archive).filter(|it| it != kept).collect();
        self.repository.prune(&ring, now_ms, archives, &[]).await.unwrap();
    }

    /// Lets the shipper store `count` more segments, and waits until its next write fails.
    async fn allow(&self, count: usize) {
        let stored = self.storage.names(".segment").len();
        self.storage.capacity.store(count, SeqCst);
        until("the storage is full", async || {
            self.storage.names(".segment").len() >= stored + count
                && self.shipper.is_destination_full()
        })
        .await;
    }

    async fn replay(
        &self,
        selector: &Selector,
        until: Until,
    ) -> Result<(Kvs, Replayed), ShippingError> {
        let (point, path) =
            (self.repository.locate(selector, until).await?, self.dir().join("replayed"));
        let replayed = self
            .repository
            .replay(&point, &path, kvs::ReserveGuard::default(), &mut |_| {})
            .await?;
        let copy = Kvs::memory();
        copy.load(path, |_| {}).await.unwrap();
        Ok((copy, replayed))
    }

    async fn replayed(&self, until: Until) -> Kvs {
        self.replay(&Selector::default(), until).await.unwrap().0
    }

    async fn standby(&self, nodes: &[Kvs]) -> (Standby, Vec<Background>) {
        follow(self.storage.clone(), nodes, Duration::ZERO).await
    }

    async fn caught_up(&self, standby: &Standby) {
        let now_ms = self.kvs.now_ms();
        self.shipper.flush().await;
        until("the standby catches up", async || standby.status().unwrap().time_ms > Some(now_ms))
            .await;
    }
}

async fn follow(
    storage: Arc<Objects>,
    nodes: &[Kvs],
    delay: Duration,
) -> (Standby, Vec<Background>) {
    let config = StandbyConfig { repository: Repository::new(storage), cluster: None, delay };
    let (mut last, mut tasks) = (None, Vec::new());
    for kvs in nodes {
        let standby = last.insert(Standby::start(kvs, Some(config.clone())).await.unwrap()).clone();
        tasks.push(Background::run(async move { standby.run().await }));
    }
    (last.unwrap(), tasks)
}

async fn promote(standby: &Standby, is_rehearsal: bool) -> Promotion {
    try_promote(standby, PromoteOptions { is_rehearsal, ..PromoteOptions::default() })
        .await
        .unwrap()
}

/// Waits until a promotion is complete or refused.
async fn try_promote(
    standby: &Standby,
    options: PromoteOptions,
) -> Result<Promotion, ShippingError> {
    let mut outcome = None;
    until("the promotion", async || {
        outcome = standby.promote(options).await.transpose();
        outcome.is_some()
    })
    .await;
    outcome.unwrap()
}

/// Returns the options of a rehearsal, which doesn't wait for the primary.
fn rehearsal(until: Until) -> PromoteOptions {
    PromoteOptions { until: Some(until), is_rehearsal: true, ..PromoteOptions::default() }
}

async fn coins(kvs: &Kvs, name: &str) -> i64 {
    kvs.register(name).get().await.unwrap().unwrap_or(0)
}
