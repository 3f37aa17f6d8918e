//! Scans and deletes over ranges of stored keys, across partitions.

use std::ops::{Bound, ControlFlow};

use super::Store;
use crate::engine::WriteSet;
use crate::error::Result;
use crate::options::CallOptions;
use crate::scan::{Order, Range, is_empty};

/// The number of keys deleted per batch.
const DELETE_PAGE: usize = 1_000;

impl Store {
    /// Scans `range` in ascending order, and returns the first `limit` items that `keep` produces.
    pub(super) async fn stored<T: Send + 'static>(
        &self,
        operation: &'static str,
        range: Range,
        limit: usize,
        keep: impl Fn(&[u8], &[u8]) -> Option<T> + Send + 'static,
    ) -> Result<Vec<T>> {
        self.run(operation, &CallOptions::default(), move |engine, wait| {
            let mut kept = Vec::new();
            engine.scan(&range, Order::Ascending, wait, &mut |key, value| {
                kept.extend(keep(key, value));
                if kept.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            Ok(kept)
        })
        .await
    }

    /// Deletes all rows in `range`, one page at a time, and returns the number of those whose stored value satisfies
    /// `count`. An error after the first page is a [`Halfway`](crate::DbaError::Halfway).
    pub(super) async fn delete_range(
        &self,
        operation: &'static str,
        mut range: Range,
        count: impl Fn(&[u8]) -> bool + Clone + Send + 'static,
    ) -> Result<u64> {
        let (mut deleted, mut is_begun) = (0, false);
        loop {
            match self.delete_page(operation, range.clone(), count.clone()).await {
                Ok((last, counted)) => {
                    deleted += counted as u64;
                    is_begun = true;
                    let Some(last) = last else { return Ok(deleted) };
                    // Restarting from the beginning would rescan all tombstones each time.
                    range.0 = Bound::Excluded(last);
                    if is_empty(&range) {
                        return Ok(deleted);
                    }
                }
                Err(error) if is_begun => return Err(error.halfway(operation)),
                Err(error) => return Err(error),
            }
        }
    }

    /// Deletes the first page of `range`. Returns its last key if more rows may follow, and the number of rows that
    /// satisfy `count`.
    async fn delete_page(
        &self,
        operation: &'static str,
        range: Range,
        count: impl Fn(&[u8]) -> bool + Send + 'static,
    ) -> Result<(Option<Vec<u8>>, usize)> {
        let keep = move |key: &[u8], value: &[u8]| Some((key.to_vec(), count(value)));
        let mut rows = self.stored(operation, range, DELETE_PAGE, keep).await?;
        let mut deletes = WriteSet::default();
        for (key, _) in &rows {
            deletes.stored(key, None);
        }
        self.write(operation, deletes, &CallOptions::default()).await?;
        let counted = rows.iter().filter(|(_, counts)| *counts).count();
        let is_full = rows.len() == DELETE_PAGE;
        Ok((rows.pop().filter(|_| is_full).map(|(last, _)| last), counted))
    }
}
