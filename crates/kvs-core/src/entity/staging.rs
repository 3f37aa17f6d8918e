//! Rows that are built beside an entity's value, and then swapped in with one small write.
//!
//! A *build* writes its rows to a key range that the header doesn't refer to, so readers keep seeing the old value. A record
//! under the same name keeps the garbage collector away from that range:
//!
//! ```text
//! ┌────┬───────────────────────┐
//! │ 01 │ the build's id: u64   │   Staged
//! └────┴───────────────────────┘
//! ```
//!
//! Each step renews the record. One that isn't renewed is abandoned, and is deleted together with the last of its rows. Records
//! come before all data, so whatever deletes an entity's rows in order ends its builds first.
//!
//! This module is for the other `kvs` crates, and is not a stable interface. Its functions expect the entity's lock.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::Rows;
use super::lifecycle::{KeyRange, MARKER, SWEEP_ROWS_MAX, has_marker, scan};
use crate::batch::Batch;
use crate::codec::{Bytes, Value};
pub use crate::error::FENCED;
use crate::error::Result;

/// A build is abandoned after this time without a step.
pub const IDLE_MS_MAX: u64 = 120_000;
/// How long a write to a fenced entity is retried, unless its caller has set a deadline.
const FENCED_MAX: Duration = Duration::from_secs(300);
/// The pause before those retries.
const FENCED_PAUSE: Duration = Duration::from_millis(50);

/// Paces the retries of a write that is refused as [fenced](crate::DbaError::Fenced).
#[derive(Debug, Default)]
pub struct FenceWait {
    first_refusal: Option<Instant>,
}

impl FenceWait {
    /// Pauses after a refusal, and returns whether to try again.
    pub async fn pause(&mut self) -> bool {
        HAS_PAUSED.set(true);
        sleep(FENCED_PAUSE).await;
        self.first_refusal.get_or_insert_with(Instant::now).elapsed() < FENCED_MAX
    }

    /// Awaits `write`, and drops `guard` if the write [pauses](Self::pause). Others then don't wait for the fence too.
    pub async fn releasing<T>(guard: &mut Option<impl Sized>, write: impl Future<Output = T>) -> T {
        let mut write = pin!(write);
        poll_fn(|context| {
            HAS_PAUSED.set(false);
            let polled = write.as_mut().poll(context);
            guard.take_if(|_| HAS_PAUSED.get());
            polled
        })
        .await
    }
}

thread_local! {
    /// Whether the future that is being polled has started a [pause](FenceWait::pause).
    static HAS_PAUSED: Cell<bool> = const { Cell::new(false) };
}

/// The record of a build.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Staged {
    /// The build's random id.
    pub id: u64,
    /// The time of its last step, or `None` once its rows are garbage.
    pub renewed_ms: Option<u64>,
    /// The range of its rows.
    pub rows: KeyRange,
    /// Whether no other value can use that range. A feed's range isn't, because feeds have no generations.
    pub is_exclusive: bool,
    /// The header of the new value, unless that is empty or replaces only a part of the entity.
    pub header: Option<Bytes>,
}

impl Staged {
    /// Returns a record that has the garbage collector delete `rows`, although they are within the entity's live range.
    pub fn garbage(id: u64, rows: KeyRange) -> Self {
        Self { id, renewed_ms: None, rows, is_exclusive: true, header: None }
    }

    /// Returns the clustering key of the record `id`.
    pub fn key(id: u64) -> Vec<u8> {
        [&MARKER[..], &id.to_be_bytes()].concat()
    }

    /// Returns whether a row with this clustering key is a record.
    pub fn is_key(clustering: &[u8]) -> bool {
        clustering.strip_prefix(&MARKER).is_some_and(|id| id.len() == size_of::<u64>())
    }

    /// Decodes a row if it is a record.
    pub fn in_row(clustering: &[u8], value: &[u8]) -> Result<Option<Self>> {
        Self::is_key(clustering).then(|| Self::from_bytes(value)).transpose()
    }

    /// Reads the records under a name.
    pub async fn all(rows: &Rows) -> Result<Vec<Self>> {
        let mut next = has_marker(rows).await?.then(|| scan(Self::key(0)..vec![MARKER[0] + 1]));
        let mut all = Vec::new();
        while let Some(scan) = next {
            let page = rows.scan(&scan).await?;
            for row in page.rows() {
                all.extend(Self::in_row(row.clustering, row.value)?);
            }
            next = page.resume.map(|token| scan.resume(token));
        }
        Ok(all)
    }

    /// Adds this record to `batch`, with the garbage marker. Without that, no caller needs to look for records.
    pub fn put(&self, batch: Batch) -> Result<Batch> {
        Ok(batch.put(MARKER, []).put(Self::key(self.id), self.to_bytes()?))
    }
}

/// Returns the parts of `range` outside the rows of `builds`, in order.
pub fn without<'a>(range: KeyRange, builds: impl IntoIterator<Item = &'a Staged>) -> Vec<KeyRange> {
    let mut parts = vec![range];
    for Staged { rows, .. } in builds.into_iter().filter(|it| !it.rows.is_empty()) {
        let split = |KeyRange { start, end }| {
            [start.clone()..end.clone().min(rows.start.clone()), start.max(rows.end.clone())..end]
        };
        parts = parts.into_iter().flat_map(split).filter(|part| !part.is_empty()).collect();
    }
    parts.retain(|part| !part.is_empty());
    parts
}

/// Returns the parts of an entity's `live` range that a copy needs.
pub async fn visible(rows: &Rows, live: KeyRange) -> Result<Vec<KeyRange>> {
    let builds = if live.is_empty() { Vec::new() } else { Staged::all(rows).await? };
    Ok(without(live, builds.iter().filter(|it| it.is_exclusive)))
}

/// Deletes a page of the rows of an abandoned build. Returns whether there was such a build.
///
/// A wrong clock can only end a build early, which fails it.
pub async fn reclaim(rows: &Rows, now_ms: u64) -> Result<bool> {
    let is_abandoned =
        |it: &Staged| it.renewed_ms.is_none_or(|at| at.abs_diff(now_ms) > IDLE_MS_MAX);
    let Some(build) = Staged::all(rows).await?.into_iter().find(is_abandoned) else {
        return Ok(false);
    };
    let mut keys = Vec::new();
    if build.is_exclusive && !build.rows.is_empty() {
        let page = rows.scan(&scan(build.rows.clone()).limit(SWEEP_ROWS_MAX)).await?;
        keys.extend(page.rows().map(|row| row.clustering.to_vec()));
        // A record must not outlive its rows, because a new hash may then get their generation.
        if page.resume.is_some()
            && keys.len() > 1
            && let Some(next) = keys.pop()
        {
            let rest = Staged::garbage(build.id, next..build.rows.end).put(Batch::new())?;
            let batch = keys.into_iter().fold(rest, Batch::delete);
            return rows.write(batch.making_room()).await.map(|()| true);
        }
    }
    keys.push(Staged::key(build.id));
    rows.write(keys.into_iter().fold(Batch::new(), Batch::delete)).await.map(|()| true)
}
