//! Compare-and-set on files: writes that apply only if a file is unchanged since the caller read it.

use std::ops::Range;

use super::command::{Mode, Revision, Step};
use super::source::Source;
use super::{FileId, FileInfo, Files, Result};

impl Files {
    /// Like [`put`](Self::put), but fails if the file exists.
    ///
    /// # Errors
    /// [`FileError::Exists`](super::FileError::Exists), and the errors of [`put`](Self::put).
    pub async fn put_new(&self, name: &str, source: Source<'_>) -> Result<u64> {
        self.upload(name, Mode::New, source).await.map(|range| range.end)
    }

    /// Like [`put`](Self::put), but fails if the file was replaced, appended to or deleted since `seen` was read. The
    /// check and the write are atomic.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::entity::LocalEntities;
    /// # use kvs_core::env::Env;
    /// # use kvs_core::file::{FileError, Files, source};
    /// # use kvs_core::{RowKind, Store};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = Store::memory();
    /// # let entities = LocalEntities::new(Arc::new(store.rows(RowKind::Entity)));
    /// # let files = Files::new(Arc::new(entities), Arc::new(store.rows(RowKind::Chunk)), "dir", Env::system());
    /// files.put_new("notes", source::bytes(b"one")).await?;
    /// let seen = files.stat("notes").await?;
    /// files.append_if_unchanged(&seen, source::bytes(b" two")).await?;
    ///
    /// let stale = files.put_if_unchanged(&seen, source::bytes(b"three")).await;
    /// assert!(matches!(stale, Err(FileError::Replaced { .. })));
    /// files.delete_if_unchanged(&files.stat("notes").await?).await?;
    /// # Ok::<(), FileError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`FileError::Replaced`](super::FileError::Replaced) if the file has changed, and the errors of
    /// [`put`](Self::put).
    pub async fn put_if_unchanged(&self, seen: &FileInfo, source: Source<'_>) -> Result<u64> {
        self.upload_if_unchanged(seen, Mode::Replace, source).await.map(|range| range.end)
    }

    /// Like [`append`](Self::append), with the condition of [`put_if_unchanged`](Self::put_if_unchanged).
    pub async fn append_if_unchanged(
        &self,
        seen: &FileInfo,
        source: Source<'_>,
    ) -> Result<Range<u64>> {
        self.upload_if_unchanged(seen, Mode::Append, source).await
    }

    /// Like [`delete`](Self::delete), with the condition of [`put_if_unchanged`](Self::put_if_unchanged).
    pub async fn delete_if_unchanged(&self, seen: &FileInfo) -> Result<()> {
        let step = Step::DeleteIfUnchanged { name: seen.name.clone(), seen: revision(seen) };
        self.directory().run(step).await.map(drop)
    }

    async fn upload_if_unchanged(
        &self,
        file: &FileInfo,
        mode: Mode,
        source: Source<'_>,
    ) -> Result<Range<u64>> {
        let commit = |staged| async move {
            let (name, seen) = (file.name.clone(), revision(file));
            let (file, now_ms) = (FileId::random(&self.env), self.env.clock.now_ms());
            let step = Step::CommitIfUnchanged { name, seen, mode, staged, file, now_ms };
            self.directory().commit(step).await
        };
        // Only the commit checks that the file exists, so that a deleted file has one error.
        self.upload_then(&file.name, Mode::Replace, source, commit).await
    }
}

fn revision(file: &FileInfo) -> Revision {
    Revision { id: file.id, size: file.size }
}
