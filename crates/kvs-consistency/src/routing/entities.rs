//! The trait that routes commands to their entities.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::entity::{self, Changes};
use kvs_core::env::Env;
use kvs_core::{CallOptions, Database, Dba, Result};

use super::cross_bucket::CrossBucket;
use super::throttle::ReadThrottle;
use crate::outbox::Sender;
use crate::protocol::transaction::Unchanged;
use crate::registry::{Command, Failure};
use crate::reply::Answer;
use crate::transaction::OpenTransaction;

/// Routes commands to the owners of their entities, which may be in another process.
#[async_trait]
pub trait Entities: Send + Sync + 'static {
    /// Sends an encoded command to the owner of the entity `name`, which [executes](crate::execute) it, and returns the
    /// reply.
    ///
    /// # Errors
    /// Fails if the command didn't reach the owner or the reply was lost. A command that failed at the owner returns
    /// `Ok` with a failure reply.
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer>;

    /// Like [`execute`](Self::execute), for a decoded command. The default encodes it. Implementations that
    /// run it in this process avoid the encoding.
    ///
    /// # Errors
    /// See [`execute`](Self::execute).
    async fn run(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer> {
        self.execute(name, command.to_bytes()?, options).await
    }

    /// Sends the commands that other nodes own, in one batch per node. Returns the replies in the order of the
    /// commands. The caller must still [run](Self::run) each command whose reply is `None` or missing at the end.
    /// Queries on this node's own entities may be answered concurrently.
    async fn run_elsewhere(
        &self,
        _commands: &[(Arc<[u8]>, Command)],
        _options: &CallOptions,
    ) -> Vec<Option<Answer>> {
        Vec::new()
    }

    /// Begins a [transaction](crate::Executor::transaction) in this process. Returns `None` if another process owns the
    /// entities.
    ///
    /// # Errors
    /// See [`Executor::transaction_if`](crate::Executor::transaction_if).
    async fn begin(
        &self,
        _names: &BTreeSet<Arc<[u8]>>,
        _unchanged: &Unchanged,
        _options: &CallOptions,
    ) -> Result<Option<Arc<dyn OpenTransaction>>> {
        Ok(None)
    }

    /// If this is the [view of a database](crate::Executor::database) other than 0, returns that database and the router
    /// of stored names behind the view.
    fn view(&self) -> Option<(Database, Arc<dyn Entities>)> {
        None
    }

    /// If this router adds keyspace events to the writes of another, returns that one.
    /// [`Executor::with_events`](crate::Executor::with_events) has an example.
    fn without_events(&self) -> Option<Arc<dyn Entities>> {
        None
    }

    /// Returns whether this router adds keyspace events to a call with `options`.
    /// [`Executor::with_events`](crate::Executor::with_events) has an example of such a router.
    fn reports_events(&self, _options: &CallOptions) -> bool {
        false
    }

    /// If this is the router of a node, returns the node's part in transactions across buckets. That type is internal to kvs, so a
    /// transport keeps the default.
    ///
    /// ```
    /// # use kvs_consistency::Entities;
    /// fn can_coordinate(router: &dyn Entities) -> bool {
    ///     router.cross_bucket().is_some()
    /// }
    /// ```
    fn cross_bucket(&self) -> Option<&Arc<CrossBucket>> {
        None
    }

    /// Returns the names of all buckets' change logs, if this process knows them.
    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        Vec::new()
    }

    /// Returns the name of the change log for the bucket of the entity `name`, if this process knows it.
    fn ledger(&self, _name: &[u8]) -> Option<Arc<[u8]>> {
        None
    }

    /// Returns the clock and the random source of the store, if that is in this process.
    fn env(&self) -> Option<&Env> {
        None
    }

    /// Returns the [guard](kvs_core::entity::capability::Snapshots::retain) of a pinned snapshot, if that is in this process.
    fn retain_snapshot(&self, _id: u64) -> Option<Arc<dyn Any + Send + Sync>> {
        None
    }

    /// Returns the committed rows of all entities, if they are in this process.
    fn rows(&self) -> Option<Arc<dyn Dba>> {
        None
    }

    /// Returns the subscriptions that each commit notifies, by stored name. If it is `None`, a [`Waiter`](crate::Waiter) polls.
    fn changes(&self) -> Option<Arc<Changes>> {
        entity::changes(&*self.rows()?).cloned()
    }

    /// Returns the limit on concurrent reads of waiters, if they compete with other commands for the transport.
    fn read_throttle(&self) -> Option<&ReadThrottle> {
        None
    }

    /// Returns whether the commands belong to an open transaction, which fails if one names any other entity.
    fn is_transaction(&self) -> bool {
        false
    }
}

#[async_trait]
impl Sender for Arc<dyn Entities> {
    async fn send(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer, Failure> {
        Ok(self.run(name, command, options).await?)
    }
}
