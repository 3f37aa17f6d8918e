//! The [timers](crate::timers) that report expired keys. They are added only while [`Topic::Expiries`] has a subscriber.
//!
//! Their keys end with one more byte, a [`Kind`]. A write that changes a TTL moves the timer in the same log entry.
//!
//! A store without a subscriber still deletes an obsolete timer, because a deleted key looks like one that the engine has dropped.
//! That costs no read in a log that is [known to have no timers](note_timers).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::entity::changelog::EmptyCache;
use kvs_core::entity::{Begun, Rows, Turn, header};
use kvs_core::internal::key_events::Topic;
use kvs_core::{Batch, CallOptions, DbaError, EntityStore, Result};

use crate::timers::{self, LogWrites};

/// How long a timer waits for the lock of its key.
const BUSY_KEY_WAIT: Duration = Duration::from_millis(250);

#[derive(Clone, Copy)]
enum Kind {
    /// The key expires at the due time, unless its header says otherwise.
    Pending = 1,
    /// The key has expired, and was created again before its timer ran.
    Expired = 2,
}

fn key(due_ms: u64, name: &[u8], kind: Kind) -> Vec<u8> {
    [timers::key(due_ms, name), vec![kind as u8]].concat()
}

/// Returns whether the store keeps expiry timers now.
pub(crate) fn are_kept(store: &dyn EntityStore) -> bool {
    store
        .as_change_logs()
        .and_then(|logs| logs.key_events())
        .is_some_and(|it| it.is_wanted(Topic::Expiries))
}

/// Returns `false` if the log of the entity `name` is known to have no expiry timer.
fn may_exist(store: &dyn EntityStore, name: &[u8]) -> bool {
    store.as_change_logs().is_some_and(|logs| {
        logs.key_events().is_some() && !logs.timer_cache(name).is_some_and(EmptyCache::is_empty)
    })
}

/// Returns `false` if `writes` to the entity `name` need no [`update`]. Unlike [`may_move`], it reads nothing.
pub(crate) fn may_need_update(
    store: &dyn EntityStore,
    name: &[u8],
    may_have_had_ttl: bool,
    writes: &Batch,
) -> bool {
    (are_kept(store) || may_have_had_ttl && may_exist(store, name))
        && written_expiry(writes).is_some()
}

/// Records in a log's `cache` whether a scan has found any timer. If the scan misses one that is being written, the next scan
/// corrects that.
pub(crate) fn note_timers(store: &dyn EntityStore, cache: EmptyCache<'_>, has_timers: bool) {
    if has_timers || are_kept(store) { cache.invalidate() } else { cache.set_empty() }
}

/// Returns the write that adds `timer`.
fn put(store: &dyn EntityStore, name: &[u8], timer: Vec<u8>) -> Batch {
    if let Some(cache) = store.change_logs().timer_cache(name) {
        cache.invalidate();
    }
    Batch::new().put(timer, name)
}

/// Reads the entity's header, even an expired one unless the engine has dropped it.
async fn last_header(store: &dyn EntityStore, name: &[u8]) -> Result<Option<Vec<u8>>> {
    Rows::new(store.transactions().rows_at(0), name).header().await
}

/// Returns the entity's expiry time after `writes`, if they change its header.
fn written_expiry(writes: &Batch) -> Option<Option<u64>> {
    let written = writes.ops().iter().rfind(|op| *op.clustering() == header::CLUSTERING)?;
    Some(written.value().and_then(header::expires_at_ms))
}

/// Returns whether `writes` to a locked entity, whose header is `current`, may need an [`update`]. It never waits.
pub(crate) fn may_move(
    store: &dyn EntityStore,
    name: &[u8],
    current: Option<&[u8]>,
    writes: &Batch,
) -> bool {
    let Some(after) = written_expiry(writes) else { return false };
    if !are_kept(store) {
        let before = current.and_then(header::expires_at_ms).filter(|it| Some(*it) != after);
        let Some(due_ms) = before.filter(|_| may_exist(store, name)) else { return false };
        let (log, timer) = (store.change_logs().log_of(name), key(due_ms, name, Kind::Pending));
        let found = log.and_then(|log| store.rows().try_get_once(&log, &timer));
        return !matches!(found, Some(Ok(None)));
    }
    let differs = |before: Option<&[u8]>| before.and_then(header::expires_at_ms) != after;
    if current.is_some() {
        return differs(current);
    }
    // An entity that has expired may still have its timer.
    match store.transactions().rows_at(0).try_get(name, &header::CLUSTERING) {
        Some(Ok(last)) => differs(last.as_deref()),
        _ => true,
    }
}

/// Adds to `log_writes` what moves the timer of a locked entity. Call it before its `writes` are submitted. `rows` must see the
/// same time as the command.
pub(crate) async fn update(
    store: &dyn EntityStore,
    rows: Rows,
    writes: &Batch,
    log_writes: &mut LogWrites,
) -> Result<()> {
    let name = rows.name();
    let Some((after, log)) = written_expiry(writes).zip(store.change_logs().log_of(name)) else {
        return Ok(());
    };
    let before = last_header(store, name).await?.as_deref().and_then(header::expires_at_ms);
    if before == after {
        return Ok(());
    }
    if !are_kept(store) {
        if let Some(pending) = before.map(|due_ms| key(due_ms, name, Kind::Pending))
            && Rows::new(store.rows(), &log).row(&pending).await?.is_some()
        {
            timers::add(log_writes, log, Batch::new().delete(pending).making_room());
        }
        return Ok(());
    }
    let mut batch = Batch::new();
    if let Some(due_ms) = before {
        let pending = key(due_ms, name, Kind::Pending);
        if rows.header().await?.is_none()
            && Rows::new(store.rows(), &log).row(&pending).await?.is_some()
        {
            batch = batch.put(key(due_ms, name, Kind::Expired), name);
        }
        batch = batch.delete(pending);
    }
    if let Some(due_ms) = after {
        batch.extend(put(store, name, key(due_ms, name, Kind::Pending)));
    }
    timers::add(log_writes, log, batch.making_room());
    Ok(())
}

/// Adds the timer of an entity that got its TTL while there was no subscriber.
pub(crate) async fn repair(store: &dyn EntityStore, name: Arc<[u8]>) -> Result<()> {
    if let Some(log) = store.change_logs().log_of(&name)
        && missing(store, &log, &name).await?.is_some()
        && let Begun::Turn(turn) = store.begin(name.clone(), &CallOptions::default()).await?
        && let Some(timer) = missing(store, &log, &name).await?
    {
        let writes = vec![(log, put(store, &name, timer))];
        store.transactions().submit_all(turn, writes, Vec::new()).await?;
    }
    Ok(())
}

/// Returns the key of the timer that the entity lacks.
async fn missing(store: &dyn EntityStore, log: &[u8], name: &[u8]) -> Result<Option<Vec<u8>>> {
    let header = Rows::new(store.rows(), name).header().await?;
    let Some(due_ms) = header.as_deref().and_then(header::expires_at_ms) else { return Ok(None) };
    let timer = key(due_ms, name, Kind::Pending);
    Ok(Rows::new(store.rows(), log).row(&timer).await?.is_none().then_some(timer))
}

/// A due timer's key, and the name of its entity.
pub(crate) type Due = (Vec<u8>, Arc<[u8]>);

/// Reports the keys of these timers that have expired, and then deletes the timers in one write.
///
/// A busy key holds up no other. Its timer runs separately, or is left to the next check.
pub(crate) async fn run(store: &dyn EntityStore, log: &Arc<[u8]>, timers: &[Due]) -> Result<()> {
    let (transactions, options) = (store.transactions(), CallOptions::default());
    // A former owner must not report keys whose TTLs have changed since.
    transactions.submit_all(lock(store, log, &options).await?, Vec::new(), Vec::new()).await?;

    let (mut turn, mut locked) = (lock(store, log, &options).await?, BTreeSet::new());
    let (mut free, mut busy) = (Vec::new(), Vec::new());
    for timer @ (_, name) in timers {
        // A key that was restored from another ring may be in the wrong bucket, and has no lock.
        if !is_in(store, log, name)
            || locked.contains(name)
            || transactions.try_extend(&mut turn, name).await?
        {
            locked.insert(name);
            free.push(timer);
        } else {
            busy.push(timer);
        }
    }
    let reported = report(store, log, &free, turn).await;
    let (options, briefly) = (&options, &options.clone().deadline(BUSY_KEY_WAIT));
    let separately = busy.iter().map(|timer| async move {
        // A deadline covers the commit too, which must not fail after the event is out.
        drop(lock(store, &timer.1, briefly).await?);
        report(store, log, &[timer], lock(store, &timer.1, options).await?).await
    });
    join_all(separately).await;
    reported
}

async fn lock(store: &dyn EntityStore, name: &Arc<[u8]>, options: &CallOptions) -> Result<Turn> {
    match store.transactions().begin_all([name.clone()].into(), options).await? {
        Begun::Turn(turn) => Ok(turn),
        Begun::Done(_) => {
            Err(DbaError::Unsupported { operation: "a command id", on: "for a timer" })
        }
    }
}

fn is_in(store: &dyn EntityStore, log: &Arc<[u8]>, name: &[u8]) -> bool {
    store.change_logs().log_of(name).as_ref() == Some(log)
}

async fn report(
    store: &dyn EntityStore,
    log: &Arc<[u8]>,
    timers: &[&Due],
    turn: Turn,
) -> Result<()> {
    let (rows, mut deletes, mut expired) = (Rows::new(store.rows(), log), Batch::new(), Vec::new());
    for (timer, name) in timers {
        if rows.row(timer).await?.is_none() {
            continue;
        }
        let is_its_timer = |header: Vec<u8>| {
            header::expires_at_ms(&header)
                .is_some_and(|due_ms| key(due_ms, name, Kind::Pending) == *timer)
        };
        if is_in(store, log, name)
            && (timer.ends_with(&[Kind::Expired as u8])
                || last_header(store, name).await?.is_none_or(is_its_timer))
        {
            expired.push(name);
        }
        deletes = deletes.delete(timer.clone());
    }
    // While writes are blocked, the events would be repeated with each check.
    store.check_writable()?;
    if let Some(events) = store.change_logs().key_events() {
        expired.into_iter().for_each(|name| events.publish(Topic::Expiries, name, "expired"));
    }
    let writes = vec![(log.clone(), deletes.making_room())];
    store.transactions().submit_all(turn, writes, Vec::new()).await
}
