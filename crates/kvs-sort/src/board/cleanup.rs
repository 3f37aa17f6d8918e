//! Garbage collection of cleared entries, and of periods that are no longer retained.

use kvs_core::entity::lifecycle::{self, KeyRange, prefix_range};
use kvs_core::internal::staging::{self, Staged};
use kvs_core::{Batch, Result, Value};

use super::state::{Board, Series, Summary};
use crate::{CLEANUP_ROWS_MAX, Cleaned};

/// The row with the start of the range that is being deleted, and its last deleted key. Without it, each step would scan the
/// tombstones of all earlier ones.
const CURSOR: u8 = 0x11;

impl Board<'_> {
    /// Runs one bounded step.
    pub(super) async fn cleanup(&mut self) -> Result<Cleaned> {
        let trimmed = self.trim().await?;
        if trimmed.more || self.apply_expired_moves().await? {
            return Ok(Cleaned { more: true, ..trimmed });
        }
        let key = self.header.key(&[CURSOR]);
        let cursor = self.rows.row(&key).await?;
        let (start, last): (Vec<u8>, Vec<u8>) =
            cursor.as_deref().map(Value::from_bytes).transpose()?.unwrap_or_default();
        for range in self.garbage().await?.into_iter().filter(|it| it.start >= start) {
            let from =
                if range.start == start && range.contains(&last) { &last } else { &range.start };
            let scan = lifecycle::scan(from.clone()..range.end).limit(CLEANUP_ROWS_MAX);
            let (mut batch, last) = self.rows.deletes(&scan).await?;
            let removed = batch.len() as u64;
            if let Some(last) = last {
                batch = batch.put(&*key, (range.start, last).to_bytes()?);
            }
            if removed > 0 {
                self.rows.write(batch.making_room()).await?;
                return Ok(Cleaned { removed, more: true });
            }
        }
        if cursor.is_some() {
            self.rows.write(Batch::new().delete(key)).await?;
        }
        Ok(Cleaned { removed: 0, more: cursor.is_some() })
    }

    /// Returns the ranges whose rows are garbage, in order.
    async fn garbage(&self) -> Result<Vec<KeyRange>> {
        let (builds, mut ranges) = (Staged::all(self.rows).await?, Vec::new());
        for series in self.series() {
            let kind = series.open.kind;
            ranges.push(
                self.period_key(kind, series.first)
                    ..self.period_key(kind, self.first_intact(series)?),
            );
            // A period may have closed since it was cleared.
            let previous = match series
                .open
                .index
                .checked_sub(1)
                .filter(|it| *it >= self.first_retained(series).max(series.first))
            {
                Some(index) => self.stored_summary(series, index).await?.filter(|it| it.clears > 0),
                None => None,
            };
            for period in previous.into_iter().chain([series.open]) {
                // A replacement may have moved the entries in either direction.
                let (all, live) = (
                    prefix_range(self.period_key(kind, period.index)),
                    prefix_range(self.entries_key(&period)),
                );
                ranges.extend([
                    self.entries_key(&Summary { clears: 0, ..period })..live.start,
                    live.end..all.end,
                ]);
            }
        }
        ranges.sort_by(|one, other| one.start.cmp(&other.start));
        Ok(ranges.into_iter().flat_map(|it| staging::without(it, &builds)).collect())
    }

    /// Returns the index of the oldest period that isn't garbage.
    pub(super) fn first_intact(&self, series: &Series) -> Result<u32> {
        let needed = self.first_needed(series)?;
        let first = if self.has_cohorts(series.open.kind) {
            needed.min(self.extension().unapplied.0)
        } else {
            needed
        };
        Ok(first.max(series.first))
    }
}
