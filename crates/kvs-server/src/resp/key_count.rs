//! A cached key count for monitoring tools that poll `INFO`.
//!
//! Counting reads every key, so it runs in the background with pauses, and callers get the last result.

use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs::entities::Executor;
use kvs::env::{Background, Env};
use kvs::{DbaError, Kvs};

/// The pause between counts, as a multiple of the last count's duration.
const PAUSE: u32 = 50;

/// Counts keys in the background and caches the result.
#[derive(Debug, Default)]
pub(crate) struct KeyCounter {
    last: Arc<Mutex<Last>>,
    counting: Mutex<Option<Background>>,
}

/// The result of a count.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Count {
    pub(crate) keys: u64,
    /// The keys with a TTL; unknown on a cluster below feature level 2.
    pub(crate) expiring: Option<u64>,
}

impl Count {
    async fn of(entities: &Executor) -> Option<Self> {
        match entities.count().await {
            Ok(count) => Some(Self { keys: count.keys, expiring: Some(count.expiring) }),
            Err(DbaError::Unsupported { .. }) => {
                let keys = entities.names("").try_fold(0, |count, _| ready(Ok(count + 1)));
                Some(Self { keys: keys.await.ok()?, expiring: None })
            }
            Err(_) => None,
        }
    }
}

#[derive(Debug, Default)]
struct Last {
    /// `None` if the count failed or has not finished yet.
    count: Option<Count>,
    /// When to count again, on the monotonic clock.
    next: Duration,
}

impl KeyCounter {
    /// Returns the last count, and starts a new one in the background if it is due.
    pub(crate) fn count(&self, kvs: &Kvs, env: &Env) -> Option<Count> {
        let (begin, mut last) = (env.clock.monotonic(), locked(&self.last));
        if begin >= last.next {
            last.next = Duration::MAX;
            let (entities, clock, last) =
                (kvs.entities().clone(), env.clock.clone(), self.last.clone());
            *locked(&self.counting) = Some(Background::run(async move {
                let count = Count::of(&entities).await;
                let end = clock.monotonic();
                let pause = end.saturating_sub(begin).saturating_mul(PAUSE);
                *locked(&last) = Last { count, next: end.saturating_add(pause) };
            }));
        }
        last.count
    }
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
