//! Transactions that lock entities as their commands reach them. A [`LockSet`] takes the locks.

use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::{CallOptions, Result};

use super::{Executor, Transaction};
use crate::protocol::transaction::Unchanged;
use crate::registry::Command;
use crate::reply::Answer;
use crate::transaction::{LockSet, OpenTransaction, refused};

impl Executor {
    /// Like [`transaction_if`](Self::transaction_if), but the transaction also locks any other entity that a command
    /// uses, and expiry sees one frozen time. `names` may be empty.
    ///
    /// If it can't take a lock, or locks an entity that has expired since it began, its commit fails with a
    /// [retryable](kvs_core::DbaError::is_retryable) error. Begin again with the [names](LockSet::names) that it has reached.
    /// A transaction without entities can't take any lock.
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
        let (stored, watched) = self.stored_names(names, unchanged)?;
        let open: Arc<dyn OpenTransaction> = if stored.is_empty() {
            Arc::new(Empty)
        } else {
            self.begin_stored(&stored, &watched, options).await?
        };
        open.freeze_time().await;
        let locks = LockSet::new(stored);
        Ok((Transaction::new(open, Some(locks.clone()), self.selected()), locks))
    }
}

/// A transaction without entities. It has no owner, and so can't take a lock.
struct Empty;

#[async_trait]
impl OpenTransaction for Empty {
    async fn run(&self, _: &Arc<[u8]>, _: Command) -> Result<Answer> {
        Err(refused("the transaction has no entities"))
    }

    async fn commit(&self) -> Result<()> {
        Ok(())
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
    async fn an_undeclared_entity_that_expires_before_its_lock_fails_the_commit() {
        let (env, clock) = Env::manual(1_000, 7);
        let (kvs, options) = (executor(env), CallOptions::default());
        let lease = kvs.register::<u64>("lease");
        lease.set_until(&1, Condition::Always, Expiry::AtMs(2_000)).await.unwrap();
        let (step, _) = kvs.transaction_on_demand(["a"], &Vec::new(), &options).await.unwrap();
        clock.advance(Duration::from_secs(5));
        assert_eq!(lease.get().await.unwrap(), None);
        assert_eq!(step.register::<u64>("lease").get().await.unwrap(), Some(1));
        assert!(step.commit().await.unwrap_err().is_retryable());
    }
}
