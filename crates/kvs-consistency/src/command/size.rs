//! Measures or estimates the stored size of an entity of any type.
//!
//! A small entity is read completely. For a large one, the ordered keys are treated as a trie: each level reads the
//! branches that fit in a page, descends into a few of the others, and assumes that the rest are like those (Knuth,
//! *Estimating the efficiency of backtrack programs*, 1975). So it needs to know nothing about a type but its live rows.

use std::ops::Bound;

use futures_util::future::BoxFuture;
use kvs_core::entity::lifecycle::KeyRange;
use kvs_core::entity::{Rows, changelog, header};
use kvs_core::limits::PAGE_ROWS_MAX;
use kvs_core::{Page, Result, RowRef, Scan, prefix_end};

use super::dump::FIRST_ROW;
use crate::registry::DataType;

/// Maximum number of rows that are read for an exact size.
const EXACT_ROWS_MAX: usize = 100_000;
/// Maximum number of bytes that are read for an exact size, and again for an estimate.
const READ_BYTES_MAX: u64 = 64 << 20;
/// The number of bytes that a scan counts as, in addition to its rows.
const SCAN_COST: u64 = 4 << 10;
/// The number of rows in one scan of an estimate.
const SAMPLE_ROWS: usize = 16;
/// The number of paths that an estimate follows through the trie.
const PATHS: usize = 16;
/// Maximum number of forks on such a path.
const FORKS_MAX: usize = 32;

/// Returns the size in bytes of the entity with this header. It is exact up to `exact_rows` rows.
pub(super) async fn of(rows: &Rows, header: &[u8], exact_rows: u32) -> Result<u64> {
    let live = match DataType::layout_of(&header::kind(header)?) {
        Some(layout) => (layout.live_rows)(header)?,
        None => vec![FIRST_ROW]..vec![changelog::ROWS],
    };
    let exact_rows = EXACT_ROWS_MAX.min(exact_rows as usize);
    Ok((rows.name().len() + header.len()) as u64 + measure(rows, live, exact_rows).await?)
}

async fn measure(rows: &Rows, range: KeyRange, mut rows_left: usize) -> Result<u64> {
    if range.is_empty() {
        return Ok(0);
    }
    let (mut next, mut bytes) = (scan(&range), 0);
    while rows_left > 0 && bytes < READ_BYTES_MAX {
        let page = rows.scan(&next.clone().limit(rows_left.min(PAGE_ROWS_MAX))).await?;
        bytes += size(page.rows());
        rows_left = rows_left.saturating_sub(page.len().max(1));
        match page.resume {
            Some(token) => next = next.resume(token),
            None => return Ok(bytes),
        }
    }
    let mut sampler = Sampler { rows, bytes_left: READ_BYTES_MAX };
    Ok(sampler.estimate(range, PATHS, FORKS_MAX).await?.max(bytes))
}

struct Sampler<'a> {
    rows: &'a Rows,
    bytes_left: u64,
}

impl Sampler<'_> {
    /// Estimates the size of `range`, by descending along at most `paths` paths.
    fn estimate(
        &mut self,
        range: KeyRange,
        paths: usize,
        forks: usize,
    ) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move {
            let (small_bytes, large) = self.split(range).await?;
            let samples = if forks == 0 { 0 } else { large.len().min(paths) };
            let evenly_spaced = (0..samples).map(|n| (2 * n + 1) * large.len() / (2 * samples));
            let (mut bytes, mut measured) = (0_u64, 0);
            for index in evenly_spaced.collect::<Vec<_>>() {
                let Some(branch) = large.get(index).filter(|_| self.bytes_left > 0) else { break };
                let sample = self.estimate(branch.clone(), paths / samples, forks - 1).await?;
                (bytes, measured) = (bytes.saturating_add(sample), measured + 1);
            }
            let mean = bytes / u64::max(measured, 1);
            Ok(small_bytes.saturating_add(mean.saturating_mul(large.len() as u64)))
        })
    }

    /// Splits `range` at the first byte in which its keys differ. Returns the total size of the branches that fit in a page,
    /// and the ranges of the others.
    async fn split(&mut self, mut range: KeyRange) -> Result<(u64, Vec<KeyRange>)> {
        let first = self.read(scan(&range).limit(1)).await?;
        let last = self.read(scan(&range).descending().limit(1)).await?;
        let Some((first, last)) = first.first().zip(last.first()) else {
            return Ok((0, Vec::new()));
        };
        let shared =
            first.clustering.iter().zip(last.clustering).take_while(|(a, b)| a == b).count();
        let (mut bytes, mut large) = (0, Vec::new());
        while !range.is_empty() && self.bytes_left > 0 {
            let page = self.read(scan(&range).limit(SAMPLE_ROWS)).await?;
            let Some(last) = page.last().filter(|_| page.resume.is_some()) else {
                return Ok((bytes + size(page.rows()), large));
            };
            let Some(branch) = last.clustering.get(..=shared) else {
                // This key is the shared prefix itself.
                bytes += size(page.rows());
                range.start = [last.clustering, &[0]].concat();
                continue;
            };
            let complete = size(page.rows().filter(|row| !row.clustering.starts_with(branch)));
            if complete > 0 {
                bytes += complete;
                range.start = branch.to_vec();
            } else {
                let end = prefix_end(branch).filter(|end| *end < range.end);
                let end = end.unwrap_or_else(|| range.end.clone());
                large.push(range.start..end.clone());
                range.start = end;
            }
        }
        Ok((bytes, large))
    }

    async fn read(&mut self, scan: Scan) -> Result<Page> {
        let page = self.rows.scan(&scan).await?;
        self.bytes_left = self.bytes_left.saturating_sub(SCAN_COST + size(page.rows()));
        Ok(page)
    }
}

fn scan(range: &KeyRange) -> Scan {
    Scan::range((Bound::Included(range.start.clone()), Bound::Excluded(range.end.clone())))
}

fn size<'a>(rows: impl Iterator<Item = RowRef<'a>>) -> u64 {
    rows.map(|row| (row.clustering.len() + row.value.len()) as u64).sum()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs_core::{Batch, RowKind, Store};

    use super::*;

    #[tokio::test]
    async fn estimates_are_close_for_sequential_random_and_text_keys() {
        let keys: [fn(u64) -> Vec<u8>; 3] = [
            |n| n.to_be_bytes().to_vec(),
            |n| n.wrapping_mul(0x9E37_79B9_7F4A_7C15).to_be_bytes().to_vec(),
            |n| format!("user:{n}").into_bytes(),
        ];
        for key in keys {
            let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"large");
            let mut expected = 0;
            for thousand in 0..12 {
                let mut batch = Batch::new();
                for n in thousand * 1_000..(thousand + 1) * 1_000 {
                    let clustering = [vec![0x90], key(n)].concat();
                    expected += clustering.len() as u64 + 20;
                    batch = batch.put(clustering, vec![0; 20]);
                }
                rows.write(batch).await.unwrap();
            }
            let range = vec![0x90]..vec![0x91];
            assert_eq!(measure(&rows, range.clone(), EXACT_ROWS_MAX).await.unwrap(), expected);
            let estimate = measure(&rows, range, 100).await.unwrap();
            assert!(estimate.abs_diff(expected) < expected / 4, "{estimate} for {expected}");
        }
    }
}
