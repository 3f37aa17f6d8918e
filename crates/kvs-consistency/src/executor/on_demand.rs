//! Transactions that lock entities as their commands reach them.
//!
//! Waiting for a lock while holding others could deadlock, so such a transaction only tries each further lock. If one is
//! taken, the transaction fails, and the caller begins again with all names so far, which are then locked in order. The
//! set of names grows with each attempt, so two transactions can't keep failing each other.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::limits::{TRANSACTION_OPS_MAX, at_most};
use kvs_core::{CallOptions, DbaError, Outcome, Result};
use parking_lot::Mutex;

use super::{Executor, Transaction};
use crate::protocol::transaction::Unchanged;
use crate::registry::Command;
use crate::reply::Answer;
use crate::transaction::{Names, OpenTransaction, failed};

impl Executor {
    /// Like [`transaction_if`](Self::transaction_if), but the transaction also locks any other entity that a command
    /// uses, and expiry sees one frozen time. `names` may be empty.
    ///
    /// If it can't take a lock, its commit fails with a [retryable](DbaError::is_retryable) error. Begin again with the
    /// [names](LockSet::names) that it has reached. A transaction without entities can't take any lock.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{CallOptions, DbaError, RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let (step, locks) = kvs.transaction_on_demand(["a"], &Vec::new(), &CallOptions::default()).await?;
    /// step.register::<u64>("b").set(&7).await?;
    /// assert!(locks.contains(b"b") && !locks.has_failed());
    /// assert_eq!(locks.names(), [b"a", b"b"]);
    /// step.commit().await?;
    /// # Ok::<(), DbaError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// See [`transaction_if`](Self::transaction_if).
    pub async fn transaction_on_demand(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<(Transaction, LockSet)> {
        let (names, database) =
            (Vec::from_iter(names.into_iter().map(Into::into)), self.selected());
        let all = names.iter().map(Vec::as_slice).chain(unchanged.iter().map(|(name, _)| &**name));
        let stored: Names = all.map(|name| database.qualify(name).into()).collect();
        let mut open = None;
        if !stored.is_empty() {
            let begun = self.transaction_if(names, unchanged, options).await?.open;
            begun.freeze_time().await;
            open = Some(begun);
        }
        let locks = LockSet(Arc::new(Mutex::new(State { names: stored, failure: None })));
        let transaction = Transaction::new(Arc::new(OnDemand { open, locks: locks.clone() }));
        Ok((transaction.in_database(database), locks))
    }
}

/// The entities that a [transaction on demand](Executor::transaction_on_demand) has locked or tried to lock, by their
/// [stored names](kvs_core::Database::qualify). It doesn't keep the transaction open.
#[derive(Clone)]
pub struct LockSet(Arc<Mutex<State>>);

impl UnwindSafe for LockSet {}
impl RefUnwindSafe for LockSet {}

struct State {
    names: Names,
    /// The first reason why the transaction can't commit.
    failure: Option<DbaError>,
}

impl LockSet {
    /// Returns the names in order.
    pub fn names(&self) -> Vec<Vec<u8>> {
        self.0.lock().names.iter().map(|name| name.to_vec()).collect()
    }

    /// Returns whether `name` is one of the names.
    pub fn contains(&self, name: &[u8]) -> bool {
        self.0.lock().names.contains(name)
    }

    /// Returns whether the open transaction can no longer commit. Its commit reports the reason.
    pub fn has_failed(&self) -> bool {
        self.0.lock().failure.is_some()
    }
}

struct OnDemand {
    /// `None` if the transaction has no entities, and therefore no owner.
    open: Option<Arc<dyn OpenTransaction>>,
    locks: LockSet,
}

impl OnDemand {
    /// Returns the transaction once it holds the lock of `name`.
    async fn holding(&self, name: &Arc<[u8]>) -> Result<&dyn OpenTransaction> {
        let count = {
            let state = self.locks.0.lock();
            match (&state.failure, self.open.as_deref()) {
                (Some(error), _) => return Err(failed(error)),
                (None, Some(open)) if state.names.contains(name) => return Ok(open),
                _ => state.names.len(),
            }
        };
        let locked = async {
            at_most("entities in a transaction", count + 1, TRANSACTION_OPS_MAX)?;
            let open = self.open.as_deref().ok_or_else(contended)?;
            open.try_lock(name).await?.then_some(open).ok_or_else(contended)
        };
        let locked = locked.await;
        let mut state = self.locks.0.lock();
        state.names.insert(name.clone());
        locked.map_err(|error| failed(state.failure.get_or_insert(error)))
    }
}

fn contended() -> DbaError {
    DbaError::Ring {
        operation: "a transaction",
        reason: "other commands hold the locks of keys that it didn't declare".to_owned(),
        outcome: Outcome::NotApplied,
        is_retryable: true,
    }
}

#[async_trait]
impl OpenTransaction for OnDemand {
    async fn run(&self, name: &Arc<[u8]>, command: Command) -> Result<Answer> {
        let ran = self.holding(name).await?.run(name, command).await;
        ran.inspect_err(|error| {
            self.locks.0.lock().failure.get_or_insert_with(|| failed(error));
        })
    }

    async fn commit(&self) -> Result<()> {
        let failure = self.locks.0.lock().failure.take();
        match (failure, &self.open) {
            (Some(error), _) => Err(error),
            (None, Some(open)) => open.commit().await,
            (None, None) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kvs_collections::register::Condition;
    use kvs_core::entity::LocalEntities;
    use kvs_core::entity::expiry::Expiry;
    use kvs_core::env::Env;
    use kvs_core::{RowKind, Store};

    use super::*;

    fn executor(env: Env) -> Executor {
        let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
        Executor::local(Arc::new(store.with_clock(env.clock.clone())), env)
    }

    #[tokio::test]
    async fn a_taken_lock_fails_the_whole_transaction() {
        let (kvs, options) = (executor(Env::system()), CallOptions::default());
        let other = kvs.transaction(["c"], &options).await.unwrap();
        let (step, locks) = kvs.transaction_on_demand(["a"], &Vec::new(), &options).await.unwrap();
        step.register::<u64>("b").set(&1).await.unwrap();
        assert!(step.register::<u64>("c").set(&1).await.is_err() && locks.has_failed());
        assert!(step.commit().await.unwrap_err().is_retryable());
        assert_eq!(locks.names(), [b"a", b"b", b"c"]);
        drop(other);
        assert_eq!(kvs.register::<u64>("b").get().await.unwrap(), None);
    }

    #[tokio::test]
    async fn an_undeclared_entity_does_not_expire_during_the_transaction() {
        let (env, clock) = Env::manual(1_000, 7);
        let (kvs, options) = (executor(env), CallOptions::default());
        let lease = kvs.register::<u64>("lease");
        lease.set_until(&1, Condition::Always, Expiry::AtMs(2_000)).await.unwrap();
        let (step, _) = kvs.transaction_on_demand(["a"], &Vec::new(), &options).await.unwrap();
        clock.advance(Duration::from_secs(5));
        assert_eq!(step.register::<u64>("lease").get().await.unwrap(), Some(1));
        step.commit().await.unwrap();
        assert_eq!(lease.get().await.unwrap(), None);
    }
}
