//! Replaces all entries of a ranking with those of a file, in one step.

use kvs::env::blocking;
use kvs::internal::{Sorted, Sorter};
use kvs::{Order, Replacement, board};
use kvs_frontend::error::{Failure, Result};

use super::import::{Importer, Job, next_batch, parse};
use super::input::Input;
use super::reader::Records;
use super::row::Row;
use crate::counts::{Counts, OnRepeat};
use crate::progress::Update;
use crate::records::Position;

/// The number of rows that are read at once.
const BATCH_ROWS: usize = 4_000;

type Batch = Vec<Result<(Position, Row), String>>;

impl Job {
    /// Starts a replacement with `begin`, validates the file, and adds the `entry` of each item.
    pub(super) async fn replace<I: Importer, T, E, F>(
        &mut self,
        mut importer: I,
        begin: impl Future<Output = Result<Replacement<T, E>, F>>,
        entry: fn(I::Item) -> T,
    ) -> Result<Counts>
    where
        Failure: From<E> + From<F> + From<kvs::DbaError>,
    {
        // The replacement starts first, so that it notices the writes during the validation.
        let new = begin.await?;
        let mut new = if self.options.force { new.force() } else { new };
        let (total, repeats, mut rows) = new.during(self.validate(importer.clone())).await??;
        if let Some(note) =
            repeats.note(total, "records repeat a member, which a replacement doesn't allow")
        {
            return Err(self.input.refused(note));
        }
        // Reading the file takes about a quarter of the time.
        let (progress, mut read) = (self.progress.clone(), 0);
        let report = move |written| progress.report(Update::Position((total + 3 * written) / 4));
        let mut new = new.on_progress(report);
        let is_ranked = self.input.description.as_ref().is_some_and(|it| it.kind == board::TYPE);
        if let Some(order) = importer.rank_order().filter(|_| is_ranked) {
            let mut sorted = new.during(sort_by_rank(&self.input, rows, order)).await??;
            while let Some(page) = sorted.next_page().await? {
                read += page.len() as u64;
                for (_, json) in page {
                    let row =
                        serde_json::from_slice(&json).map_err(|error| self.input.refused(error))?;
                    let item =
                        importer.parse(row).map_err(|problem| self.input.refused(problem))?;
                    new.add(entry(item)).await?;
                }
                self.progress.report(Update::Position(read / 4));
            }
        } else {
            while let Some((batch, rest)) = read_batch(rows).await {
                (rows, read) = (rest, read + batch.len() as u64);
                for row in batch {
                    let (_, item) =
                        parse(&mut importer, row).map_err(|problem| self.input.refused(problem))?;
                    new.add(entry(item)).await?;
                }
                self.progress.report(Update::Position(read / 4));
            }
        }
        let kept = new.finish().await?;
        if kept < total {
            self.input.notes.push(super::types::over_limit(kept));
        }
        Ok(Counts::new(total, total, OnRepeat::Replace))
    }
}

/// Returns the next rows and the rest, or `None` at the end of the file.
async fn read_batch(mut rows: Records) -> Option<(Batch, Records)> {
    let (batch, rest) = blocking(move || (next_batch(&mut rows, BATCH_ROWS), rows)).await;
    (!batch.is_empty()).then_some((batch, rest))
}

/// Sorts the rows of a board's export, as JSON. A row that was added without a rank ranks behind the previous row.
async fn sort_by_rank(input: &Input, mut rows: Records, order: Order) -> Result<Sorted> {
    let (mut sorter, mut rank, mut index) = (Sorter::default(), 0_u64, 0_u64);
    while let Some((batch, rest)) = read_batch(rows).await {
        rows = rest;
        for row in batch {
            let (_, row) = row.map_err(|problem| input.refused(problem))?;
            rank = row.get("rank").and_then(|it| it.get().parse().ok()).unwrap_or(rank);
            index += 1;
            let key = if order == Order::Ascending { [rank, index] } else { [!rank, !index] };
            let json = serde_json::to_vec(&row).map_err(|error| input.refused(error))?;
            sorter.add(key.map(u64::to_be_bytes).concat(), json).await?;
        }
    }
    Ok(sorter.finish().await?)
}
