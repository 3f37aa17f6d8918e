//! Copies of headers, which let a deleted or expired entity empty its [outbox](super::outbox).
//!
//! ```text
//! ┌────┬─────────────────┬────┐
//! │ 01 │ generation: u64 │ 00 │   Remnant
//! └────┴─────────────────┴────┘
//! ```
//!
//! A deletion writes the remnant. An expiry writes nothing, and an engine may drop the expired header. So an entity that will have
//! an entry for its feed by the time it expires keeps an up-to-date remnant beside its header.
//!
//! While a remnant exists, [`lifecycle`](super::lifecycle) leaves the rows of its generation alone.
//! Any new entity but a directory can use the name during that time.
//!
//! This module is for the other `kvs` crates, and is not a stable interface. Its functions expect the entity's lock.

use serde::{Deserialize, Serialize};

use super::lifecycle::{KeyRange, MARKER, has_marker, scan};
use super::{Rows, header};
use crate::batch::Batch;
use crate::codec::{Bytes, Value};
use crate::command_id::CommandId;
use crate::env::Clock;
use crate::error::Result;
use crate::format::typed;

/// A remnant is dropped if the feed still refuses an entry that has waited this long.
const WAIT_MS_MAX: u64 = 7 * 86_400_000;
/// A feed may refuse an older command id just for its age, so that refusal says nothing about the entry.
const FRESH_ID_MS_MAX: u64 = 600_000;

/// What remains of a [collection](super::Collection) with an outbox.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Remnant {
    /// The entity's last header.
    pub header: Bytes,
    /// The range of its rows.
    pub rows: KeyRange,
    /// When its header was deleted, or `None` while the header may still be stored.
    pub deleted_ms: Option<u64>,
    /// When the delivery of its current entry was first attempted.
    pub waits_since_ms: Option<u64>,
    /// The key of its first row at the first delivery attempt, if it had any rows.
    pub first_row: Option<Bytes>,
}

impl Remnant {
    /// Returns the clustering key of the remnant of the entity with this header.
    pub fn key(header: &[u8]) -> Result<Vec<u8>> {
        Ok([&MARKER[..], &header::generation(header)?.to_be_bytes(), &[0]].concat())
    }

    /// Returns whether a row with this clustering key is a remnant.
    pub fn is_key(clustering: &[u8]) -> bool {
        clustering.len() == MARKER.len() + size_of::<u64>() + 1 && clustering.starts_with(&MARKER)
    }

    /// Reads the remnants under a name, in the order in which their entities were deleted or expire.
    pub async fn all(rows: &Rows) -> Result<Vec<Self>> {
        let mut next = has_marker(rows).await?.then(|| scan(MARKER.to_vec()..vec![MARKER[0] + 1]));
        let mut all = Vec::new();
        while let Some(scan) = next {
            let page = rows.scan(&scan).await?;
            for row in page.rows().filter(|row| Self::is_key(row.clustering)) {
                all.push(Self::from_bytes(row.value)?);
            }
            next = page.resume.map(|token| scan.resume(token));
        }
        all.sort_by_key(Self::removed_ms);
        Ok(all)
    }

    /// Returns when the entity was deleted, or expires.
    pub fn removed_ms(&self) -> u64 {
        self.deleted_ms.or_else(|| header::expires_at_ms(&self.header.0)).unwrap_or(u64::MAX)
    }

    /// Returns whether this is the copy of a `live` header, which hasn't been deleted.
    pub fn is_copy_of(&self, live: Option<&[u8]>) -> bool {
        let identity = |it: &[u8]| Some((header::kind(it).ok()?, header::generation(it).ok()?));
        self.deleted_ms.is_none() && live.is_some_and(|it| identity(it) == identity(&self.header.0))
    }

    /// Returns whether to give up on the current entry, which its feed has just refused under the id `refused`.
    pub fn has_timed_out(&self, refused: CommandId, clock: &dyn Clock) -> bool {
        self.waits_since_ms.is_some_and(|it| it.saturating_add(WAIT_MS_MAX) < clock.agreed_ms())
            && clock.now_ms().saturating_sub(refused.made_ms()) <= FRESH_ID_MS_MAX
    }

    /// Returns whether the entity's rows are still stored. The first call notes one of them, for the later calls to look up.
    ///
    /// A remnant whose rows are lost would otherwise announce empty rankings.
    pub async fn check_rows(&mut self, rows: &Rows) -> Result<bool> {
        if let Some(Bytes(key)) = &self.first_row {
            return Ok(rows.row(key).await?.is_some());
        }
        if self.waits_since_ms.is_none() {
            let page = rows.scan(&scan(self.rows.clone()).limit(1)).await?;
            self.first_row = page.rows().next().map(|row| Bytes(row.clustering.to_vec()));
        }
        Ok(true)
    }

    /// Deletes this remnant. Its rows become garbage.
    pub async fn delete(&self, rows: &Rows) -> Result<()> {
        rows.write(Batch::new().delete(Self::key(&self.header.0)?)).await
    }

    /// Deletes this remnant although it has undelivered entries, and logs a warning.
    pub async fn abandon(&self, rows: &Rows, reason: &str) -> Result<()> {
        let key = rows.name().escape_ascii();
        tracing::warn!(%key, reason, "dropping the undelivered feed entries of a deleted or expired key");
        self.delete(rows).await
    }

    /// Replaces the header, and keeps its shapes.
    pub fn set_header(&mut self, header: &[u8]) {
        self.header = Bytes(typed::with_shapes(header, typed::shapes(&self.header.0)));
    }

    /// Adds this remnant to `batch`, with the garbage marker. Without that, no caller needs to look for remnants.
    pub fn put(&self, batch: Batch) -> Result<Batch> {
        Ok(batch.put(MARKER, []).put(Self::key(&self.header.0)?, self.to_bytes()?))
    }
}

/// Removes from `deletes` what the remnants under a name still need. The copy of the live header isn't needed: an entity that
/// is renamed takes its outbox along.
pub(super) async fn spare(rows: &Rows, deletes: Batch) -> Result<Batch> {
    let (live, mut needed) = (rows.header().await?, Vec::new());
    let mut batch = Batch::new();
    for remnant in Remnant::all(rows).await? {
        let key = Remnant::key(&remnant.header.0)?;
        if remnant.is_copy_of(live.as_deref()) {
            batch = batch.delete(key);
        } else {
            needed.push((key, remnant.rows));
        }
    }
    let is_needed = |row: &[u8]| {
        needed.iter().any(|(key, rows)| {
            row == MARKER || row == key || (*rows.start <= *row && *row < *rows.end)
        })
    };
    batch.extend(deletes.into_iter().filter(|op| !is_needed(op.clustering())));
    Ok(batch)
}
