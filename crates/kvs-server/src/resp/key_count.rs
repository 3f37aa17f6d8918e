//! How many keys there are, for those who ask every second.
//!
//! Counting reads every key, so it runs in the background with pauses, and callers get the last result.

use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs::entities::Executor;
use kvs::env::{Background, Env};
use kvs::{DbaError, Kvs};

/// Nobody counts again for so many times as long as the last count took.
const PAUSE: u32 = 50;

/// The last count of keys.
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
    /// `None` if they could not be counted.
    count: Option<Count>,
    /// When to count again, by the monotonic clock.
    next: Duration,
}

impl KeyCounter {
    /// How many keys there were at the last count. The next one begins in the background if it is time.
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
