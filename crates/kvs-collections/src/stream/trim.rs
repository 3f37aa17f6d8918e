//! Removing the oldest entries.

use kvs_core::{Order, Result};
use serde::{Deserialize, Serialize};

use super::entries::clear;
use super::garbage::STEP_ROWS;
use super::rows::Prefix;
use super::{State, Stream, StreamId, corrupt};

/// An approximate trim removes a multiple of this number of entries, or all of them.
const APPROXIMATE_STEP: u64 = 100;
/// The default limit of an approximate trim.
const APPROXIMATE_LIMIT: u64 = 10_000;
/// The number of entries that one command scans to find the new first entry.
const SCAN_MAX: u64 = 50_000;

/// The entries that a [`Trim`] keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Keep {
    /// This number of the newest entries, like `MAXLEN`.
    Newest(u64),
    /// The entries from this id on, like `MINID`.
    From(StreamId),
}

/// A request to remove the oldest entries.
///
/// ```
/// use kvs_collections::stream::{Keep, Trim};
///
/// // `MAXLEN ~ 1000`
/// let trim = Trim::approximate(Keep::Newest(1_000));
/// assert_eq!(trim.limit, Some(10_000));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trim {
    /// The entries to keep.
    pub keep: Keep,
    /// Whether up to 99 more entries may be kept, so that only every hundredth add has to trim.
    pub is_approximate: bool,
    /// The maximum number of entries to remove.
    pub limit: Option<u64>,
}

/// The result of one step of a large removal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removed {
    /// The number of entries that this step removed.
    pub entries: u64,
    /// Whether the removal needs another step.
    pub has_more: bool,
}

impl Trim {
    /// Removes all other entries.
    pub fn exact(keep: Keep) -> Self {
        Self { keep, is_approximate: false, limit: None }
    }

    /// Removes other entries by the hundred, and at most 10,000.
    pub fn approximate(keep: Keep) -> Self {
        Self { keep, is_approximate: true, limit: Some(APPROXIMATE_LIMIT) }
    }

    fn step(self) -> u64 {
        if self.is_approximate { APPROXIMATE_STEP } else { 1 }
    }

    /// Returns the number of entries to remove, as far as the header tells. For [`Keep::From`] it is an upper bound.
    pub(super) fn due(self, len: u64, state: &State) -> u64 {
        let excess = match self.keep {
            Keep::Newest(kept) => len.saturating_sub(kept),
            Keep::From(id) if id > state.top_id => len,
            Keep::From(id) if id <= state.first_id => 0,
            Keep::From(id) if self.is_approximate && id <= state.step_end => 0,
            Keep::From(_) => len.saturating_sub(1),
        };
        let due = excess.min(self.limit.unwrap_or(u64::MAX));
        if due == len { due } else { due - due % self.step() }
    }
}

impl Stream<'_> {
    /// Runs one step of a trim. Returns `None` if the header is unchanged; otherwise the caller must write it.
    pub(super) async fn trim(&mut self, trim: Trim) -> Result<Option<Removed>> {
        let (len, ids) = (self.header.len, self.live_ids());
        let due = trim.due(len, &self.header.state);
        if due == 0 {
            return Ok(None);
        }
        let (prefix, kept) = (Prefix::entries(&self.header), len - due);
        let is_large = due > STEP_ROWS as u64;
        let is_end_nearer = matches!(trim.keep, Keep::Newest(_)) && kept < due.min(SCAN_MAX);
        let (removed, first) = if is_large && kept == 0 {
            (Removed { entries: due, has_more: false }, None)
        } else if is_large && is_end_nearer {
            (Removed { entries: due, has_more: false }, Some(self.nth_newest(kept).await?))
        } else {
            let (oldest, first) = self.oldest(trim, due.min(SCAN_MAX)).await?;
            if oldest.len() <= STEP_ROWS {
                let batch =
                    oldest.iter().fold(self.batch(), |all, id| all.delete(prefix.id_key(*id)));
                self.rows.write(batch).await?;
            }
            let entries = oldest.len() as u64;
            (Removed { entries, has_more: entries == SCAN_MAX && entries < due }, first)
        };
        if removed.entries > STEP_ROWS as u64 {
            let after_last = || [prefix.id_key(*ids.end()), vec![0]].concat();
            let end = first.map_or_else(after_last, |first| prefix.id_key(first));
            self.discard(prefix.id_key(*ids.start())..end).await?;
        }
        match first {
            Some(first) => {
                (self.header.len, self.header.state.first_id) =
                    (len.saturating_sub(removed.entries), first)
            }
            None => clear(&mut self.header),
        }
        Ok(Some(removed))
    }

    /// Returns the id of the oldest of the `n` newest entries.
    async fn nth_newest(&self, n: u64) -> Result<StreamId> {
        let (mut cursor, mut row) =
            (self.scan_entries(self.live_ids(), Order::Descending, n), None);
        for _ in 0..n {
            row = cursor.next_id().await?;
        }
        row.map(|(id, _)| id).ok_or_else(|| corrupt("an entry is missing"))
    }

    /// Returns the ids of up to `limit` entries that `trim` removes, and the id of the entry after them.
    async fn oldest(
        &mut self,
        trim: Trim,
        limit: u64,
    ) -> Result<(Vec<StreamId>, Option<StreamId>)> {
        let (expected, kept_from) = match trim.keep {
            Keep::Newest(_) => (limit, None),
            Keep::From(id) => (2 * trim.step(), Some(id)),
        };
        let mut cursor = self.scan_entries(self.live_ids(), Order::Ascending, expected + 1);
        let (mut oldest, step) = (Vec::new(), trim.step() as usize);
        loop {
            // The entries of a step are removed together or not at all.
            let step_start = oldest.len();
            for index in 0..step {
                let Some((id, _)) = cursor.next_id().await? else { return Ok((oldest, None)) };
                oldest.push(id);
                let ends_in_kept = index + 1 == step && kept_from.is_some_and(|kept| id >= kept);
                if ends_in_kept {
                    self.header.state.step_end = id;
                }
                if ends_in_kept || step_start as u64 >= limit {
                    let first = oldest.drain(step_start..).next();
                    return Ok((oldest, first));
                }
            }
        }
    }
}
