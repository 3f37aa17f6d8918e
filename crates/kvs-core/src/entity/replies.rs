//! The stored replies of a name, as the rows that a restore or a move carries: [command results](super::history), and the replies
//! of [idempotency keys](super::idempotency). The functions that write expect the caller to hold the entity's lock.

use std::ops::Bound;

use super::names::IMPORT_PREFIX;
use super::{Rows, changelog, history, idempotency};
use crate::batch::Batch;
use crate::database::Database;
use crate::error::{DbaError, Result};
use crate::scan::Scan;

/// The clustering key after which the rows of idempotency keys start.
pub const IDEMPOTENCY_KEYS: [u8; 2] = [history::PREFIX, history::END];
/// The number of rows that one [`clear`] deletes.
const CLEARED_MAX: usize = 5_000;
/// The age from which an archive may leave a command result out. Clients retry for about a minute.
const RESULT_AGE_MAX_MS: u64 = 10 * 60_000;

/// Returns whether `clustering` is the key of a stored reply.
pub fn is_row(clustering: &[u8]) -> bool {
    clustering.first() == Some(&history::PREFIX)
}

/// Returns whether the replies of this stored name are carried. Those of a store's own state aren't.
pub fn are_carried(name: &[u8]) -> bool {
    !(Database::split(name).1.is_empty()
        || changelog::is_name(name)
        || name.starts_with(IMPORT_PREFIX))
}

/// Returns whether a row belongs to an idempotency key whose window had passed before `now_ms`.
pub fn is_expired(clustering: &[u8], value: &[u8], now_ms: u64) -> bool {
    idempotency::expiry_of(clustering, value).is_some_and(|at| u64::from_be_bytes(at) < now_ms)
}

/// If `clustering` is the key of an old command result, returns the encoded `summary` after its eviction. A retry of that command is
/// then refused. The result must be the oldest one of its name.
pub fn evict_if_old(summary: &[u8], clustering: &[u8], now_ms: u64) -> Option<Vec<u8>> {
    let id = history::id_in(clustering)?;
    if now_ms.saturating_sub(id.made_ms()) < RESULT_AGE_MAX_MS {
        return None;
    }
    history::after_eviction(summary, id).ok()
}

/// Returns whether a row is the summary of a history whose results were all [evicted](evict_if_old).
pub fn is_empty_history(clustering: &[u8], value: &[u8]) -> bool {
    *clustering == history::SUMMARY && history::is_empty(value)
}

/// Scans all stored replies, or those after a clustering key.
pub fn scan(after: Option<Vec<u8>>) -> Scan {
    let after = after.filter(|key| is_row(key));
    let start = after.map_or(Bound::Included(vec![history::PREFIX]), Bound::Excluded);
    Scan::range((start, Bound::Excluded(vec![history::PREFIX + 1])))
}

/// Deletes a page of replies, except for those whose value ends with `token`. Returns the key to continue after, if more may remain.
pub async fn clear(rows: &Rows, after: Option<Vec<u8>>, token: [u8; 8]) -> Result<Option<Vec<u8>>> {
    let page = rows.scan(&scan(after).limit(CLEARED_MAX)).await?;
    let others = page.rows().filter(|row| !row.value.ends_with(&token));
    let batch = others.fold(Batch::new(), |batch, row| batch.delete(row.clustering));
    if !batch.is_empty() {
        rows.write(batch).await?;
    }
    Ok(page.last().filter(|_| page.resume.is_some()).map(|row| row.clustering.to_vec()))
}

/// Adds the rows of a [`scan`] of another name or store. Existing replies stay as they are, so this is safe to repeat.
pub async fn add(rows: &Rows, new: Vec<(Vec<u8>, Vec<u8>)>) -> Result<()> {
    let (mut batch, mut summary, mut results) = (Batch::new(), None, 0);
    for (key, value) in new {
        if key == history::SUMMARY {
            summary = Some(value);
        } else if !key.starts_with(&idempotency::EXPIRIES) {
            // The index entry is derived, so that it is written together with its reply.
            let index_key = idempotency::index_key_of(&key, &value);
            if index_key.is_none() && history::id_in(&key).is_none() {
                return Err(DbaError::decode("a loaded row", "it is not a stored reply"));
            }
            if rows.row_once(&key).await?.is_some() {
                continue;
            }
            batch = batch.put(key, value);
            match index_key {
                Some(index_key) => batch = batch.put(index_key, []),
                None => results += 1,
            }
        }
    }
    if summary.is_some() || results > 0 {
        let merged = history::merged(rows.dba(), rows.name(), summary.as_deref(), results).await?;
        batch = batch.put(history::SUMMARY, merged);
    }
    if batch.is_empty() { Ok(()) } else { rows.write(batch).await }
}

/// Returns the key of the last index entry of the idempotency keys, unless it is [marked](mark_copied) as copied to `target`.
pub async fn uncopied(rows: &Rows, target: Database) -> Result<Option<Vec<u8>>> {
    let page = rows.scan(&Scan::prefix(idempotency::EXPIRIES).descending().limit(1)).await?;
    let last = page.first().filter(|row| *row.value != [u8::from(target)]);
    Ok(last.map(|row| row.clustering.to_vec()))
}

/// Records in the index entry `last` that the idempotency keys were copied to `target`. The record expires with the last of them.
pub async fn mark_copied(rows: &Rows, last: Vec<u8>, target: Database) -> Result<()> {
    if last.starts_with(&idempotency::EXPIRIES) && rows.row_once(&last).await?.is_some() {
        rows.write(Batch::new().put(last, [u8::from(target)])).await?;
    }
    Ok(())
}
