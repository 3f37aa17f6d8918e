//! The public API of transactions.

use std::ops::Deref;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::env::{Backoff, Env};
use kvs_core::{CallOptions, Database, DbaError, Result};
use tokio::time::sleep;

use super::Executor;
use crate::registry::Command;
use crate::reply::Answer;
use crate::routing::Entities;
use crate::routing::database::view;
use crate::transaction::{LockSet, OpenTransaction, ended};

/// The maximum number of attempts of [`Executor::transact`].
const ATTEMPTS_MAX: u32 = 100;
/// The upper bounds of the random delays between attempts.
const BACKOFF: Backoff = Backoff::from_millis(4, 500);

/// Commands on several entities that are [committed](Self::commit) atomically.
///
/// It creates the same handles as an [`Executor`], for the entities that it was begun with. Their commands return
/// immediately and see the transaction's earlier writes. Other clients see none of the writes until the commit.
/// Dropping a transaction discards its writes.
///
/// A transaction holds the locks of its entities, so keep it short. Use only its own handles for those entities: a
/// command through the store's handles, or a second transaction in the same task, would deadlock with it.
///
/// On a cluster, its entities may be in up to 256 buckets. If they are in several, it may write 4 MiB and take 10 seconds.
///
/// If another process holds the locks, it does so for up to 2 seconds between commands and 10 seconds in total. After that, or
/// after a failover, a concurrent change makes the transaction fail with a [conflict](kvs_core::DbaError::is_conflict).
/// [`Executor::transact`] retries those.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{CallOptions, RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// # let options = CallOptions::default();
/// let step = kvs.transaction(["match/7/goals", "match/7/table"], &options).await?;
/// step.feed::<String>("match/7/goals").add(&"9' offside".to_owned()).await?;
/// step.discard_writes().await?;
/// let goal = step.feed::<String>("match/7/goals").add(&"12' Saka".to_owned()).await?;
/// step.leaderboard::<String>("match/7/table").add(&"Arsenal".to_owned(), 1.0).await?;
/// step.commit().await?;
/// assert_eq!(kvs.feed::<String>("match/7/goals").head().await?.unwrap().eid, goal);
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[must_use = "nothing changes unless it is committed"]
pub struct Transaction {
    entities: Executor,
    open: Arc<dyn OpenTransaction>,
    /// The router behind `entities`. It takes stored names.
    pub(super) handles: Arc<Handles>,
}

impl Transaction {
    /// Wraps `open`, with handles that use the keys of `database`. With `locks`, they lock entities on demand.
    pub(super) fn new(
        open: Arc<dyn OpenTransaction>,
        locks: Option<LockSet>,
        database: Database,
    ) -> Self {
        let handles = Arc::new(Handles { open: Arc::downgrade(&open), locks });
        Self { entities: Executor::remote(view(database, handles.clone())), open, handles }
    }

    /// Renames an entity, replacing any entity named `to`. Returns `false` if `from` doesn't exist. An entity of many
    /// thousands of rows exceeds the size limit of a transaction.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{CallOptions, RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// kvs.feed::<String>("draft").add(&"text".to_owned()).await?;
    /// let step = kvs.transaction(["draft", "news"], &CallOptions::default()).await?;
    /// assert!(step.rename("draft", "news").await?);
    /// step.commit().await?;
    /// assert_eq!(kvs.feed::<String>("news").len().await?, 1);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Directories of files can't be renamed.
    pub async fn rename(&self, from: impl AsRef<[u8]>, to: impl Into<Vec<u8>>) -> Result<bool> {
        self.entities.put_in_place(from.as_ref(), to, true).await
    }

    /// Like [`rename`](Self::rename), but keeps the source.
    ///
    /// # Errors
    /// See [`rename`](Self::rename).
    pub async fn copy(&self, from: impl AsRef<[u8]>, to: impl Into<Vec<u8>>) -> Result<bool> {
        self.entities.put_in_place(from.as_ref(), to, false).await
    }

    /// Discards the writes so far, and keeps the locks. Unlike dropping the transaction, this lets a commit confirm its reads.
    /// See [`Transaction`] for an example.
    pub async fn discard_writes(&self) -> Result<()> {
        self.open.discard_writes().await
    }

    /// Applies all commands atomically. A command that was refused, for example because of a wrong type, has written
    /// nothing and doesn't prevent the commit.
    ///
    /// # Errors
    /// Fails if the store fails. If the store failed during an earlier command, nothing is applied.
    pub async fn commit(self) -> Result<()> {
        match self.handles.locks.as_ref().and_then(LockSet::take_failure) {
            Some(error) => Err(error),
            None => self.open.commit().await,
        }
    }
}

impl Executor {
    /// Runs `body` in a [`Transaction`] on `names`, and commits it if `body` returns `Ok`.
    ///
    /// After a [conflict](DbaError::is_conflict) it backs off for a random time, drawn from `env`, and runs `body` again in
    /// a new transaction, up to 100 times. So `body` should have no effects outside of the transaction.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{CallOptions, DbaError, RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let entities = Executor::local(Arc::new(store), Env::system());
    /// let (options, env) = (CallOptions::default(), Env::system());
    /// let moved = entities.transact(["draft", "news"], &options, &env, |step| async move {
    ///     step.rename("draft", "news").await
    /// });
    /// assert!(!moved.await?);
    /// # Ok::<(), DbaError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// The error of `body`, after which nothing is applied; any error of the store but a conflict; or the last conflict.
    pub async fn transact<T, E, F>(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
        options: &CallOptions,
        env: &Env,
        mut body: impl FnMut(Arc<Transaction>) -> F,
    ) -> Result<T, E>
    where
        E: From<DbaError>,
        F: Future<Output = Result<T, E>>,
    {
        let names: Vec<Vec<u8>> = names.into_iter().map(Into::into).collect();
        let (mut attempts, mut backoff) = (1, BACKOFF);
        loop {
            let step = Arc::new(self.transaction(names.clone(), options).await?);
            let (error, is_conflict) = match body(step.clone()).await {
                Ok(value) => match step.open.commit().await {
                    Ok(()) => return Ok(value),
                    Err(error) => {
                        let is_conflict = error.is_conflict();
                        (error.into(), is_conflict)
                    }
                },
                // The caller's error type may hide the conflict.
                Err(error) => (error, step.open.has_conflict().await),
            };
            if !is_conflict || attempts == ATTEMPTS_MAX {
                return Err(error);
            }
            drop(step);
            let max_ms = backoff.next_delay().as_millis() as u64;
            sleep(Duration::from_millis(1 + env.random.next_u64() % max_ms)).await;
            attempts += 1;
        }
    }
}

impl Deref for Transaction {
    type Target = Executor;

    fn deref(&self) -> &Executor {
        &self.entities
    }
}

/// The router of a transaction's handles. Its reference is weak, so dropping the [`Transaction`] ends it.
pub(super) struct Handles {
    open: Weak<dyn OpenTransaction>,
    /// Present if the transaction locks entities on demand.
    locks: Option<LockSet>,
}

impl Handles {
    /// Runs a command whose size and arguments have been checked.
    pub(super) async fn run_checked(&self, name: &Arc<[u8]>, command: Command) -> Result<Answer> {
        let open = self.open.upgrade().ok_or_else(ended)?;
        let Some(locks) = &self.locks else { return open.run(name, command).await };
        locks.hold(&*open, name).await?;
        open.run(name, command).await.inspect_err(|error| locks.fail(error))
    }
}

#[async_trait]
impl Entities for Handles {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        self.run(name, Command::from_bytes(&command)?, options).await
    }

    async fn run(&self, name: &Arc<[u8]>, command: Command, _: &CallOptions) -> Result<Answer> {
        command.check()?;
        self.run_checked(name, command).await
    }

    fn is_transaction(&self) -> bool {
        true
    }
}
