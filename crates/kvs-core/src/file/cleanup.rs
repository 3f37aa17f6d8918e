//! Garbage collection of unreferenced chunks.

use kvs_macros::boxed;

use super::command::Step;
use super::rows::{FileId, Garbage};
use super::{Files, Result};
use crate::stream;

/// The number of extents deleted per command.
const EXTENTS: usize = 256;

/// The counts of what a [cleanup](Files::cleanup) removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cleaned {
    /// The number of runs. A run is the data of one append, put or copy.
    pub runs: u64,
    /// The number of chunks in those runs.
    pub chunks: u64,
}

impl Files {
    /// Removes the chunks of deleted and replaced files, of failed uploads, and of uploads that have been idle for the
    /// grace period.
    ///
    /// The cost is proportional to the garbage, which is removed in small batches while reads and writes continue.
    /// After an error, call it again to resume. Concurrent cleanups are safe.
    #[boxed]
    pub async fn cleanup(&self) -> Result<Cleaned> {
        let mut cleaned = Cleaned::default();
        let directory = self.directory();
        if !directory.exists().await? {
            return Ok(cleaned);
        }
        let mut garbage = directory.garbage();
        while let Some((id, garbage)) = stream::next(&mut garbage).await.transpose()? {
            match garbage {
                Garbage::Dropped => self.remove_file(id, &mut cleaned).await?,
                Garbage::Abandoned => self.remove_run(id, &mut cleaned).await?,
                Garbage::Pending { .. } => {
                    let (now_ms, grace_ms) = (self.env.clock.agreed_ms(), self.grace_ms());
                    if garbage.is_overdue(now_ms, grace_ms) && self.abandon_overdue(id).await? {
                        self.remove_run(id, &mut cleaned).await?;
                    }
                }
            }
        }
        Ok(cleaned)
    }

    /// Removes a run of unknown length.
    async fn remove_run(&self, run: FileId, cleaned: &mut Cleaned) -> Result<()> {
        let chunks = self.chunks.count(run).await?;
        // Remove one more, because a write with an unknown outcome may still appear.
        self.chunks.remove(run, chunks + 1).await?;
        cleaned.runs += 1;
        cleaned.chunks += chunks;
        self.directory().forget(run, Vec::new(), true).await
    }

    /// Removes the runs of a deleted or replaced file.
    async fn remove_file(&self, file: FileId, cleaned: &mut Cleaned) -> Result<()> {
        let mut done = Vec::new();
        let directory = self.directory();
        let mut extents = directory.extents(file);
        while let Some((start, extent)) = stream::next(&mut extents).await.transpose()? {
            self.chunks.remove(extent.run, extent.chunks()).await?;
            cleaned.runs += 1;
            cleaned.chunks += extent.chunks();
            done.push(start);
            if done.len() == EXTENTS {
                directory.forget(file, std::mem::take(&mut done), false).await?;
            }
        }
        directory.forget(file, done, true).await
    }

    /// Aborts an overdue upload, so that it can no longer commit. Returns `false` if it has made progress since.
    async fn abandon_overdue(&self, run: FileId) -> Result<bool> {
        let (now_ms, grace_ms) = (self.env.clock.agreed_ms(), self.grace_ms());
        self.directory().run(Step::AbandonOverdue { run, now_ms, grace_ms }).await?.whether()
    }

    fn grace_ms(&self) -> u64 {
        u64::try_from(self.grace.as_millis()).unwrap_or(u64::MAX)
    }
}
