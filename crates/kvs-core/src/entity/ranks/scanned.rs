//! Computes ranks by scanning, for stores without cached counts.

use std::ops::Bound;

use async_trait::async_trait;

use super::{By, Part, Ranks, stored};
use crate::dba::Dba;
use crate::error::Result;
use crate::scan::{Order, Range, Scan, prefix_end};

/// The number of rows per page of a scan.
pub(super) const PAGE: usize = 1_024;

/// [`Ranks`] computed by scanning on each query. With [stored counts](Part::counts), only one block is scanned.
pub struct Scanned<'a>(pub &'a dyn Dba);

impl Scanned<'_> {
    /// Calls `visit` for each row of `range` until it returns `false`.
    pub(super) async fn each(
        &self,
        part: Part<'_>,
        range: Range,
        order: Order,
        page: usize,
        mut visit: impl FnMut(&[u8], &[u8]) -> bool + Send,
    ) -> Result<()> {
        let mut scan = Some(Scan::range(range).order(order).limit(page.clamp(1, PAGE)));
        while let Some(current) = scan {
            let page = self.0.scan_with(part.name, &current, part.options).await?;
            for row in page.rows() {
                let key = row.clustering.get(part.prefix.len()..).unwrap_or_default();
                if !visit(key, row.value) {
                    return Ok(());
                }
            }
            scan = page.resume.map(|token| current.resume(token));
        }
        Ok(())
    }

    /// Finds the last stored block whose start key and preceding row count satisfy `is_reached`, and returns those two.
    async fn skip(
        &self,
        part: Part<'_>,
        is_reached: impl Fn(&[u8], u64) -> bool + Send,
    ) -> Result<(Vec<u8>, u64)> {
        let (mut last, mut before) = ((Vec::new(), 0), 0_u64);
        for block in stored::blocks(self.0, part).await? {
            if !is_reached(&block.start.0, before) {
                break;
            }
            (last, before) = ((block.start.0, before), before.saturating_add(block.count));
        }
        Ok(last)
    }

    /// Returns the sort keys of all rows, sorted.
    pub(super) async fn sorted(&self, part: Part<'_>, by: By) -> Result<Vec<Vec<u8>>> {
        let mut sorted = Vec::new();
        let add = |key: &[u8], value: &[u8]| {
            sorted.push(by(key, value));
            true
        };
        self.each(part, between(part, &[], None), Order::Ascending, PAGE, add).await?;
        let mut sorted = sorted.into_iter().collect::<Result<Vec<_>>>()?;
        sorted.sort_unstable();
        Ok(sorted)
    }
}

/// Returns the key range of `part` from `start` up to `end`, or to its end.
pub(super) fn between(part: Part<'_>, start: &[u8], end: Option<&[u8]>) -> Range {
    let end = match end {
        Some(end) => Some([part.prefix, end].concat()),
        None => prefix_end(part.prefix),
    };
    let start = Bound::Included([part.prefix, start].concat());
    (start, end.map_or(Bound::Unbounded, Bound::Excluded))
}

/// Returns the boundary for a scan beyond `key`: its successor in ascending order, and otherwise, or if it is empty,
/// the key itself.
pub(super) fn edge(key: &[u8], order: Order) -> Vec<u8> {
    match order {
        Order::Ascending if !key.is_empty() => [key, &[0]].concat(),
        _ => key.to_vec(),
    }
}

#[async_trait]
impl Ranks for Scanned<'_> {
    async fn rank(&self, part: Part<'_>, key: &[u8], _is_there: bool) -> Result<u64> {
        if let Some(by) = part.by {
            let sorted = self.sorted(part, by).await?;
            return Ok(sorted.partition_point(|other| other.as_slice() < key) as u64);
        }
        let (start, mut before) = self.skip(part, |start, _| start <= key).await?;
        let range = between(part, &start, Some(key));
        let count = |_: &[u8], _: &[u8]| {
            before += 1;
            true
        };
        self.each(part, range, Order::Ascending, PAGE, count).await?;
        Ok(before)
    }

    async fn select(&self, part: Part<'_>, position: u64) -> Result<Option<Vec<u8>>> {
        if let Some(by) = part.by {
            let sorted = self.sorted(part, by).await?;
            return Ok(usize::try_from(position).ok().and_then(|at| sorted.into_iter().nth(at)));
        }
        let (start, mut before) = self.skip(part, |_, before| before <= position).await?;
        let page = usize::try_from(position - before).unwrap_or(PAGE).saturating_add(1);
        let mut selected = None;
        let visit = |key: &[u8], _: &[u8]| {
            if before == position {
                selected = Some(key.to_vec());
            }
            before += 1;
            selected.is_none()
        };
        self.each(part, between(part, &start, None), Order::Ascending, page, visit).await?;
        Ok(selected)
    }

    async fn beyond(
        &self,
        part: Part<'_>,
        key: &[u8],
        order: Order,
        n: usize,
    ) -> Result<Vec<Vec<u8>>> {
        let mut found = Vec::new();
        if n == 0 {
            return Ok(found);
        }
        let edge = edge(key, order);
        if let Some(by) = part.by {
            let mut sorted = self.sorted(part, by).await?;
            let beyond = sorted.split_off(sorted.partition_point(|other| *other < edge));
            return Ok(match order {
                Order::Ascending => beyond.into_iter().take(n).collect(),
                Order::Descending => sorted.into_iter().rev().take(n).collect(),
            });
        }
        let range = match order {
            Order::Ascending => between(part, &edge, None),
            Order::Descending => between(part, &[], Some(&edge)),
        };
        let take = |key: &[u8], _: &[u8]| {
            found.push(key.to_vec());
            found.len() < n
        };
        self.each(part, range, order, n, take).await?;
        Ok(found)
    }
}
