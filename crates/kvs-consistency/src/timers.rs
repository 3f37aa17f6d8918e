//! Stored timers, which say when entities' [outboxes](crate::outbox) are due.
//!
//! ```text
//! ┌────┬───────────────┬──────────────────────┐
//! │ F2 │ due time: u64 │ XXH3-128 of the name │   the name
//! └────┴───────────────┴──────────────────────┘
//! ```
//!
//! A timer is a row in the change log of the entity's bucket, written under the entity's lock. A command that changes the due
//! time moves the timer in the same log entry. A timer is only a hint, and the entity's header or remnant decides. The garbage
//! collector's walk adds the timers that older or restored data lacks.

use std::sync::Arc;

use kvs_core::entity::changelog::TIMERS;
use kvs_core::entity::{Begun, Rows};
use kvs_core::internal::remnant::Remnant;
use kvs_core::{Batch, CallOptions, EntityStore, Result, Value};
use xxhash_rust::xxh3::xxh3_128;

use crate::registry::{DataType, remnants};

/// The length of a timer's key. Longer keys belong to [expiry timers](crate::expiry_timers).
pub(crate) const KEY_BYTES: usize = 1 + size_of::<u64>() + size_of::<u128>();

/// A command's writes to change logs.
pub(crate) type LogWrites = Vec<(Arc<[u8]>, Batch)>;

pub(crate) fn key(due_ms: u64, name: &[u8]) -> Vec<u8> {
    [&[TIMERS][..], &due_ms.to_be_bytes(), &xxh3_128(name).to_be_bytes()].concat()
}

/// Returns the first due time in the header and the remnants that `writes` store, if there is one and it may have changed.
fn due_after(writes: &Batch) -> Option<u64> {
    let due_times = writes.ops().iter().filter_map(|op| match op.clustering() {
        _ if writes.keeps_due_time() => None,
        [] => DataType::due_ms_of(op.value()?),
        key if Remnant::is_key(key) => {
            DataType::due_ms_of(&Remnant::from_bytes(op.value()?).ok()?.header.0)
        }
        _ => None,
    });
    due_times.min()
}

/// Returns the first due time in the header and the remnants under a name.
async fn stored_due_ms(store: &dyn EntityStore, name: &[u8]) -> Result<Option<u64>> {
    let rows = Rows::new(store.rows(), name);
    let remnants = Remnant::all(&rows).await?.into_iter().map(|it| it.header.0);
    Ok(remnants.chain(rows.header().await?).filter_map(|it| DataType::due_ms_of(&it)).min())
}

/// Moves the timer of a locked entity in `log_writes`, and updates its remnant in `writes`. Call it just before the submit, if
/// the writes [touch the outbox](remnants::touches_outbox).
pub(crate) async fn update_with_remnant(
    store: &dyn EntityStore,
    name: &[u8],
    writes: &mut Batch,
    log_writes: &mut LogWrites,
) -> Result<()> {
    if let Some(due_ms) = due_after(writes)
        && let Some(log) = store.change_logs().log_of(name)
    {
        let header = Rows::new(store.rows(), name).header().await?;
        let before = header.as_deref().and_then(DataType::due_ms_of);
        if before != Some(due_ms) {
            add(log_writes, log, replace(name, before.map(|it| key(it, name)), Some(due_ms)));
        }
    }
    remnants::update(store, name, writes).await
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
