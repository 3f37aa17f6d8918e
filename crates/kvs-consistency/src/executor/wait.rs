//! Waiting for a change to a key of any type.
//!
//! A reader subscribes to one or more names, reads, and reads again after each notification. Notifications carry no
//! data, and may be spurious. The subscription is an entry in a table in the reader's process
//! (`kvs-core/src/notify.rs`). What notifies that table depends on the store:
//!
//! - An embedded store notifies it after each write.
//! - A node subscribes at every replica of the name's bucket (`kvs-rng/src/log/notify`).
//! - A client subscribes at one server (`kvs-client/src/subscription.rs`).

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::try_unfold;
use kvs_core::entity::Changed;
use kvs_core::env::Backoff;
use kvs_core::{BoxStream, DbaError};
use tokio::time::timeout;

use super::Executor;
use crate::routing::Entities;
use crate::routing::database::{split_view, stored_name};

/// The delays between polls or retries.
const BACKOFF: Backoff = Backoff::from_millis(20, 500);
/// How often [`Waiter::states`] reads without a commit.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Waits for commits to a set of entities; see [`Executor::waiter`].
pub struct Waiter {
    entities: Arc<dyn Entities>,
    /// The stored names.
    names: Vec<Arc<[u8]>>,
    /// `None` while the store doesn't report commits.
    subscription: Option<Changed>,
    /// The delay before the next poll or retry. Callers reset it after a read has found something new.
    pub(crate) backoff: Backoff,
}

impl Executor {
    /// Returns a [`Waiter`] for changes to any of these entities, whatever their types.
    ///
    /// Create the waiter first, then [read](Waiter::read), and read again each time [`changed`](Waiter::changed) returns. With linearizable reads,
    /// that loop misses no commit, on any node and across failovers. A waiter holds no lock and sends no query.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let goals = kvs.register::<i64>("goals");
    /// let mut waiter = kvs.waiter(["goals", "cards"]);
    /// let first_goal = async {
    ///     while goals.get().await?.is_none() {
    ///         waiter.changed().await;
    ///     }
    ///     Ok(())
    /// };
    /// tokio::try_join!(first_goal, goals.increment(1))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn waiter(&self, names: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Waiter {
        Waiter::new(self.0.clone(), names.into_iter().map(Into::into).collect())
    }
}

impl Waiter {
    pub(super) fn new(entities: Arc<dyn Entities>, names: Vec<Vec<u8>>) -> Self {
        let (database, entities) = split_view(&entities);
        // An invalid name never changes, and a server would refuse the subscription that it shares with other waiters.
        let names = names.iter().filter_map(|name| stored_name(database, name).ok()).collect();
        let mut waiter = Self { entities, names, subscription: None, backoff: BACKOFF };
        waiter.subscribe();
        waiter
    }

    fn subscribe(&mut self) {
        let Some(changes) = self.entities.changes() else { return };
        let subscription = self.subscription.insert(changes.subscribe());
        for name in &self.names {
            subscription.add(name);
        }
    }

    /// Waits until one of the entities may have changed since the waiter was created, or since the last call. Cancel-safe.
    ///
    /// It can return without a change, for example after a failover. If the store reports no commits, it just sleeps, for up to
    /// 500 ms. An entity that expires causes no wake-up until it is garbage-collected.
    pub async fn changed(&mut self) {
        match &mut self.subscription {
            Some(subscription) => subscription.next().await,
            None => {
                self.backoff.wait().await;
                // A client can subscribe only inside a runtime.
                self.subscribe();
            }
        }
    }

    /// Runs a read of this waiter. Only a few such reads run at once, so that thousands of woken waiters don't delay other commands.
    ///
    /// # Errors
    /// Returns the error of `read`.
    pub async fn read<T, E>(
        &self,
        read: impl Future<Output = Result<T, E>> + Send + 'static,
    ) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<DbaError> + Send + 'static,
    {
        match self.entities.read_throttle() {
            Some(throttle) => throttle.run(read).await,
            None => read.await,
        }
    }

    /// Streams the results of `read`: the current one, and then each different one. It may skip intermediate states.
    ///
    /// It reads after each commit, and every five seconds to notice an expiry or the start of a board's period. It retries
    /// the errors for which `is_retryable` is true, and ends with any other.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// use futures_util::TryStreamExt;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{DbaError, RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let goals = kvs.feed::<String>("goals");
    /// let count = move || {
    ///     let goals = goals.clone();
    ///     async move { goals.len().await }
    /// };
    /// let mut counts = kvs.waiter(["goals"]).states(count, DbaError::is_retryable);
    /// assert_eq!(counts.try_next().await?, Some(0));
    /// kvs.feed("goals").add(&"Saka".to_owned()).await?;
    /// assert_eq!(counts.try_next().await?, Some(1));
    /// # Ok::<(), DbaError>(()) }).unwrap();
    /// ```
    pub fn states<T, E, F>(
        self,
        read: impl Fn() -> F + Send + 'static,
        is_retryable: fn(&E) -> bool,
    ) -> BoxStream<'static, T, E>
    where
        T: Clone + PartialEq + Send + 'static,
        E: From<DbaError> + Send + 'static,
        F: Future<Output = Result<T, E>> + Send + 'static,
    {
        Box::pin(try_unfold((self, read, None), move |(mut waiter, read, known)| async move {
            let mut is_current = known.is_some();
            loop {
                if is_current {
                    let _ = timeout(RECHECK_INTERVAL, waiter.changed()).await;
                }
                let state = read();
                is_current = match waiter.read(state).await {
                    Ok(state) if known.as_ref() == Some(&state) => true,
                    Ok(state) => {
                        waiter.backoff.reset();
                        return Ok(Some((state.clone(), (waiter, read, Some(state)))));
                    }
                    Err(error) if is_retryable(&error) => false,
                    Err(error) => return Err(error),
                };
                if !is_current {
                    waiter.backoff.wait().await;
                }
            }
        }))
    }
}
