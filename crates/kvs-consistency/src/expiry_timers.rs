//! The [timers](crate::timers) that report expired keys. They are kept only while [`Topic::Expiries`] has a subscriber.
//!
//! Their keys end with one more byte, a [`Kind`]. A write that changes a TTL moves the timer in the same log entry.

use std::sync::Arc;

use kvs_core::entity::{Begun, Rows, header};
use kvs_core::key_events::Topic;
use kvs_core::{Batch, CallOptions, EntityStore, Result};

use crate::timers::{self, LogWrites, log_of};

#[derive(Clone, Copy)]
enum Kind {
    /// The key expires at the due time, unless it has changed while there was no subscriber.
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

/// Reads the entity's header, even an expired one unless the engine has dropped it.
async fn last_header(store: &dyn EntityStore, name: &[u8]) -> Result<Option<Vec<u8>>> {
    Rows::new(store.transactions().rows_at(0), name).header().await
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
    let written = writes.ops().iter().rfind(|op| *op.clustering() == header::CLUSTERING);
    let Some((written, log)) = written.zip(log_of(store, name)) else { return Ok(()) };
    let before = last_header(store, name).await?.as_deref().and_then(header::expires_at_ms);
    let after = written.value().and_then(header::expires_at_ms);
    if before == after {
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
        batch = batch.put(key(due_ms, name, Kind::Pending), name);
    }
    timers::add(log_writes, log, batch.making_room());
    Ok(())
}

/// Adds the timer of an entity that got its TTL while there was no subscriber.
pub(crate) async fn repair(store: &dyn EntityStore, name: Arc<[u8]>) -> Result<()> {
    if let Some(log) = log_of(store, &name)
        && missing(store, &log, &name).await?.is_some()
        && let Begun::Turn(turn) = store.begin(name.clone(), &CallOptions::default()).await?
        && let Some(timer) = missing(store, &log, &name).await?
    {
        let writes = vec![(log, Batch::new().put(timer, &*name))];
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

/// Deletes a due timer, and then reports its key if that has expired.
pub(crate) async fn run(
    store: &dyn EntityStore,
    log: &Arc<[u8]>,
    name: &Arc<[u8]>,
    timer: Vec<u8>,
) -> Result<()> {
    // A timer that was restored from another ring may be in the wrong bucket.
    let is_local = log_of(store, name).as_ref() == Some(log);
    let locked = if is_local { name } else { log };
    let Begun::Turn(turn) = store.begin(locked.clone(), &CallOptions::default()).await? else {
        return Ok(());
    };
    if Rows::new(store.rows(), log).row(&timer).await?.is_none() {
        return Ok(());
    }
    let is_its_timer = |header: Vec<u8>| {
        header::expires_at_ms(&header)
            .is_some_and(|due_ms| key(due_ms, name, Kind::Pending) == timer)
    };
    let has_expired = is_local
        && (timer.ends_with(&[Kind::Expired as u8])
            || last_header(store, name).await?.is_none_or(is_its_timer));
    let writes = vec![(log.clone(), Batch::new().delete(timer).making_room())];
    store.transactions().submit_all(turn, writes, Vec::new()).await?;
    if let Some(events) = store.change_logs().key_events().filter(|_| has_expired) {
        events.publish(Topic::Expiries, name, "expired");
    }
    Ok(())
}
