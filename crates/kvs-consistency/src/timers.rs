//! Stored timers, which say when entities' [outboxes](crate::outbox) are due.
//!
//! ```text
//! ┌────┬───────────────┬──────────────────────┐
//! │ F2 │ due time: u64 │ XXH3-128 of the name │   the name
//! └────┴───────────────┴──────────────────────┘
//! ```
//!
//! A timer is a row in the change log of the entity's bucket, written under the entity's lock. A command that changes the due
//! time moves the timer in the same log entry. A timer is only a hint, and the entity's header decides. The garbage collector's
//! walk adds the timers that older or restored data lacks.

use std::sync::Arc;

use kvs_core::entity::changelog::TIMERS;
use kvs_core::entity::{Begun, Rows, header};
use kvs_core::{Batch, CallOptions, EntityStore, Result};
use xxhash_rust::xxh3::xxh3_128;

use crate::registry::DataType;

/// The length of a timer's key. Longer keys belong to [expiry timers](crate::expiry_timers).
pub(crate) const KEY_BYTES: usize = 1 + size_of::<u64>() + size_of::<u128>();

/// A command's writes to change logs.
pub(crate) type LogWrites = Vec<(Arc<[u8]>, Batch)>;

pub(crate) fn key(due_ms: u64, name: &[u8]) -> Vec<u8> {
    [&[TIMERS][..], &due_ms.to_be_bytes(), &xxh3_128(name).to_be_bytes()].concat()
}

fn due_ms(header: &[u8]) -> Option<u64> {
    DataType::ALL.iter().find_map(|data_type| data_type.due_ms?(header))
}

/// Returns the due time in the header that `writes` store, if there is one and it may have changed.
pub(crate) fn due_after(writes: &Batch) -> Option<u64> {
    if writes.keeps_due_time() {
        return None;
    }
    due_ms(writes.ops().iter().find(|op| *op.clustering() == header::CLUSTERING)?.value()?)
}

async fn stored_due_ms(store: &dyn EntityStore, name: &[u8]) -> Result<Option<u64>> {
    Ok(Rows::new(store.rows(), name).header().await?.as_deref().and_then(due_ms))
}

/// Adds to `writes` what moves the timer of a locked entity to `due_ms`. Call it before the entity's own writes are submitted.
pub(crate) async fn set(
    store: &dyn EntityStore,
    name: &[u8],
    due_ms: u64,
    writes: &mut LogWrites,
) -> Result<()> {
    let before = stored_due_ms(store, name).await?;
    if before != Some(due_ms)
        && let Some(log) = store.change_logs().log_of(name)
    {
        let batch = replace(name, before.map(|before| key(before, name)), Some(due_ms));
        add(writes, log, batch);
    }
    Ok(())
}

pub(crate) fn add(writes: &mut LogWrites, log: Arc<[u8]>, batch: Batch) {
    match writes.iter_mut().find(|(other, _)| *other == log) {
        Some((_, others)) => others.extend(batch),
        None => writes.push((log, batch)),
    }
}

/// Returns the writes that delete the timer `old`, and add one for `due_ms`.
fn replace(name: &[u8], old: Option<Vec<u8>>, due_ms: Option<u64>) -> Batch {
    let new = due_ms.map(|due_ms| key(due_ms, name));
    let deleted =
        old.filter(|old| Some(old) != new.as_ref()).into_iter().fold(Batch::new(), Batch::delete);
    // A timer must not keep a rollover from using the disk reserve.
    new.into_iter().fold(deleted, |batch, new| batch.put(new, name)).making_room()
}

/// Adds the entity's timer if it is missing.
pub(crate) async fn repair(store: &dyn EntityStore, name: &Arc<[u8]>) -> Result<()> {
    if let Some(log) = store.change_logs().log_of(name)
        && let Some(due_ms) = stored_due_ms(store, name).await?
        && Rows::new(store.rows(), &log).get(key(due_ms, name)).await?.is_none()
    {
        reset(store, &log, name, None, 0).await?;
    }
    Ok(())
}

/// Replaces the timer `old` in `log` with the one that the entity's header calls for, but none before `earliest_ms`.
pub(crate) async fn reset(
    store: &dyn EntityStore,
    log: &Arc<[u8]>,
    name: &Arc<[u8]>,
    old: Option<Vec<u8>>,
    earliest_ms: u64,
) -> Result<()> {
    // A timer that was restored from another ring may be in the wrong bucket.
    let is_local = store.change_logs().log_of(name).as_ref() == Some(log);
    let locked = if is_local { name } else { log };
    let Begun::Turn(turn) = store.begin(locked.clone(), &CallOptions::default()).await? else {
        return Ok(());
    };
    let due_ms = if is_local { stored_due_ms(store, name).await? } else { None };
    let batch = replace(name, old, due_ms.map(|due_ms| due_ms.max(earliest_ms)));
    store.transactions().submit_all(turn, vec![(log.clone(), batch)], Vec::new()).await
}
