//! The router of one pipelined request, which adds its [`PendingCommits`] to every call.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_core::entity::{Changes, PendingCommits};
use kvs_core::{CallOptions, Result};

use super::entities::Entities;
use crate::protocol::transaction::Unchanged;
use crate::registry::Command;
use crate::reply::Answer;
use crate::transaction::OpenTransaction;

/// A router for [`Executor::pipelined`](crate::Executor::pipelined).
pub(crate) struct Pipelined {
    pub(crate) store: Arc<dyn Entities>,
    pub(crate) pending: PendingCommits,
}

impl Pipelined {
    fn options(&self, options: &CallOptions) -> CallOptions {
        let mut options = options.clone();
        options.pending.get_or_insert_with(|| self.pending.clone());
        options
    }
}

#[async_trait]
impl Entities for Pipelined {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        self.run(name, Command::from_bytes(&command)?, options).await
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
        if options.pending.is_some() {
            return self.store.run(name, command, options);
        }
        Box::pin(async move { self.store.run(name, command, &self.options(options)).await })
    }

    async fn begin(
        &self,
        names: &BTreeSet<Arc<[u8]>>,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Option<Arc<dyn OpenTransaction>>> {
        self.store.begin(names, unchanged, &self.options(options)).await
    }

    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        self.store.ledgers()
    }

    fn ledger(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.store.ledger(name)
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        self.store.changes()
    }
}
