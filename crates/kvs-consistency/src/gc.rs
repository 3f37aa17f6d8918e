//! The garbage collector, which deletes the rows that no header refers to.
//!
//! Deleting or clearing a large entity writes only its header, and expiry writes nothing. So each store repeatedly walks
//! its entities, and does three things for each:
//!
//! 1. It runs the type's [`Cleanup`](LifecycleStep::Cleanup) command, if there is one, for the rows of removed items.
//! 2. It [sweeps](execute::sweep) the rows of deleted and expired entities of that name.
//! 3. It [deletes](execute::reclaim_replies) the replies of idempotency keys whose windows have passed.
//!
//! All go through the entity's lock and the replicated log, like any other write. The walk keeps no state that a restart
//! or a failover could lose.
//!
//! The same walk lets the [`Courier`] find the entities that have entries for a feed, and adds their missing [timers].

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::stream::{StreamExt, iter};
use kvs_core::entity::operation::LifecycleStep;
use kvs_core::entity::{EntityName, Place, Scope, Survey};
use kvs_core::env::{Background, Env};
use kvs_core::internal::RecentBuilds;
use kvs_core::internal::key_events::Topic;
use kvs_core::{CallOptions, EntityStore};
use kvs_macros::boxed;
use tokio::task::yield_now;

use crate::execute;
use crate::expiry_timers;
use crate::outbox::Courier;
use crate::registry::{Command, DataType, Failure, remnants};
use crate::scheduler;
use crate::timers;

/// Roughly how long the walk searches before it pauses.
const TIME_SLICE: Duration = Duration::from_millis(10);
/// After a search without garbage, the pause is this many times as long. After deleting, it is equally long.
const IDLE_PAUSE_FACTOR: u32 = 50;
/// The pause between two walks.
const WALK_INTERVAL: Duration = Duration::from_secs(10);
/// The pause between two checks for finished builds.
const BUILDS_INTERVAL: Duration = Duration::from_secs(2);
/// The number of entities in one step, which blocks other tasks on the same thread.
const STEP_ENTITIES: usize = 250;
/// The number of entities that are collected concurrently.
const CONCURRENCY: usize = 32;

/// Starts the garbage collector, and the timers in a task of their own so that a large deletion can't delay them.
pub(crate) fn start<P>(
    store: &Arc<dyn EntityStore>,
    courier: Courier,
    env: &Env,
    pause: fn(Duration) -> P,
) -> [Background; 4]
where
    P: Future<Output = io::Result<()>> + Send + 'static,
{
    let (store, courier) = (Arc::downgrade(store), Arc::new(courier));
    let timers = scheduler::run(store.clone(), courier.clone(), env.clone(), pause);
    let replaced = sweep_replaced(store.clone(), env.clone(), pause);
    let backfill = backfill_expiry_timers(store.clone(), pause);
    [
        Background::run(run(store, courier, env.clone(), pause)),
        Background::run(replaced),
        Background::run(timers),
        Background::run(backfill),
    ]
}

/// Sweeps entities soon after their builds. A ranking may be replaced many times during one walk.
async fn sweep_replaced<P: Future<Output = io::Result<()>>>(
    store: Weak<dyn EntityStore>,
    env: Env,
    pause: fn(Duration) -> P,
) {
    while pause(BUILDS_INTERVAL).await.is_ok()
        && let Some(store) = store.upgrade()
    {
        let (store, env) = (&*store, &env);
        let names =
            store.transactions().builds().map(RecentBuilds::take_finished).unwrap_or_default();
        let _no_restore = store.catalog().block_restores().await;
        let sweep =
            |name| async move { drop(execute::sweep(store, &name, || env.clock.now_ms()).await) };
        iter(names).for_each_concurrent(CONCURRENCY, sweep).await;
    }
}

/// Adds the missing [expiry timers](expiry_timers) once they are wanted, much sooner than the walk would.
async fn backfill_expiry_timers<P: Future<Output = io::Result<()>>>(
    store: Weak<dyn EntityStore>,
    pause: fn(Duration) -> P,
) {
    let events = scheduler::key_events(&store);
    loop {
        events.wanted(Topic::Expiries).await;
        let mut next = Some(Place::default());
        while let Some((cursor, store)) = next.zip(store.upgrade()) {
            let _no_restore = store.catalog().block_restores().await;
            let survey = store.catalog().survey(&cursor, STEP_ENTITIES).await.unwrap_or_default();
            repair_expiry_timers(&*store, survey.expiring).await;
            next = survey.next;
            yield_now().await;
        }
        while events.is_wanted(Topic::Expiries) {
            if pause(BUILDS_INTERVAL).await.is_err() {
                return;
            }
        }
    }
}

async fn repair_expiry_timers(store: &dyn EntityStore, names: Vec<Vec<u8>>) {
    if expiry_timers::are_kept(store) {
        let repair =
            |name: Vec<u8>| async move { drop(expiry_timers::repair(store, name.into()).await) };
        iter(names).for_each_concurrent(CONCURRENCY, repair).await;
    }
}

/// Collects garbage for as long as the store exists. `pause` waits between the steps.
async fn run<P>(
    store: Weak<dyn EntityStore>,
    courier: Arc<Courier>,
    env: Env,
    pause: impl Fn(Duration) -> P + Send + Sync,
) where
    P: Future<Output = io::Result<()>> + Send,
{
    let (mut cursor, mut delay) = (Place::default(), WALK_INTERVAL);
    while pause(delay).await.is_ok() {
        let Some(store) = store.upgrade() else { return };
        let started = env.clock.monotonic();
        let elapsed = || env.clock.monotonic().saturating_sub(started);
        let (found_garbage, next) = loop {
            match step(&*store, &courier, &cursor, &env).await {
                (false, Some(next)) if elapsed() < TIME_SLICE => {
                    cursor = next;
                    yield_now().await;
                }
                result => break result,
            }
        };
        delay = match next {
            None => WALK_INTERVAL,
            Some(_) if found_garbage => elapsed(),
            Some(_) => elapsed() * IDLE_PAUSE_FACTOR,
        };
        cursor = next.unwrap_or_default();
    }
}

/// Runs one whole walk of the garbage collector now, without pauses. An entity that fails is left to the next walk.
///
/// An [`Executor`](crate::Executor) collects garbage in the background. Call this to reclaim space before a compaction, or
/// in a process that exits soon.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::{Executor, collect_garbage};
/// # use kvs_core::{CallOptions, Dba, RowKind, Scan, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = Arc::new(Store::memory().rows(RowKind::Entity));
/// let store = Arc::new(LocalEntities::new(rows.clone()));
/// let kvs = Executor::local(store.clone(), Env::system());
/// kvs.feed::<u64>("moves").add_all(&[7; 1_000]).await?;
/// kvs.remove("moves", &CallOptions::default()).await?;
///
/// collect_garbage(&*store, &Env::system()).await;
/// assert!(rows.scan(b"moves", &Scan::all()).await?.is_empty());
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
#[boxed]
pub async fn collect_garbage(store: &dyn EntityStore, env: &Env) {
    let mut next = Some(Place::default());
    while let Some(cursor) = next {
        (_, next) = step(store, &Courier::default(), &cursor, env).await;
    }
}

/// Collects the garbage of the next entities. Returns whether there was any, and where to continue. Failures are left to
/// the next walk.
pub(crate) async fn step(
    store: &dyn EntityStore,
    courier: &Courier,
    cursor: &Place,
    env: &Env,
) -> (bool, Option<Place>) {
    let _no_restore = store.catalog().block_restores().await;
    let Survey { gone, live, expiring, next, .. } =
        match store.catalog().survey(cursor, STEP_ENTITIES).await {
            Ok(survey) => survey,
            // One unreadable bucket must not keep the walk from the others.
            Err(_) => {
                let next = cursor.part.saturating_add(1);
                let parts = store.change_logs().logs().len();
                return (false, ((next as usize) < parts).then(|| Place::part(next)));
            }
        };
    repair_expiry_timers(store, expiring).await;
    let gone = gone.into_iter().map(|name| (name, None));
    let live = live.into_iter().map(|EntityName { name, kind }| (name, Some(kind)));
    let entities: Vec<_> = gone.chain(live).collect();
    let results = iter(entities).map(|(name, kind)| async move {
        let (name, data_type) = (Arc::from(name), kind.as_deref().and_then(DataType::named));
        if kind.is_some() && data_type.is_none() {
            return false;
        }
        let with_outbox = match data_type {
            Some(data_type) => data_type.due_ms.map(|_| data_type),
            None => remnants::type_at(store, &name).await.ok().flatten(),
        };
        if let Some(data_type) = with_outbox
            && courier.visit(store, &name, data_type, env).await.is_ok()
        {
            timers::repair(store, &name).await.ok();
        }
        let cleanup = data_type.and_then(|it| (it.lifecycle)(LifecycleStep::Cleanup));
        let is_cleaned = match cleanup {
            Some(cleanup) => clean_up(store, &name, cleanup, env).await.unwrap_or(false),
            None => false,
        };
        let reclaimed = execute::reclaim_replies(store, &name, env.clock.confirmed_ms()).await;
        let is_cleaned = reclaimed.unwrap_or(false) || is_cleaned;
        execute::sweep(store, &name, || env.clock.now_ms()).await.unwrap_or(false) || is_cleaned
    });
    let results: Vec<_> = results.buffer_unordered(CONCURRENCY).collect().await;
    (results.contains(&true), next)
}

/// Runs a type's cleanup command until it is done. Returns whether there was any garbage.
async fn clean_up(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    cleanup: Command,
    env: &Env,
) -> Result<bool, Failure> {
    // A dry run needs neither the entity's lock nor the ownership of its bucket.
    let (dry_run, options) =
        (Arc::new(Scope::dry_run(name.clone(), store.rows())), CallOptions::default());
    cleanup.clone().apply(dry_run.clone(), name, &options, env).await?;
    let has_garbage = !dry_run.take().is_empty();
    let mut has_more = has_garbage;
    while has_more {
        let reply = execute::run(store, name.clone(), &cleanup, &options, env).await?;
        (_, has_more) = reply.take::<(u64, bool)>()?;
        yield_now().await;
    }
    Ok(has_garbage)
}
