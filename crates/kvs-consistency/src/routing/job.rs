//! The router of an import or a move, whose calls a database admits while it refuses other clients.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::entity::Changes;
use kvs_core::{CallOptions, Result};

use super::entities::Entities;
use super::throttle::ReadThrottle;
use crate::protocol::transaction::Unchanged;
use crate::registry::Command;
use crate::reply::Answer;
use crate::transaction::OpenTransaction;

/// Adds a job id to every call that has none. `inner` takes stored names.
pub(crate) struct JobRouter {
    pub(crate) inner: Arc<dyn Entities>,
    pub(crate) job: u64,
}

impl JobRouter {
    fn with_id(&self, options: &CallOptions) -> CallOptions {
        let mut options = options.clone();
        options.restore = options.restore.or(Some(self.job));
        // The cache is shared with other clients, and fills itself without the id.
        options.max_age = None;
        options
    }
}

#[async_trait]
impl Entities for JobRouter {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        self.run(name, Command::from_bytes(&command)?, options).await
    }

    async fn run(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer> {
        self.inner.run(name, command, &self.with_id(options)).await
    }

    async fn begin(
        &self,
        names: &BTreeSet<Arc<[u8]>>,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Option<Arc<dyn OpenTransaction>>> {
        self.inner.begin(names, unchanged, &self.with_id(options)).await
    }

    async fn run_elsewhere(
        &self,
        commands: &[(Arc<[u8]>, Command)],
        options: &CallOptions,
    ) -> Vec<Option<Answer>> {
        self.inner.run_elsewhere(commands, &self.with_id(options)).await
    }

    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        self.inner.ledgers()
    }

    fn ledger(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.inner.ledger(name)
    }

    fn read_throttle(&self) -> Option<&ReadThrottle> {
        self.inner.read_throttle()
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        self.inner.changes()
    }
}
