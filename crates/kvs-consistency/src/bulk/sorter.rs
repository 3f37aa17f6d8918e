//! Sorts more pairs than fit in memory, in unnamed temporary files.

use std::borrow::Cow;
use std::convert::Infallible;
use std::fmt::Display;
use std::fs::File;
use std::mem;

use grenad::{MergeFunction, MergerIter};
use kvs_core::env::blocking;
use kvs_core::memory::Pool;
use kvs_core::{DbaError, Outcome, Result};

/// Pairs go to and from the blocking pool in pages that end at either limit.
const PAGE_PAIRS: usize = 2_000;
const PAGE_BYTES: usize = 1 << 20;
/// More runs than this are merged, which bounds the open files.
const RUNS_MAX: usize = 128;

/// Keys and values.
type Page = Vec<(Vec<u8>, Vec<u8>)>;

/// What becomes of the values of equal keys.
enum Duplicates {
    Concatenate,
    KeepLast,
}

impl MergeFunction for Duplicates {
    type Error = Infallible;

    fn merge<'a>(&self, _: &[u8], values: &[Cow<'a, [u8]>]) -> Result<Cow<'a, [u8]>, Infallible> {
        Ok(match (self, values) {
            (_, [last]) | (Self::KeepLast, [.., last]) => last.clone(),
            _ => values.concat().into(),
        })
    }
}

/// Sorts by key, and concatenates the values of equal keys in the order in which they were added.
pub struct Sorter {
    /// `None` after a failed or cancelled call.
    runs: Option<Box<grenad::Sorter<Duplicates>>>,
    page: Page,
    page_bytes: usize,
}

impl Default for Sorter {
    fn default() -> Self {
        Self::new(Duplicates::Concatenate)
    }
}

impl Sorter {
    /// Creates a sorter that keeps only the last value of each key.
    pub fn keeping_last() -> Self {
        Self::new(Duplicates::KeepLast)
    }

    fn new(duplicates: Duplicates) -> Self {
        let mut builder = grenad::Sorter::builder(duplicates);
        builder.dump_threshold(Pool::Sorting.bytes()).allow_realloc(false).max_nb_chunks(RUNS_MAX);
        Self { runs: Some(Box::new(builder.build())), page: Page::new(), page_bytes: 0 }
    }

    /// Adds a pair.
    pub async fn add(&mut self, key: Vec<u8>, value: Vec<u8>) -> Result<()> {
        self.page_bytes += key.len() + value.len();
        self.page.push((key, value));
        if self.page.len() >= PAGE_PAIRS || self.page_bytes >= PAGE_BYTES {
            self.runs = Some(self.flush().await?);
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<Box<grenad::Sorter<Duplicates>>> {
        let (mut runs, page) =
            (self.runs.take().ok_or_else(interrupted)?, mem::take(&mut self.page));
        self.page_bytes = 0;
        blocking(move || {
            page.iter().try_for_each(|(key, value)| runs.insert(key, value)).map(|()| runs)
        })
        .await
        .map_err(failed)
    }

    /// Ends the input.
    pub async fn finish(mut self) -> Result<Sorted> {
        let runs = self.flush().await?;
        Ok(Sorted(Some(blocking(move || runs.into_stream_merger_iter()).await.map_err(failed)?)))
    }
}

/// The output of a [`Sorter`].
pub struct Sorted(Option<MergerIter<File, Duplicates>>);

impl Sorted {
    /// Returns the next pairs, or `None` at the end.
    pub async fn next_page(&mut self) -> Result<Option<Page>> {
        let mut merged = self.0.take().ok_or_else(interrupted)?;
        let read = move || {
            let (mut page, mut bytes) = (Page::new(), 0);
            while page.len() < PAGE_PAIRS
                && bytes < PAGE_BYTES
                && let Some((key, value)) = merged.next().map_err(failed)?
            {
                bytes += key.len() + value.len();
                page.push((key.to_vec(), value.to_vec()));
            }
            Ok::<_, DbaError>((merged, page))
        };
        let (merged, page) = blocking(read).await?;
        self.0 = Some(merged);
        Ok((!page.is_empty()).then_some(page))
    }
}

fn interrupted() -> DbaError {
    failed("an earlier step has failed")
}

fn failed(error: impl Display) -> DbaError {
    DbaError::Ring {
        operation: "sorting in the temporary directory (TMPDIR)",
        reason: error.to_string(),
        outcome: Outcome::NotApplied,
        is_retryable: false,
    }
}
