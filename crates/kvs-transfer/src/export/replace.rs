//! Replaces all entries of a ranking with those of a file, in one step.

use kvs::Replacement;
use kvs::env::blocking;
use kvs_frontend::error::{Failure, Result};

use super::import::{Importer, Job, next_batch, parse};
use crate::counts::{Counts, OnRepeat};
use crate::progress::Update;

/// The number of rows that are read at once.
const BATCH_ROWS: usize = 4_000;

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
        loop {
            let batch;
            (batch, rows) = blocking(move || (next_batch(&mut rows, BATCH_ROWS), rows)).await;
            if batch.is_empty() {
                break;
            }
            read += batch.len() as u64;
            for row in batch {
                let (_, item) =
                    parse(&mut importer, row).map_err(|problem| self.input.refused(problem))?;
                new.add(entry(item)).await?;
            }
            self.progress.report(Update::Position(read / 4));
        }
        let kept = new.finish().await?;
        if kept < total {
            self.input.notes.push(super::types::over_limit(kept));
        }
        Ok(Counts::new(total, total, OnRepeat::Replace))
    }
}
