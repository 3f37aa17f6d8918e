//! Test support: a shared store that can pause or crash a process at any directory command.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures_core::future::BoxFuture;
use kvs_core::engine::memory::Memory;
use kvs_core::entity::{self, LocalEntities};
use kvs_core::env::{Env, ManualClock};
use kvs_core::file::{self, Directories, DirectoryAnswer, DirectoryCommand, FileError, Files};
use kvs_core::{CallOptions, Copies, DbaError, Durability, Outcome, RowKind, Store};
use parking_lot::Mutex;
use serde_json::Value;

use crate::{Fields, Index, Indexes};

/// A fault injected at a directory command.
pub(crate) enum Fault {
    /// Pauses the caller before the command, and runs this future.
    Pause(BoxFuture<'static, ()>),
    /// Fails this command and all later ones. `happens` says whether this one is still applied.
    Crash { happens: bool },
}

/// One process's access to the directories, with an optional injected fault.
pub(crate) struct Process {
    entities: Arc<LocalEntities>,
    commands: AtomicUsize,
    /// The fault, and the 1-based number of the command that triggers it.
    fault: Mutex<Option<(usize, Fault)>>,
    is_over: AtomicBool,
}

impl Process {
    /// Returns the number of commands so far.
    pub(crate) fn commands(&self) -> usize {
        self.commands.load(Ordering::SeqCst)
    }

    /// Injects a fault at the `at`-th command from now.
    pub(crate) fn inject(&self, at: usize, fault: Fault) {
        *self.fault.lock() = Some((self.commands() + at, fault));
    }

    async fn pass(
        &self,
        name: Arc<[u8]>,
        command: DirectoryCommand,
    ) -> file::Result<DirectoryAnswer> {
        if command.is_query() {
            return command.apply(kvs_core::EntityStore::rows(&*self.entities), name).await;
        }
        let options = CallOptions::default();
        entity::run(&*self.entities, name.clone(), &options, |scope| command.apply(scope, name))
            .await
    }
}

fn crashed(command: &DirectoryCommand) -> FileError {
    let outcome = if command.is_query() { Outcome::NotApplied } else { Outcome::Unknown };
    let (operation, reason) = ("a command", "no response".to_owned());
    DbaError::Ring { operation, reason, outcome, is_retryable: true }.into()
}

#[async_trait::async_trait]
impl Directories for Process {
    async fn run(
        &self,
        name: Arc<[u8]>,
        command: DirectoryCommand,
    ) -> file::Result<DirectoryAnswer> {
        if self.is_over.load(Ordering::SeqCst) {
            return Err(crashed(&command));
        }
        let number = 1 + self.commands.fetch_add(1, Ordering::SeqCst);
        let fault = self.fault.lock().take_if(|(at, _)| *at == number);
        match fault {
            Some((_, Fault::Pause(others))) => others.await,
            Some((_, Fault::Crash { happens })) => {
                self.is_over.store(true, Ordering::SeqCst);
                let error = crashed(&command);
                if happens {
                    self.pass(name, command).await?;
                }
                return Err(error);
            }
            None => {}
        }
        self.pass(name, command).await
    }
}

/// A store that several simulated processes share.
#[derive(Clone)]
pub(crate) struct TestStore {
    store: Store,
    entities: Arc<LocalEntities>,
    pub(crate) env: Env,
}

impl TestStore {
    pub(crate) fn new() -> Self {
        Self::of(Store::memory())
    }

    /// Creates a store with a manual clock.
    pub(crate) fn with_clock() -> (Self, Arc<ManualClock>) {
        let (env, clock) = Env::manual(0, 7);
        (Self::of(Store::new(Memory::default(), Durability::Os, env)), clock)
    }

    fn of(store: Store) -> Self {
        let entities = Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
        Self { entities, env: store.env().clone(), store }
    }

    /// Returns the directory access of a new process.
    pub(crate) fn process(&self) -> Arc<Process> {
        Arc::new(Process {
            entities: self.entities.clone(),
            commands: AtomicUsize::new(0),
            fault: Mutex::new(None),
            is_over: AtomicBool::new(false),
        })
    }

    /// Returns the files of the test index, as `process` sees them.
    pub(crate) fn files(&self, process: &Arc<Process>) -> Files {
        let chunks = Arc::new(self.store.rows(RowKind::Chunk));
        let files = Files::over(process.clone(), chunks, "search/test", self.env.clone());
        files.chunk_bytes(1_024).unwrap()
    }

    /// Returns the index registry of a new process.
    pub(crate) fn indexes(&self) -> Indexes {
        Indexes::new(Copies::in_memory(), self.env.clone())
    }

    /// Opens the test index, with the fields `name` and `goals`, in a new registry.
    pub(crate) async fn index(&self, process: &Arc<Process>) -> Index<Value> {
        let fields = Fields::new().text("name").integer("goals");
        self.indexes().open("test", self.files(process), Some(&fields)).await.unwrap()
    }
}
