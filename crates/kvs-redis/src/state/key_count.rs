//! A cached key count for monitoring tools that poll `INFO`.
//!
//! Counting reads every key, so it runs in the background with pauses, and callers get the last result.

use std::sync::Arc;
use std::time::Duration;

use kvs::entities::KeyCount;
use kvs::env::{Background, Env};
use kvs::{Database, Kvs};
use parking_lot::Mutex;

/// The pause between counts, as a multiple of the last count's duration.
const PAUSE: u32 = 50;

/// Counts keys in the background and caches the result.
#[derive(Debug, Default)]
pub(crate) struct KeyCounter {
    last: Arc<Mutex<Last>>,
    counting: Mutex<Option<Background>>,
}

#[derive(Debug, Default)]
struct Last {
    /// The databases that could be counted.
    counts: Vec<(Database, KeyCount)>,
    /// When to count again, on the monotonic clock.
    next: Duration,
}

impl KeyCounter {
    /// Returns the last count of database 0 and of each other one that has keys. Starts a new count in the background if
    /// it is due.
    pub(crate) fn counts(&self, kvs: &Kvs, env: &Env) -> Vec<(Database, KeyCount)> {
        let (begin, mut last) = (env.clock.monotonic(), self.last.lock());
        if begin >= last.next {
            last.next = Duration::MAX;
            let (entities, clock, last) =
                (kvs.entities().clone(), env.clock.clone(), self.last.clone());
            *self.counting.lock() = Some(Background::run(async move {
                let mut counts = Vec::new();
                for database in Database::all() {
                    let count = entities.database(database).count().await.ok();
                    counts.extend(
                        count
                            .filter(|it| it.keys > 0 || database.is_zero())
                            .map(|it| (database, it)),
                    );
                }
                let end = clock.monotonic();
                let pause = end.saturating_sub(begin).saturating_mul(PAUSE);
                *last.lock() = Last { counts, next: end.saturating_add(pause) };
            }));
        }
        last.counts.clone()
    }
}
