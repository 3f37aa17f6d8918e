//! Closes the keys of an embedded restore to the other tasks of its process. `restore_marker.rs` keeps them closed after a restart.
//!
//! The store's handles reach entities and records through a [`Gate`], and the restore gets a handle that bypasses it.

use std::any::Any;
use std::collections::BTreeSet;
use std::future::ready;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{BoxFuture, Either, select};
use kvs_consistency::{Answer, Command, Entities, Executor, OpenTransaction, Unchanged};
use kvs_core::entity::capability::ChangeLogs;
use kvs_core::entity::{Changes, LocalEntities};
use kvs_core::env::{Env, after};
use kvs_core::{
    Batch, CallOptions, Database, Dba, DbaError, Key, Page, Result, RowKind, Scan, Store,
};
use parking_lot::RwLock;

use super::restore_marker::covers;
use super::selection::Selection;
use crate::kvs::{Kvs, Mode};

/// How long a restore waits for open transactions.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// The prefix of search indexes. They stay open, because the restore drops and empties them through their own handles.
const INDEXES_PREFIX: &[u8] = b"search/";

/// A store's entities and records, without the keys that are closed. Clones share those.
#[derive(Clone)]
pub(crate) struct Gate {
    entities: Executor,
    records: Arc<dyn Dba>,
    state: Arc<State>,
    /// Whether this is the restore's own handle.
    is_bypassed: bool,
}

#[derive(Default)]
struct State {
    /// The keys of the running restore, and of interrupted ones.
    closed: RwLock<Vec<Selection>>,
    /// Whether there are any, so that other calls need no lock.
    is_closed: AtomicBool,
    is_restoring: AtomicBool,
}

/// Refuses other restores until it is dropped. That doesn't open the keys.
pub(super) struct Restoring(Arc<State>);

impl Drop for Restoring {
    fn drop(&mut self) {
        self.0.is_restoring.store(false, SeqCst);
    }
}

/// Opens the keys that were closed last, unless its gate is taken.
struct Reopen<'a>(Option<&'a Gate>);

impl Drop for Reopen<'_> {
    fn drop(&mut self) {
        if let Some(gate) = self.0 {
            gate.change(&|closed| drop(closed.pop()));
        }
    }
}

impl Gate {
    pub(crate) fn new(entities: Executor, store: &Store) -> Self {
        let records = Arc::new(store.rows(RowKind::Plain));
        Self { entities, records, state: Arc::default(), is_bypassed: false }
    }

    /// Fails if a restore is running.
    pub(super) fn lock(&self) -> Result<Restoring> {
        match self.state.is_restoring.swap(true, SeqCst) {
            true => Err(DbaError::Restoring { reason: "a restore is running".to_owned() }),
            false => Ok(Restoring(self.state.clone())),
        }
    }

    /// Closes `keys`, waits for the writes in flight, and then runs `mark`. If that fails or is cancelled, they open again.
    pub(super) async fn close(
        &self,
        keys: &Selection,
        (store, entities): (&Store, &LocalEntities),
        mark: BoxFuture<'_, crate::Result<()>>,
    ) -> crate::Result<()> {
        self.change(&|closed| closed.push(keys.clone()));
        let mut reopen = Reopen(Some(self));
        let is_idle = matches!(
            select(entities.wait_for_locks(), pin!(after(WAIT_MAX))).await,
            Either::Left(_)
        );
        if !is_idle {
            let reason = "the restore can't begin while a transaction stays open".to_owned();
            return Err(DbaError::Restoring { reason }.into());
        }
        drop(store.pause_writes().await);
        mark.await?;
        reopen.0.take();
        Ok(())
    }

    /// Opens the keys of the restores that `keys` include.
    pub(super) fn open(&self, keys: &Selection) {
        self.change(&|closed| closed.retain(|other| !covers(keys, other)));
    }

    fn change(&self, edit: &dyn Fn(&mut Vec<Selection>)) {
        let mut closed = self.state.closed.write();
        edit(&mut closed);
        self.state.is_closed.store(!closed.is_empty(), SeqCst);
    }

    fn is_open(&self) -> bool {
        self.is_bypassed || !self.state.is_closed.load(SeqCst)
    }

    /// Fails if a call `reaches` the keys of a restore.
    fn check(&self, reaches: &dyn Fn(&Selection) -> bool) -> Result<()> {
        if self.is_open() || !self.state.closed.read().iter().any(reaches) {
            return Ok(());
        }
        let reason = match self.state.is_restoring.load(SeqCst) {
            true => "the data is incomplete during a restore; retry when it has finished",
            false => {
                "the data is incomplete, because a restore was interrupted; repeat it, or keep the incomplete data with \
                `Kvs::abort_restore`"
            }
        };
        Err(DbaError::Restoring { reason: reason.to_owned() })
    }

    /// Checks a call on the records of one partition.
    pub(crate) fn check_record(&self, partition: &[u8]) -> Result<()> {
        self.check(&|keys| keys.has(Database::ZERO, partition))
    }

    /// Checks a call on all keys of `database` that start with `prefix`.
    pub(crate) fn check_prefix(&self, database: Database, prefix: &[u8]) -> Result<()> {
        self.check(&|keys| {
            let is_below = keys.prefix().is_some_and(|it| it.starts_with(prefix));
            keys.has(database, prefix) || is_below && keys.database == database
        })
    }

    fn check_entity(&self, stored: &[u8]) -> Result<()> {
        self.check(&|keys| {
            keys.has_entity(stored) && !Database::split(stored).1.starts_with(INDEXES_PREFIX)
        })
    }

    fn check_command(&self, name: &[u8], command: &Command) -> Result<()> {
        match command {
            _ if self.is_open() => Ok(()),
            Command::Names { prefix, .. } => {
                let (database, prefix) = Database::split(&prefix.0);
                self.check_prefix(database, prefix)
            }
            Command::Count { .. } => self.check_prefix(Database::of(name), b""),
            Command::Flush | Command::Several(_) | Command::Together(_) => self.check(&|_| true),
            _ => self.check_entity(name),
        }
    }
}

impl Kvs {
    /// Returns a handle in database 0 that may use the closed keys of an embedded store.
    pub(super) fn bypassing_gate(&self) -> Self {
        let mut kvs = self.database(Database::ZERO);
        match &mut kvs.mode {
            Mode::Embedded { gate, .. } => {
                gate.is_bypassed = true;
                (kvs.entities, kvs.records) = (gate.entities.clone(), gate.records.clone());
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => {}
        }
        kvs
    }
}

#[async_trait]
impl Entities for Gate {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        if !self.is_open() {
            self.check_command(name, &Command::from_bytes(&command)?)?;
        }
        self.entities.execute(name, command, options).await
    }

    /// Written without `async`, so that passing a command on needs no future of its own.
    fn run<'a, 'b, 'c, 'f>(
        &'a self,
        name: &'b Arc<[u8]>,
        command: Command,
        options: &'c CallOptions,
    ) -> BoxFuture<'f, Result<Answer>>
    where
        'a: 'f,
        'b: 'f,
        'c: 'f,
        Self: 'f,
    {
        match self.check_command(name, &command) {
            Ok(()) => self.entities.run(name, command, options),
            Err(error) => Box::pin(ready(Err(error))),
        }
    }

    async fn begin(
        &self,
        names: &BTreeSet<Arc<[u8]>>,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Option<Arc<dyn OpenTransaction>>> {
        names.iter().try_for_each(|name| self.check_entity(name))?;
        self.entities.begin(names, unchanged, options).await
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        self.entities.changes()
    }

    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        self.entities.ledgers()
    }

    fn ledger(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.entities.ledger(name)
    }

    fn env(&self) -> Option<&Env> {
        self.entities.env()
    }

    fn retain_snapshot(&self, id: u64) -> Option<Arc<dyn Any + Send + Sync>> {
        self.entities.retain_snapshot(id)
    }

    /// Without the rows, a handle sends commands, which are checked.
    fn rows(&self) -> Option<Arc<dyn Dba>> {
        self.entities.rows().filter(|_| self.is_open())
    }
}

/// The most frequent calls are written without `async`, so that passing them on needs no future of its own.
#[async_trait]
impl Dba for Gate {
    fn get_with<'a, 'b, 'c, 'f>(
        &'a self,
        key: &'b Key,
        options: &'c CallOptions,
    ) -> BoxFuture<'f, Result<Option<Vec<u8>>>>
    where
        'a: 'f,
        'b: 'f,
        'c: 'f,
        Self: 'f,
    {
        match self.check_record(key.partition()) {
            Ok(()) => self.records.get_with(key, options),
            Err(error) => Box::pin(ready(Err(error))),
        }
    }

    fn put_with<'a, 'b, 'c, 'f>(
        &'a self,
        key: &'b Key,
        value: Vec<u8>,
        options: &'c CallOptions,
    ) -> BoxFuture<'f, Result<()>>
    where
        'a: 'f,
        'b: 'f,
        'c: 'f,
        Self: 'f,
    {
        match self.check_record(key.partition()) {
            Ok(()) => self.records.put_with(key, value, options),
            Err(error) => Box::pin(ready(Err(error))),
        }
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        self.check_record(key.partition())?;
        self.records.delete_with(key, options).await
    }

    async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
        self.check_record(name)?;
        self.records.write_with(name, batch, options).await
    }

    async fn write_all_with(
        &self,
        batches: Vec<(Arc<[u8]>, Batch)>,
        options: &CallOptions,
    ) -> Result<()> {
        batches.iter().try_for_each(|(name, _)| self.check_record(name))?;
        self.records.write_all_with(batches, options).await
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        self.check_record(name)?;
        self.records.scan_with(name, scan, options).await
    }

    fn try_get(&self, name: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        self.check_record(name).ok()?;
        self.records.try_get(name, clustering)
    }

    fn try_write(&self, name: &[u8], batch: &Batch) -> Option<Result<()>> {
        self.check_record(name).ok()?;
        self.records.try_write(name, batch)
    }

    fn wrapped(&self) -> Option<&dyn Dba> {
        Some(&*self.records)
    }
}
