//! Transactions on entities that this process owns.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::env::{Clock, Env};
use kvs_core::limits::{CROSS_BUCKET_SIZE, LimitError, TRANSACTION_BUCKETS};
use kvs_core::{CallOptions, DbaError, EntityStore, Outcome, Result};
use tokio::sync::{MappedMutexGuard, Mutex, MutexGuard};

use super::open::Open;
use super::{Names, OpenTransaction, ended, may_span_buckets, record_build, retryable};
use crate::protocol::BuildCommand;
use crate::protocol::transaction::Unchanged;
use crate::registry::Command;
use crate::reply::Answer;

/// Begins a transaction on entities that `store` owns.
pub(crate) async fn begin(
    store: Arc<dyn EntityStore>,
    env: Env,
    names: Names,
    unchanged: &Unchanged,
    options: &CallOptions,
) -> Result<Arc<dyn OpenTransaction>> {
    let mut options = options.clone();
    options.command = None;
    let open = Open::begin(&*store, names, unchanged, &options).await?.into_open()?;
    Ok(Arc::new(Local::new(store, env, open)))
}

pub(crate) struct Local {
    store: Arc<dyn EntityStore>,
    env: Env,
    /// Replaces `env` once the time is frozen.
    frozen: OnceLock<Env>,
    /// Whether an entity had expired when it was locked, but not at the frozen time. Another client may have seen that.
    is_outdated: AtomicBool,
    state: Mutex<State>,
}

/// A clock whose wall time stands still.
struct FrozenClock {
    now_ms: u64,
    is_confirmed: bool,
    running: Arc<dyn Clock>,
}

impl Clock for FrozenClock {
    fn now_ms(&self) -> u64 {
        self.now_ms
    }

    fn confirmed_ms(&self) -> u64 {
        self.running.confirmed_ms().min(self.now_ms)
    }

    fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    fn monotonic(&self) -> Duration {
        self.running.monotonic()
    }
}

enum State {
    Open(Open),
    /// A command of the transaction could not run.
    Failed(DbaError),
    Ended,
}

impl Local {
    pub(super) fn new(store: Arc<dyn EntityStore>, env: Env, open: Open) -> Self {
        let (frozen, is_outdated) = (OnceLock::new(), AtomicBool::new(false));
        Self { store, env, frozen, is_outdated, state: Mutex::new(State::Open(open)) }
    }

    /// Makes all later commands see the time `now_ms`, unless it is frozen already.
    pub(super) async fn freeze_at(&self, now_ms: u64) {
        let State::Open(open) = &mut *self.state.lock().await else { return };
        self.frozen.get_or_init(|| {
            let (is_confirmed, running) = (self.env.clock.is_confirmed(), self.env.clock.clone());
            open.read_from(self.store.transactions().rows_at(now_ms));
            Env {
                clock: Arc::new(FrozenClock { now_ms, is_confirmed, running }),
                ..self.env.clone()
            }
        });
    }

    /// Like [`freeze_at`](Self::freeze_at), for a time from before the locks were taken. Returns `false` if an entity has expired
    /// since, because another client may have seen that.
    pub(crate) async fn freeze_in_past(&self, time_ms: u64) -> Result<bool> {
        self.freeze_at(time_ms).await;
        let mut open = self.open().await?;
        let names = open.names();
        Ok(!self.has_expired(&mut open, names).await?)
    }

    /// Returns whether one of the entities `names` has expired since the time was frozen.
    async fn has_expired(
        &self,
        open: &mut Open,
        names: impl IntoIterator<Item = Arc<[u8]>>,
    ) -> Result<bool> {
        let now_ms = self.env.clock.now_ms();
        if self.frozen.get().is_none_or(|frozen| now_ms <= frozen.clock.now_ms()) {
            return Ok(false);
        }
        Ok(open.first_expiry(names, None).await?.is_some_and(|at_ms| at_ms <= now_ms))
    }

    /// Returns the environment of the commands.
    pub(super) fn env(&self) -> &Env {
        self.frozen.get().unwrap_or(&self.env)
    }

    /// Returns the locks and writes. After an error in them, the caller must end the transaction.
    pub(super) async fn open(&self) -> Result<MappedMutexGuard<'_, Open>> {
        let open = MutexGuard::try_map(self.state.lock().await, |state| match state {
            State::Open(open) => Some(open),
            _ => None,
        });
        open.map_err(|_state| ended())
    }

    /// Returns the size of the writes, if there are any.
    pub(crate) async fn written_bytes(&self) -> Option<usize> {
        self.open().await.ok()?.written_bytes()
    }

    /// Ends the transaction, and returns its locks and writes unless it has failed.
    pub(super) async fn end(&self) -> Result<Open> {
        match std::mem::replace(&mut *self.state.lock().await, State::Ended) {
            State::Open(_) if self.is_outdated.load(Ordering::Relaxed) => {
                Err(retryable("an undeclared key expired during the transaction"))
            }
            State::Open(open) => Ok(open),
            State::Failed(error) => Err(error),
            State::Ended => Err(ended()),
        }
    }

    pub(super) async fn has_ended(&self) -> bool {
        matches!(*self.state.lock().await, State::Ended)
    }
}

#[async_trait]
impl OpenTransaction for Local {
    async fn run(&self, name: &Arc<[u8]>, command: Command) -> Result<Answer> {
        let mut state = self.state.lock().await;
        let State::Open(open) = &mut *state else {
            return Err(ended());
        };
        if command.is_skipped_on_standby(&*self.store) {
            return Ok(Answer::value(()));
        }
        if let Command::Build(step) = &command
            && !matches!(step, BuildCommand::Unfence { .. })
        {
            record_build(&*self.store, name);
        }
        let ran = open.run(&*self.store, name, command, self.env()).await;
        if let Err(error) = &ran {
            *state = State::Failed(failed(error));
        }
        ran
    }

    async fn try_lock(&self, name: &Arc<[u8]>) -> Result<bool> {
        let mut open = self.open().await?;
        match open.try_lock(&*self.store, name).await {
            Ok(true) => {
                // Only the commit fails, so that the caller can begin again with all its names.
                let has_expired = self.has_expired(&mut open, [name.clone()]).await?;
                self.is_outdated.fetch_or(has_expired, Ordering::Relaxed);
                Ok(true)
            }
            // The caller begins again with this name, and so across buckets.
            Err(DbaError::Apart { .. }) if may_span_buckets(&*self.store) => Ok(false),
            locked => locked,
        }
    }

    async fn freeze_time(&self) {
        self.freeze_at(self.env.clock.now_ms()).await;
    }

    async fn discard_writes(&self) -> Result<()> {
        if let State::Open(open) = &mut *self.state.lock().await {
            open.clear();
        }
        Ok(())
    }

    async fn commit(&self) -> Result<()> {
        match self.end().await?.submit(&*self.store, Vec::new(), &self.env).await? {
            Some(submitted) => submitted.await,
            None => Ok(()),
        }
    }
}

/// Returns the error of a transaction after one of its commands failed with `error`. A conflict stays a conflict.
pub(crate) fn failed(error: &DbaError) -> DbaError {
    if let DbaError::Changed { name } = error {
        return DbaError::Changed { name: name.clone() };
    }
    let advice = match error {
        // These have their own advice.
        DbaError::Limit(LimitError { what: TRANSACTION_BUCKETS | CROSS_BUCKET_SIZE, .. }) => "",
        DbaError::Limit(_) => "; run a command on a large key alone",
        _ => "",
    };
    DbaError::Ring {
        operation: "a transaction",
        reason: format!("one of its commands failed: {error}{advice}"),
        outcome: Outcome::NotApplied,
        is_retryable: error.is_retryable(),
    }
}
