//! A simulated object store, with latency, an outage, and requests whose outcome is unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs::archive::shipping::{LocalFile, Repository, Selector, Storage};
use parking_lot::Mutex;
use tempfile::NamedTempFile;
use tokio::time::sleep;

use crate::clock::Time;
use crate::random::Draw;
use crate::workloads::Context;

/// The longest latency of a usual request and of a slow one. Another node can take over during a slow one.
const LATENCY_MS: u64 = 40;
const SLOW_MS: u64 = 3_000;
/// The share of the requests that are slow during the faults, and of those that fail.
const SLOW_PERCENT: u64 = 2;
const FAILED_PERCENT: u64 = 2;
/// The share of the uploads that then fail, but still arrive.
const UNKNOWN_PERCENT: u64 = 10;

type Objects = BTreeMap<String, Arc<[u8]>>;

/// The stored objects. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObjectStore(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    objects: Objects,
    deleted: Objects,
    /// They arrive even if their sender has crashed.
    in_flight: Vec<Upload>,
    /// Whether the store claims to keep the earlier versions of an object.
    is_versioned: bool,
    /// The times in which some requests fail, and in which all do.
    faults_ms: Range<u64>,
    outage_ms: Range<u64>,
}

#[derive(Debug)]
struct Upload {
    arrives_ms: u64,
    name: String,
    bytes: Arc<[u8]>,
    overwrites: bool,
}

/// The objects that a check reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum View {
    /// Those that retention has left.
    Current,
    /// The same, with only the oldest base of each chain.
    OldestBase,
    /// The current ones of the side of a fork that has this chain.
    Side(u64),
    /// All that were ever stored.
    Unpruned,
    /// The same, with only the first base of each chain, so that a replay needs every segment.
    FirstBase,
}

impl View {
    pub(crate) fn selector(self) -> Selector {
        let chain = if let Self::Side(chain) = self { Some(chain) } else { None };
        Selector { chain, ..Selector::default() }
    }
}

impl State {
    /// Removes an object. The unpruned view keeps it as it was before any damage.
    fn delete(&mut self, name: &str) {
        if let Some((name, bytes)) = self.objects.remove_entry(name) {
            self.deleted.entry(name).or_insert(bytes);
        }
    }
}

impl ObjectStore {
    pub(crate) fn new(is_versioned: bool) -> Self {
        Self(Arc::new(Mutex::new(State { is_versioned, ..State::default() })))
    }

    pub(crate) fn schedule_faults(&self, faults_ms: Range<u64>, outage_ms: Range<u64>) {
        let mut state = self.0.lock();
        (state.faults_ms, state.outage_ms) = (faults_ms, outage_ms);
    }

    /// Returns the names that end with `suffix`.
    pub(crate) fn names(&self, suffix: &str) -> BTreeSet<String> {
        self.0.lock().objects.keys().filter(|name| name.ends_with(suffix)).cloned().collect()
    }

    /// Deletes an object, or replaces it with garbage.
    pub(crate) fn lose(&self, name: &str, leaves_garbage: bool) {
        let mut state = self.0.lock();
        state.delete(name);
        if leaves_garbage {
            state.objects.insert(name.to_owned(), Arc::from(b"garbage".as_slice()));
        }
    }

    /// Returns a node's connection.
    pub(super) fn connect(&self, context: &Context) -> Arc<dyn Storage> {
        let link = Some((context.world.time.clone(), context.named("storage").draw));
        let shipping = context.world.scenario.shipping;
        let is_read_only = shipping.is_some_and(|it| it.is_standby && it.has_read_only_standby);
        Arc::new(Connection { store: self.clone(), link, is_read_only })
    }

    /// Returns an operator's connection, without latency or faults.
    pub(crate) fn open(&self) -> Repository {
        let connection = Connection { store: self.clone(), link: None, is_read_only: false };
        Repository::new(Arc::new(connection))
    }

    /// Returns a copy without latency or faults.
    pub(crate) fn view(&self, view: View) -> Repository {
        let (state, mut chains) = (self.0.lock(), BTreeSet::new());
        let mut objects = state.objects.clone();
        if matches!(view, View::Unpruned | View::FirstBase) {
            objects.extend(state.deleted.clone());
        }
        if matches!(view, View::OldestBase | View::FirstBase) {
            objects.retain(|name, _| {
                !name.ends_with(".base") || chains.insert(name.split('-').nth(1).map(String::from))
            });
        }
        Self(Arc::new(Mutex::new(State { objects, ..State::default() }))).open()
    }
}

struct Connection {
    store: ObjectStore,
    link: Option<(Time, Draw)>,
    is_read_only: bool,
}

impl Connection {
    fn check_writable(&self) -> io::Result<()> {
        if self.is_read_only { Err(ErrorKind::PermissionDenied.into()) } else { Ok(()) }
    }

    fn has_fault(&self, percent: u64) -> bool {
        self.link.as_ref().is_some_and(|(time, draw)| {
            self.store.0.lock().faults_ms.contains(&time.ms()) && draw.chance(percent)
        })
    }

    /// Returns the time at which a request arrives that is sent now.
    fn send(&self, is_slow: bool) -> io::Result<u64> {
        let Some((time, draw)) = &self.link else { return Ok(0) };
        if self.has_fault(FAILED_PERCENT) || self.store.0.lock().outage_ms.contains(&time.ms()) {
            return Err(io::Error::other("the simulated storage is unavailable"));
        }
        let is_slow = is_slow || self.has_fault(SLOW_PERCENT);
        Ok(time.ms() + draw.between(1, if is_slow { SLOW_MS } else { LATENCY_MS }))
    }

    /// Runs a request at the time `at_ms`, after the uploads that have arrived by then.
    async fn serve<T>(&self, at_ms: u64, request: impl FnOnce(&mut State) -> T) -> T {
        if let Some((time, _)) = &self.link {
            sleep(Duration::from_millis(at_ms.saturating_sub(time.ms()))).await;
        }
        let state = &mut *self.store.0.lock();
        state.in_flight.sort_by_key(|it| it.arrives_ms);
        for upload in state.in_flight.extract_if(.., |it| it.arrives_ms <= at_ms) {
            let Upload { name, bytes, overwrites, .. } = upload;
            tracing::debug!(at_ms, name, "an upload arrives");
            if overwrites {
                state.deleted.remove(&name);
                state.objects.remove(&name);
            }
            state.objects.entry(name).or_insert(bytes);
        }
        request(state)
    }

    /// Returns whether the store has these `bytes` afterwards.
    async fn upload(&self, name: &str, bytes: Vec<u8>, overwrites: bool) -> io::Result<bool> {
        self.check_writable()?;
        let (is_unknown, bytes) = (self.has_fault(UNKNOWN_PERCENT), Arc::<[u8]>::from(bytes));
        let arrives_ms = self.send(is_unknown)?;
        let upload = Upload { arrives_ms, name: name.to_owned(), bytes: bytes.clone(), overwrites };
        self.store.0.lock().in_flight.push(upload);
        if is_unknown {
            return Err(ErrorKind::ConnectionReset.into());
        }
        let stored = self.serve(arrives_ms, |state| state.objects.get(name).cloned()).await;
        Ok(stored.is_some_and(|stored| Arc::ptr_eq(&stored, &bytes)))
    }
}

fn path(dir: &str, file: &str) -> String {
    if dir.is_empty() { file.to_owned() } else { format!("{dir}/{file}") }
}

#[async_trait]
impl Storage for Connection {
    fn describe(&self, name: &str) -> String {
        path("backups", name)
    }

    async fn create(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.upload(name, bytes, false).await
    }

    async fn replace(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.upload(name, bytes, true).await?;
        Ok(self.store.0.lock().is_versioned)
    }

    async fn read(&self, name: &str, _bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
        let read = |state: &mut State| state.objects.get(name).map(|bytes| bytes.to_vec());
        Ok(self.serve(self.send(false)?, read).await)
    }

    async fn list(&self, dir: &str, after: &str) -> io::Result<Vec<String>> {
        let list = |state: &mut State| {
            // Callers must not rely on the order.
            let files = state.objects.keys().rev().filter_map(|it| it.strip_prefix(&path(dir, "")));
            files.filter(|file| !file.contains('/') && *file > after).map(String::from).collect()
        };
        Ok(self.serve(self.send(false)?, list).await)
    }

    async fn delete(&self, dir: &str, files: Vec<String>) -> io::Result<()> {
        self.check_writable()?;
        for name in files.iter().map(|file| path(dir, file)) {
            self.serve(self.send(false)?, |state| state.delete(&name)).await;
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
