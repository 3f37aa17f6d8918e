//! Routing for an embedded store.

use std::any::Any;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::entity::Changes;
use kvs_core::entity::operation::Access;
use kvs_core::env::{Background, Env, after, uncancelled};
use kvs_core::{CallOptions, Dba, EntityStore, Result};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::entities::Entities;
use crate::execute;
use crate::gc;
use crate::outbox::Courier;
use crate::protocol::transaction::Unchanged;
use crate::registry::{Command, Failure};
use crate::reply::Answer;
use crate::transaction::{self, OpenTransaction};

/// Runs commands on a store in this process, starting in the caller's task. A query takes the entity's lock only if it needs a
/// snapshot of several rows.
pub(crate) struct Local {
    pub(crate) store: Arc<dyn EntityStore>,
    pub(crate) env: Env,
    /// The garbage collector, started once there may be garbage. It stops on drop, so that it doesn't keep the store
    /// open.
    gc: Mutex<Option<[Background; 4]>>,
}

impl Local {
    pub(crate) fn new(store: Arc<dyn EntityStore>, env: Env) -> Self {
        Self { store, env, gc: Mutex::default() }
    }

    /// Starts the garbage collector, if there is a runtime for it.
    pub(crate) fn start_gc(&self) {
        let mut gc = self.gc.lock();
        if gc.as_ref().is_none_or(|[walk, ..]| walk.is_over()) && Handle::try_current().is_ok() {
            *gc = Some(gc::start(&self.store, Courier::default(), &self.env, after));
        }
    }
}

async fn run_locked(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    command: Command,
    options: &CallOptions,
    env: &Env,
) -> Result<Answer, Failure> {
    let turn = execute::try_lock(store, name, &command, options).await;
    execute::run_with(store, name, Cow::Owned(command), turn, options, env).await
}

#[async_trait]
impl Entities for Local {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        Ok(execute::execute(&*self.store, name.clone(), &command, options, &self.env).await)
    }

    async fn run(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer> {
        if command.leaves_garbage() {
            self.start_gc();
        }
        let answer = match command.access() {
            Access::ReadRow => command.apply(self.store.rows(), name, options, &self.env).await,
            // A stream's query must release the lock even if its reader stops polling while it waits for the disk.
            Access::ReadSnapshot => {
                let (store, env) = (self.store.clone(), self.env.clone());
                let (name, options) = (name.clone(), options.clone());
                uncancelled(
                    async move { run_locked(&*store, &name, command, &options, &env).await },
                )
                .await
            }
            Access::Write => run_locked(&*self.store, name, command, options, &self.env).await,
        };
        Ok(answer.unwrap_or_else(Answer::from))
    }

    async fn begin(
        &self,
        names: &BTreeSet<Arc<[u8]>>,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Option<Arc<dyn OpenTransaction>>> {
        self.start_gc();
        let (store, env) = (self.store.clone(), self.env.clone());
        transaction::begin(store, env, names.clone(), unchanged, options).await.map(Some)
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        self.store.changes()
    }

    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        self.store.change_logs().logs()
    }

    fn ledger(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.store.change_logs().log_of(name)
    }

    fn env(&self) -> Option<&Env> {
        Some(&self.env)
    }

    fn retain_snapshot(&self, id: u64) -> Option<Arc<dyn Any + Send + Sync>> {
        self.store.snapshots().retain(id)
    }

    fn rows(&self) -> Option<Arc<dyn Dba>> {
        Some(self.store.rows())
    }
}
