//! Garbage collection of the rows that entities leave behind.
//!
//! Clearing a feed, sorted set, leaderboard or table only changes its header, and nothing at all is written when a hash
//! expires. So each store walks through its entities again and again, and runs the cleanup command of those that have
//! garbage. The walk keeps no state that a restart or a failover could lose.
//!
//! The rows of an expired hash are deleted by the command that continues its removal, which leaves a
//! new hash of the same name alone.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::stream::{StreamExt, iter};
use kvs_core::entity::header::OUTLASTING;
use kvs_core::entity::operation::LifecycleStep;
use kvs_core::entity::{EntityName, Place, Scope, Survey};
use kvs_core::env::Env;
use kvs_core::{CallOptions, EntityStore, Scan};
use tokio::task::yield_now;

use crate::execute;
use crate::registry::{Command, DataType, Failure};

/// How long the walk runs without a rest, roughly.
const LOOK: Duration = Duration::from_millis(10);
/// It rests this many times as long as it has searched, and as long as it has deleted.
const REST: u32 = 50;
/// The pause between two walks.
const EVERY: Duration = Duration::from_secs(10);
/// How many entities are looked at in one step, which holds up others on the same thread.
const LOOKED_AT: usize = 250;
/// How many entities are cleaned up concurrently.
const CONCURRENCY: usize = 32;

/// Collects garbage for as long as the store exists. `pause` waits between the steps.
pub(crate) async fn run<P>(
    store: Weak<dyn EntityStore>,
    env: Env,
    pause: impl Fn(Duration) -> P + Send + Sync,
) where
    P: Future<Output = io::Result<()>> + Send,
{
    let (mut place, mut rest) = (Place::default(), EVERY);
    while pause(rest).await.is_ok() {
        let Some(store) = store.upgrade() else { return };
        let began = env.clock.monotonic();
        let took = || env.clock.monotonic().saturating_sub(began);
        let (is_found, next) = loop {
            match step(&*store, &place, &env).await {
                (false, Some(next)) if took() < LOOK => {
                    place = next;
                    yield_now().await;
                }
                stepped => break stepped,
            }
        };
        rest = match next {
            None => EVERY,
            Some(_) if is_found => took(),
            Some(_) => took() * REST,
        };
        place = next.unwrap_or_default();
    }
}

/// Collects the garbage of the next entities. Returns whether there was any, and where to continue. Failures are left to
/// the next walk.
pub(crate) async fn step(
    store: &dyn EntityStore,
    place: &Place,
    env: &Env,
) -> (bool, Option<Place>) {
    let _unloaded = store.unloaded().await;
    let Survey { gone, live, next, .. } = match store.survey(place, LOOKED_AT).await {
        Ok(survey) => survey,
        // One unreadable part must not keep the walk from the others.
        Err(_) => {
            let next = place.part.saturating_add(1);
            return (false, ((next as usize) < store.ledgers().len()).then(|| Place::part(next)));
        }
    };
    let gone = gone.into_iter().map(|name| (name, None));
    let live = live.into_iter().filter_map(|EntityName { name, kind }| {
        Some((name, Some((DataType::named(&kind)?.lifecycle)(LifecycleStep::Cleanup)?)))
    });
    let entities: Vec<_> = gone.chain(live).collect();
    let collecting = iter(entities).map(|(name, cleanup)| async move {
        match cleanup {
            Some(cleanup) => clean_up(store, name.into(), cleanup, env).await,
            None => clear(store, name.into(), env).await,
        }
    });
    let collected: Vec<_> = collecting.buffer_unordered(CONCURRENCY).collect().await;
    (collected.into_iter().any(|collected| collected.unwrap_or(false)), next)
}

/// Runs an entity's cleanup to its end. Returns whether there was any garbage.
async fn clean_up(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    cleanup: Command,
    env: &Env,
) -> Result<bool, Failure> {
    // A dry run needs neither the entity's lock nor the ownership of its bucket.
    let (dry_run, options) =
        (Arc::new(Scope::new(name.clone(), store.rows())), CallOptions::default());
    cleanup.clone().apply(dry_run.clone(), &name, &options, env).await?;
    if dry_run.take().is_empty() {
        return Ok(false);
    }
    loop {
        let cleaned = execute::run(store, name.clone(), &cleanup, &options, env).await?;
        let (_rows, more): (u64, bool) = cleaned.take()?;
        if !more {
            return Ok(true);
        }
    }
}

/// Deletes what is left of a hash, and tells whether there was anything.
async fn clear(store: &dyn EntityStore, name: Arc<[u8]>, env: &Env) -> Result<bool, Failure> {
    if store.rows().scan(&name, &Scan::prefix([OUTLASTING]).limit(1)).await?.is_empty() {
        return Ok(false);
    }
    let options = CallOptions::default();
    for data_type in DataType::ALL {
        let mut next = (data_type.lifecycle)(LifecycleStep::Sweep);
        while let Some(sweep) = next {
            let reply = execute::run(store, name.clone(), &sweep, &options, env).await?;
            (_, next) = sweep.continuation(reply.into_output()?)?;
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use kvs_collections::hash::HashCommand;
    use kvs_core::codec::Bytes;
    use kvs_core::entity::expiry::{Expiry, ExpiryCondition};
    use kvs_core::entity::{LocalEntities, header};
    use kvs_core::{Dba, Key, RowKind, Store, Value};

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    async fn run<A: Value>(store: &dyn EntityStore, name: &str, env: &Env, it: HashCommand) -> A {
        let (name, options) = (Arc::from(name.as_bytes()), CallOptions::default());
        let answer = execute::run(store, name, &Command::Hash(it), &options, env).await;
        answer.unwrap().take().unwrap()
    }

    #[tokio::test]
    async fn hashes_that_are_gone_leave_nothing() {
        let (env, clock) = Env::manual(1_000, 7);
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let store = LocalEntities::new(rows.clone()).with_clock(env.clock.clone());
        let field = |n: u32| (Bytes(n.to_be_bytes().to_vec()), Bytes(Vec::new()));
        let put =
            |some: std::ops::Range<u32>| HashCommand::Put { fields: some.map(field).collect() };
        for name in ["again", "ended", "headless", "lasting"] {
            for some in [0..3_000, 3_000..6_000] {
                assert_eq!(run::<u64>(&store, name, &env, put(some)).await, 3_000);
            }
            if name != "lasting" {
                let (expiry, condition) = (Expiry::After(HOUR), ExpiryCondition::Always);
                let expire = HashCommand::Expire { expiry, condition };
                assert!(run::<bool>(&store, name, &env, expire).await);
            }
        }
        clock.advance(2 * HOUR);
        rows.delete(&Key::new("headless", header::CLUSTERING)).await.unwrap();
        assert_eq!(run::<u64>(&store, "again", &env, put(7..8)).await, 1);
        let mut place = Some(Place::default());
        while let Some(from) = place {
            place = step(&store, &from, &env).await.1;
        }
        // It is there again after it was found.
        assert!(clear(&store, Arc::from(*b"again"), &env).await.unwrap());
        assert_eq!(run::<u64>(&store, "again", &env, HashCommand::Len).await, 1);
        for (name, expected) in [("again", 2), ("ended", 0), ("headless", 0), ("lasting", 6_001)] {
            let left = rows.scan(name.as_bytes(), &Scan::all().limit(10_000)).await;
            assert_eq!(left.unwrap().len(), expected, "{name}");
        }
    }
}
