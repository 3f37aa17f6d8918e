//! Backup and restore: a whole store in one zip file.
//!
//! ```text
//! archive.zip
//! ├── rows/00000000     rows: key length u32, value length u32, key, value (big-endian)
//! ├── rows/00000001     …
//! ├── manifest.json     format, version, and each bucket's row counts and part checksums
//! └── zip comment       64 hex digits: BLAKE3 of every byte of the file before them
//! ```
//!
//! An archive is a point-in-time copy; [`Kvs::save_online`] describes the one exception. It is verified in full before
//! anything is loaded, and refused if it was truncated or altered. Rows use the encoding of [`kvs_core::format`], which
//! is the same for all backends, so an archive from one backend loads into any other. Saving and loading hold one part
//! in memory at a time (4 MiB, plus one large row).

#[cfg(any(feature = "cluster", feature = "client"))]
mod batches;
mod clear;
#[cfg(any(feature = "cluster", feature = "client"))]
mod cluster;
mod counts;
#[cfg(any(feature = "cluster", feature = "client"))]
mod directories;
mod erasures;
mod gate;
#[cfg(feature = "search")]
mod index_keys;
mod live_rows;
#[cfg(any(feature = "cluster", feature = "client"))]
mod lock;
mod manifest;
mod orphans;
mod output;
mod part;
mod plan;
mod preflight;
#[cfg(any(feature = "cluster", feature = "client"))]
mod protocol;
mod read;
#[cfg(any(feature = "cluster", feature = "client"))]
mod read_only;
mod remnants;
mod replies;
mod restore;
mod restore_marker;
#[cfg(any(feature = "cluster", feature = "client"))]
mod restore_writer;
mod selection;
#[cfg(feature = "cluster")]
#[doc(hidden)]
pub mod shipping;
#[cfg(any(feature = "cluster", feature = "client"))]
mod snapshot;
mod staged_rows;
mod summary;
#[cfg(test)]
mod tests;
mod unreadable;
mod users;
mod write;

use std::future::{pending, poll_fn};
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::task::Poll;

use futures_util::StreamExt;
use kvs_core::{BoxStream, DbaError, Outcome, Snapshot, StoredRow, stream};
use thiserror::Error;

use crate::error::Result;
use crate::kvs::{Kvs, Mode};
pub(crate) use gate::Gate;
pub use restore::RestoreReport;
pub(crate) use restore_marker::check_restored;
pub use selection::RestoreOptions;
pub use summary::{Summary, verify};
pub use users::RestoredUsers;
use write::ArchiveWriter;

/// Why an archive could not be written or read.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ArchiveError {
    /// The file could not be read or written.
    #[error("archive {}: {source}", path.display())]
    Io {
        /// The archive's path.
        path: PathBuf,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// The file is not an archive, is truncated or altered, or doesn't fit this release or ring. Nothing was loaded.
    #[error("archive {} is refused: {problem}; nothing was loaded", path.display())]
    Refused {
        /// The archive's path.
        path: PathBuf,
        /// Why the archive was refused.
        problem: String,
    },
    /// The caller stopped the save. An existing file at the path is unchanged.
    #[error("archive {} was not saved: the backup was stopped", path.display())]
    Stopped {
        /// The archive's path.
        path: PathBuf,
    },
    /// The archive was saved and can be restored, but lacks keys whose stored form is malformed.
    #[error("archive {} was saved without keys that can't be read: {keys}; delete them, and save again", path.display())]
    Incomplete {
        /// The archive's path.
        path: PathBuf,
        /// The number of saved rows.
        rows: u64,
        /// The first of those keys.
        keys: String,
    },
    /// The name or prefix of a restore selects nothing, or only data that has expired. Nothing was loaded.
    #[error("archive {} has no {what}, or it has expired; nothing was changed", path.display())]
    NotFound {
        /// The archive's path.
        path: PathBuf,
        /// A description of the selected keys.
        what: String,
    },
    /// The store has data, and the [options](RestoreOptions) don't say what becomes of it. Nothing was loaded.
    #[error(
        "archive {} was not loaded, because the store already has data; nothing was changed. Choose an option: `replace` deletes \
         the current data first, `name` or `prefix` restores only some keys, and `merge` overwrites the keys that the archive \
         has, which can undo a part of a transaction",
        path.display()
    )]
    NotEmpty {
        /// The archive's path.
        path: PathBuf,
    },
    /// A restore failed after it had begun, so the store's data is incomplete. Run the restore again.
    #[error(
        "the restore of archive {} was interrupted, and the data is incomplete: {source}. The {} until you repeat the restore \
         (with --replace if it was empty before), or run `kvs dump abort`",
        path.display(),
        if *is_read_only { "cluster stays read-only" } else { "store can't be opened again" }
    )]
    Interrupted {
        /// The archive's path.
        path: PathBuf,
        /// Whether the store is a cluster, which stays read-only.
        is_read_only: bool,
        /// The cause.
        source: Box<crate::Error>,
    },
}

impl ArchiveError {
    /// Returns whether the store may have changed, which is the case only after [`Interrupted`](Self::Interrupted).
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Interrupted { .. } => Outcome::Unknown,
            _ => Outcome::NotApplied,
        }
    }
}

/// The progress of a save or load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The number of rows processed so far.
    pub rows: u64,
    /// The total number of rows, if known.
    pub total: Option<u64>,
}

impl Kvs {
    /// Saves a point-in-time copy of the whole store, with all databases, to the archive `path`, and returns the number of rows.
    ///
    /// Writes continue. A cluster pauses them for a few milliseconds (1.5 s at worst) while its nodes take engine
    /// snapshots, and the backup then reads those snapshots.
    ///
    /// A cluster can't take snapshots on the backends `fs` and `leveldb`. It then
    /// refuses writes until the save is done. [`save_online`](Self::save_online) avoids that.
    ///
    /// An existing file is replaced once the new one is complete, on disk, and read back intact. `progress` is called periodically.
    pub async fn save(
        &self,
        path: impl AsRef<Path>,
        progress: impl FnMut(Progress),
    ) -> Result<u64> {
        self.save_until(path, progress, pending()).await
    }

    /// Like [`save`](Self::save), but gives up when `stop` completes. By the time this returns, a cluster has released
    /// its snapshots or resumed writes. If the process exits earlier, the cluster does that automatically within 30
    /// seconds.
    ///
    /// ```
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let temp = tempfile::tempdir().unwrap();
    /// # let path = temp.path().join("backup.zip");
    /// let kvs = Kvs::memory();
    /// let stopped = kvs.save_until(&path, |_| {}, async {}).await;
    /// assert!(stopped.unwrap_err().to_string().contains("stopped"));
    /// assert!(!path.exists());
    /// # });
    /// ```
    ///
    /// # Errors
    /// Fails with [`ArchiveError::Stopped`] if `stop` completed first.
    pub async fn save_until(
        &self,
        path: impl AsRef<Path>,
        progress: impl FnMut(Progress),
        stop: impl Future<Output = ()>,
    ) -> Result<u64> {
        // Boxed, because the future is large and would otherwise be embedded in the caller's.
        Box::pin(self.save_to(path.as_ref(), false, progress, stop)).await
    }

    /// Like [`save`](Self::save), but never refuses writes.
    ///
    /// The two differ only on a cluster that can't take snapshots. There, each entity and each directory of files is
    /// internally consistent, but they and the records are all read at different times.
    pub async fn save_online(
        &self,
        path: impl AsRef<Path>,
        progress: impl FnMut(Progress),
    ) -> Result<u64> {
        Box::pin(self.save_to(path.as_ref(), true, progress, pending())).await
    }

    #[cfg_attr(
        not(any(feature = "cluster", feature = "client")),
        expect(unused_variables, reason = "only a cluster may refuse writes")
    )]
    async fn save_to(
        &self,
        path: &Path,
        is_online: bool,
        progress: impl FnMut(Progress),
        stop: impl Future<Output = ()>,
    ) -> Result<u64> {
        let mut stop = pin!(stop);
        let created = async { ArchiveWriter::create(path, self.reserve_guard().await?).await };
        let writer = until_stopped(stop.as_mut(), path, created).await?;
        let written = match &self.mode {
            Mode::Embedded { store, .. } => {
                let pages = store.save().map(|page| page.and_then(restore_marker::check_page));
                let written = write_all(writer, Box::pin(pages), |rows| (None, rows), progress);
                until_stopped(stop.as_mut(), path, written).await
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => {
                let store = self.database(kvs_core::Database::ZERO);
                Box::pin(store.write_cluster(writer, path, is_online, progress, stop.as_mut()))
                    .await
            }
        };
        let archive = until_stopped(stop, path, written?.complete()).await?;
        // From here on, the file replaces the old one even if the caller stops waiting.
        archive.keep().await
    }

    /// Writes all rows of a cluster, from a snapshot if it can take one.
    #[cfg(any(feature = "cluster", feature = "client"))]
    async fn write_cluster(
        &self,
        mut writer: Box<ArchiveWriter>,
        path: &Path,
        is_online: bool,
        progress: impl FnMut(Progress),
        mut stop: Pin<&mut impl Future<Output = ()>>,
    ) -> Result<Box<ArchiveWriter>> {
        let write = |writer, pages| Box::pin(write_all(writer, pages, cluster::to_save, progress));
        let taken = async { Ok(snapshot::ClusterSnapshot::take(self).await?) };
        if let Some(snapshot) = until_stopped(stop.as_mut(), path, taken).await? {
            let written = until_stopped(stop, path, write(writer, snapshot.rows())).await;
            snapshot.release().await;
            return written;
        }
        let replies =
            async { Ok(kvs_consistency::internal::StoredReplies::of(self.entities()).await?) };
        let replies = until_stopped(stop.as_mut(), path, replies).await?;
        writer.has_replies = replies.is_some();
        if is_online {
            return until_stopped(stop, path, write(writer, self.rows_of_cluster(true, replies)))
                .await;
        }
        let (read_only, stopped) = read_only::ReadOnly::begin(self);
        let written = async {
            stopped.await?;
            let writer = write(writer, self.rows_of_cluster(false, replies)).await?;
            read_only.check().await?;
            Ok(writer)
        };
        let written = until_stopped(stop, path, Box::pin(written)).await;
        read_only.end().await;
        written
    }
}

/// Writes all pages. `parts` splits a page into its bucket, if any, and its rows.
async fn write_all<T>(
    mut writer: Box<ArchiveWriter>,
    mut pages: BoxStream<'static, T>,
    parts: impl Fn(T) -> (Option<u32>, Vec<StoredRow>),
    mut progress: impl FnMut(Progress),
) -> Result<Box<ArchiveWriter>> {
    while let Some(page) = stream::next(&mut pages).await {
        let (bucket, page) = parts(page?);
        let rows;
        (writer, rows) = writer.add(bucket, page).await?;
        progress(Progress { rows, total: None });
    }
    Ok(writer)
}

/// Runs `saving` until it finishes or `stop` completes.
async fn until_stopped<T>(
    mut stop: Pin<&mut impl Future<Output = ()>>,
    path: &Path,
    saving: impl Future<Output = Result<T>>,
) -> Result<T> {
    let mut saving = pin!(saving);
    poll_fn(|cx| match stop.as_mut().poll(cx) {
        Poll::Ready(()) => Poll::Ready(Err(ArchiveError::Stopped { path: path.to_owned() }.into())),
        Poll::Pending => saving.as_mut().poll(cx),
    })
    .await
}

/// Verifies the archive `path` in full, as [`Kvs::load`] does before it loads.
///
/// # Errors
/// Fails with an [`ArchiveError`] if the archive can't be read, or if a load would refuse it.
pub async fn check(path: impl AsRef<Path>) -> Result<()> {
    read::ArchiveReader::open(path.as_ref(), ()).await.map(drop)
}

/// Wraps an archive error for a stream that the store consumes.
fn in_stream(error: ArchiveError) -> DbaError {
    DbaError::Io { what: "archive".to_owned(), source: std::io::Error::other(error) }
}
