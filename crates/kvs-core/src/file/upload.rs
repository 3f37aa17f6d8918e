//! Uploads: chunks are written first, then committed in one command.

use std::ops::Range;
use std::time::Duration;

use super::command::{Mode, Step};
use super::rows::{Extent, FileId};
use super::{FileError, Files, Result};
use crate::dba::BoxStream;
use crate::error::Outcome;
use crate::stream;

impl Files {
    /// Uploads `source` to a file, and returns the byte range that it occupies.
    pub(super) async fn upload<E: Into<FileError>>(
        &self,
        name: &str,
        mode: Mode,
        source: BoxStream<'_, Vec<u8>, E>,
    ) -> Result<Range<u64>> {
        self.upload_then(name, mode, source, |staged| self.commit(name, mode, Some(staged))).await
    }

    /// Writes the chunks of `source`, then calls `commit` to link them into the directory.
    pub(super) async fn upload_then<E: Into<FileError>, F>(
        &self,
        name: &str,
        mode: Mode,
        source: BoxStream<'_, Vec<u8>, E>,
        commit: impl FnOnce(Extent) -> F + Send,
    ) -> Result<Range<u64>>
    where
        F: Future<Output = Result<Range<u64>>> + Send,
    {
        let run = FileId::random(&self.env);
        self.begin(name, mode, run).await.map_err(FileError::before_commit)?;
        let done = match self.stage(name, run, source).await {
            Ok(extent) => commit(extent).await,
            Err(error) => Err(error.before_commit()),
        };
        if let Err(error) = &done
            && error.outcome() == Outcome::NotApplied
        {
            // If this fails too, the run stays pending and is cleaned up after the grace period.
            self.directory().run(Step::Abandon { run }).await.ok();
        }
        done
    }

    /// Marks `run` as pending before its first chunk is written.
    async fn begin(&self, name: &str, mode: Mode, run: FileId) -> Result<()> {
        let (name, now_ms) = (name.to_owned(), self.env.clock.now_ms());
        self.directory().run(Step::Begin { name, mode, run, now_ms }).await.map(drop)
    }

    /// Writes the chunks of a run.
    async fn stage<E: Into<FileError>>(
        &self,
        name: &str,
        run: FileId,
        mut source: BoxStream<'_, Vec<u8>, E>,
    ) -> Result<Extent> {
        let mut staging = Staging {
            files: self,
            name,
            extent: Extent { run, bytes: 0, chunk_bytes: self.chunk_bytes },
            renewed: self.env.clock.monotonic(),
        };
        let chunk_bytes = self.chunk_bytes.get() as usize;
        let mut chunk = Vec::new();
        while let Some(piece) = stream::next(&mut source).await {
            let piece = piece.map_err(Into::into)?;
            staging.renew().await?;
            let mut rest = piece.as_slice();
            while !rest.is_empty() {
                let remaining = chunk_bytes - chunk.len();
                let (fits, later) = rest.split_at_checked(remaining).unwrap_or((rest, &[]));
                chunk.extend_from_slice(fits);
                rest = later;
                if chunk.len() == chunk_bytes {
                    staging.write(std::mem::take(&mut chunk)).await?;
                }
            }
        }
        if !chunk.is_empty() {
            staging.write(chunk).await?;
        }
        Ok(staging.extent)
    }

    /// Commits a staged run to a file. With `None`, creates an empty file.
    pub(super) async fn commit(
        &self,
        name: &str,
        mode: Mode,
        staged: Option<Extent>,
    ) -> Result<Range<u64>> {
        let (file, now_ms) = (FileId::random(&self.env), self.env.clock.now_ms());
        let name = name.to_owned();
        self.directory().commit(Step::Commit { name, mode, staged, file, now_ms }).await
    }
}

/// A run that is being written.
struct Staging<'a> {
    files: &'a Files,
    name: &'a str,
    extent: Extent,
    /// The monotonic time at which the run's pending marker was last renewed.
    renewed: Duration,
}

impl Staging<'_> {
    /// Writes the next chunk.
    async fn write(&mut self, chunk: Vec<u8>) -> Result<()> {
        self.renew().await?;
        let bytes = chunk.len() as u64;
        self.files.chunks.put(self.extent.run, self.extent.chunks(), chunk).await?;
        self.extent.bytes += bytes;
        Ok(())
    }

    /// Renews the pending marker if a quarter of the grace period has passed.
    async fn renew(&mut self) -> Result<()> {
        let now = self.files.env.clock.monotonic();
        if now.saturating_sub(self.renewed) > self.files.grace / 4 {
            let (name, run) = (self.name.to_owned(), self.extent.run);
            let now_ms = self.files.env.clock.now_ms();
            self.files.directory().run(Step::Renew { name, run, now_ms }).await?;
            self.renewed = now;
        }
        Ok(())
    }
}
