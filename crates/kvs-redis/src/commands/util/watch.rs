//! Waits until one of a blocked command's keys is ready.
//!
//! The wait only reads, so a client that disconnects takes nothing. Clients that compete for the same items queue up, and only
//! the first one watches the key: they are served in order, and a write costs the same however many are waiting.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::{self, BoxStream, SelectAll, StreamExt};
use kvs::entities::Executor;
use kvs::limits::at_most;
use kvs::{Database, DbaError};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::call::Call;

/// The maximum number of keys that one command waits for.
const KEYS_MAX: usize = 1_024;
/// The delay before a key is read again after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Returns the name of the lock that the first client in one of a key's queues holds.
pub(super) fn queue_name(database: Database, key: &[u8], queue: &[u8]) -> Arc<[u8]> {
    [&key.len().to_be_bytes()[..], &database.qualify(key)[..], queue].concat().into()
}

/// The keys that a command waits for, and its timeout.
pub(crate) struct Watch {
    started: Instant,
    timeout: Duration,
    is_eager: bool,
    /// Each stream yields the index of its key whenever the key is ready.
    keys: SelectAll<BoxStream<'static, usize>>,
    /// For each key, whether no other client is ahead in its queue.
    is_first: Vec<Arc<AtomicBool>>,
}

impl Watch {
    /// Starts the timeout of a command with this number of keys.
    pub(crate) fn new(keys: usize, timeout: Duration) -> Result<Self, DbaError> {
        at_most("number of keys of a blocking command", keys, KEYS_MAX)?;
        let (keys, is_first) = (SelectAll::new(), Vec::new());
        Ok(Self { started: Instant::now(), timeout, is_eager: false, keys, is_first })
    }

    /// Takes the first change of each key for a sign that it is ready, which saves a read between nodes. Later changes are checked,
    /// because a pop that finds nothing stores its reply, and that is a change too.
    pub(crate) fn eager(self) -> Self {
        Self { is_eager: true, ..self }
    }

    /// Adds the next key. It is ready whenever `is_ready` returns true while this client is first in the key's queue named
    /// `queue`, if any. The wait outlasts failovers, and a key of another type is not ready.
    pub(crate) fn add<F>(
        &mut self,
        call: &Call,
        key: &[u8],
        queue: Option<&[u8]>,
        is_ready: impl Fn(Executor, Arc<[u8]>) -> F + Send + 'static,
    ) where
        F: Future<Output = Result<bool, DbaError>> + Send + 'static,
    {
        let (index, server, key) = (self.keys.len(), call.server.clone(), Arc::<[u8]>::from(key));
        let entities = server.database(call.database).clone();
        let queue = queue.map(|queue| queue_name(call.database, &key, queue));
        let (is_eager, is_first) = (self.is_eager, Arc::new(AtomicBool::new(false)));
        self.is_first.push(is_first.clone());
        let joined = async move {
            let first_in_line = match &queue {
                Some(queue) => Some(server.messaging.pop_queues.lock(queue).await),
                None => None,
            };
            is_first.store(true, Ordering::Relaxed);
            let waiter = entities.waiter([key.to_vec()]);
            let read = move || is_ready(entities.clone(), key.clone());
            let state = (waiter, read, is_eager, first_in_line);
            stream::unfold(state, move |(mut waiter, read, mut is_eager, guard)| async move {
                loop {
                    let is_ready = read();
                    match waiter.read(is_ready).await {
                        Ok(true) => break,
                        Ok(false) | Err(DbaError::WrongType { .. }) => {
                            waiter.changed().await;
                            if mem::take(&mut is_eager) {
                                break;
                            }
                        }
                        Err(_) => Self::back_off().await,
                    }
                }
                Some((index, (waiter, read, is_eager, guard)))
            })
        };
        self.keys.push(stream::once(joined).flatten().boxed());
    }

    /// Returns whether no other client is ahead in the queue of the key with this index.
    pub(crate) fn is_first(&self, index: usize) -> bool {
        self.is_first.get(index).is_some_and(|is_first| is_first.load(Ordering::Relaxed))
    }

    /// Waits before a command repeats a call that has failed.
    pub(crate) async fn back_off() {
        sleep(RETRY_DELAY).await;
    }

    /// Returns the index of the next key that is ready, or `None` when the [wait ends](Call::block).
    pub(crate) async fn next(&mut self, call: &Call) -> Option<usize> {
        let left = self.timeout.saturating_sub(self.started.elapsed());
        let next_key = async {
            let index = self.keys.next().await;
            // Let the connection read its socket, in case the client has disconnected just before the write.
            yield_now().await;
            index
        };
        call.block(left, next_key).await.flatten()
    }
}
