//! A whole store in one zip file.
//!
//! ```text
//! archive.zip
//! ├── rows/00000000     rows: key length u32, value length u32, key, value (big-endian)
//! ├── rows/00000001     …
//! ├── manifest.json     format, version, and for each bucket what it holds, and the checksums of its parts
//! └── zip comment       64 hex digits: BLAKE3 of every byte of the file before them
//! ```
//!
//! An archive is a point-in-time copy; [`Kvs::save_online`] describes the one exception. It is checked in full before
//! anything is loaded, and refused if it was truncated or altered. Rows are the stored rows of [`kvs_core::format`], which
//! are the same for all backends, so an archive of one backend loads into any other. Saving and loading hold one part in
//! memory at a time (4 MiB, plus one large row).

#[cfg(any(feature = "cluster", feature = "client"))]
mod cluster;
mod counts;
#[cfg(any(feature = "cluster", feature = "client"))]
mod directories;
mod living;
mod manifest;
mod outlet;
mod part;
mod read;
#[cfg(any(feature = "cluster", feature = "client"))]
mod read_only;
mod replaced;
#[cfg(any(feature = "cluster", feature = "client"))]
mod snapshot;
#[cfg(test)]
mod tests;
mod write;

use std::future::{pending, poll_fn};
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::sync::PoisonError;
use std::task::Poll;

use kvs_core::entity::ledger;
use kvs_core::{BoxStream, Dba, DbaError, Key, Outcome, RowKind, Snapshot, StoredRow, stream};
use thiserror::Error;

use crate::error::Result;
use crate::kvs::{Kvs, Mode};
use living::living;
use write::ArchiveWriter;

/// Why an archive could not be written or read.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ArchiveError {
    /// The file could not be read or written.
    #[error("archive {}: {source}", path.display())]
    Io {
        /// The archive.
        path: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The file is no archive, or was cut off or altered, or is of a newer release. Nothing was
    /// loaded.
    #[error("archive {} is refused: {problem}; nothing was loaded", path.display())]
    Refused {
        /// The archive.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// Whoever had it saved has stopped that. A file that was there is as it was.
    #[error("archive {} is not saved: it was stopped", path.display())]
    Stopped {
        /// The archive.
        path: PathBuf,
    },
}

impl ArchiveError {
    /// Whether anything may have changed: never.
    pub fn outcome(&self) -> Outcome {
        Outcome::NotApplied
    }
}

/// How far a save or load has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Rows done so far.
    pub rows: u64,
    /// Rows in all, where that is known.
    pub total: Option<u64>,
}

impl Kvs {
    /// Saves a point-in-time copy of the whole store to the archive `path`, and returns the number of rows.
    ///
    /// Writes continue. A cluster holds them for a few milliseconds (1.5 s at worst) while its nodes take engine
    /// snapshots, and is then saved from these.
    ///
    /// A cluster can't take snapshots if its feature level is too low, or on the backends `fs` and `leveldb`. It then
    /// refuses writes until the save is done. [`save_online`](Self::save_online) avoids that.
    ///
    /// An existing file is replaced once the new one is complete and on disk. `progress` is called periodically.
    pub async fn save(
        &self,
        path: impl AsRef<Path>,
        progress: impl FnMut(Progress),
    ) -> Result<u64> {
        self.save_until(path, progress, pending()).await
    }

    /// [`save`](Self::save), unless `stop` comes first. When this returns, a cluster has released its snapshots or
    /// takes writes again. If the process exits earlier, the cluster does that by itself within half a minute.
    ///
    /// ```
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let folder = tempfile::tempdir().unwrap();
    /// # let path = folder.path().join("backup.zip");
    /// let kvs = Kvs::memory();
    /// let stopped = kvs.save_until(&path, |_| {}, async {}).await;
    /// assert!(stopped.unwrap_err().to_string().contains("stopped"));
    /// assert!(!path.exists());
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`ArchiveError::Stopped`] if `stop` came first.
    pub async fn save_until(
        &self,
        path: impl AsRef<Path>,
        progress: impl FnMut(Progress),
        stop: impl Future<Output = ()>,
    ) -> Result<u64> {
        // On the heap, because the future is large and callers' futures contain it.
        Box::pin(self.save_to(path.as_ref(), false, progress, stop)).await
    }

    /// Like [`save`](Self::save), but never refuses writes.
    ///
    /// The two differ only on a cluster that can't take snapshots. There, each entity and each directory of files is
    /// saved at a point in time of its own, and each record as it is when it is read.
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
        let writer = unless(stop.as_mut(), path, ArchiveWriter::create(path)).await?;
        let written = match &self.mode {
            Mode::Embedded { store, .. } => {
                let written = write_all(writer, store.save(), |rows| (None, rows), progress);
                unless(stop, path, written).await
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => Box::pin(self.write_cluster(writer, path, is_online, progress, stop)).await,
        };
        // From here on, the file replaces the old one even if the caller stops waiting.
        written?.finish().await
    }

    /// Writes all rows of a cluster, from a snapshot if it can take one.
    #[cfg(any(feature = "cluster", feature = "client"))]
    async fn write_cluster(
        &self,
        writer: Box<ArchiveWriter>,
        path: &Path,
        is_online: bool,
        progress: impl FnMut(Progress),
        mut stop: Pin<&mut impl Future<Output = ()>>,
    ) -> Result<Box<ArchiveWriter>> {
        let write = |pages| {
            Box::pin(write_all(writer, pages, |(bucket, rows)| (Some(bucket), rows), progress))
        };
        let taken = async { Ok(Box::pin(snapshot::ClusterSnapshot::take(self)).await?) };
        if let Some(snapshot) = unless(stop.as_mut(), path, taken).await? {
            let written = unless(stop, path, write(snapshot.rows())).await;
            snapshot.release().await;
            return written;
        }
        if is_online {
            return unless(stop, path, write(self.rows_of_cluster(true))).await;
        }
        let (read_only, stopped) = read_only::ReadOnly::begin(self);
        let written = async {
            stopped.await?;
            let writer = write(self.rows_of_cluster(false)).await?;
            read_only.check().await?;
            Ok(writer)
        };
        let written = unless(stop, path, Box::pin(written)).await;
        read_only.end().await;
        written
    }

    /// Loads the archive `path` into the store, over what is there, and gives the number of rows.
    ///
    /// Loaded data takes priority: a record replaces the record of the same key, an entity the whole
    /// entity of the same name; everything else stays. What has ended since it was saved is left out.
    /// Chunks of files that only a replaced directory knew are removed in the end. The archive is checked
    /// whole before the first row is written. Should a write fail after that, loading again mends it. No
    /// command should run on the loaded entities meanwhile.
    ///
    /// Search indexes that follow a table or hashes are rebuilt, so that they agree with the loaded data.
    pub async fn load(
        &self,
        path: impl AsRef<Path>,
        progress: impl FnMut(Progress) + Send + 'static,
    ) -> Result<u64> {
        let pages = read::ArchiveReader::open(path.as_ref()).await?.pages(progress);
        let pages = living(pages, self.env.clock.clone());
        let (pages, noted) = replaced::with_orphans(pages, self.entities().clone());
        let loaded = match &self.mode {
            Mode::Embedded { store, entities } => {
                let _loading = entities.loading().await;
                // Indexes of hashes miss what is loaded, so they begin anew: those that are there, and those that come.
                let (rows, followers) = (store.rows(RowKind::Entity), ledger::name(0));
                let followers = Key::new(&*followers, ledger::FOLLOWERS);
                rows.delete(&followers).await?;
                let loaded = store.load(pages).await?;
                rows.delete(&followers).await?;
                loaded
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => {
                let loaded = self.load_into_cluster(pages).await;
                let halfway =
                    |source| DbaError::Halfway { operation: "load", source: Box::new(source) };
                loaded.map_err(halfway)?
            }
        };
        let noted = std::mem::take(&mut *noted.lock().unwrap_or_else(PoisonError::into_inner));
        for directory in noted.keys() {
            // What it leaves goes with the next one.
            let _ = Box::pin(self.files(directory.as_slice()).cleanup()).await;
        }
        #[cfg(feature = "search")]
        Box::pin(self.rebuild_indexes()).await?;
        Ok(loaded - noted.values().sum::<u64>())
    }
}

/// Writes all pages, of which `parts` gives the bucket, if there is one, and the rows.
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

/// What comes of saving to `path`, unless `stop` comes first.
async fn unless<T>(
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

/// Checks the archive `path` whole, as [`Kvs::load`] does before it loads.
///
/// # Errors
/// [`ArchiveError`]: it can't be read, or would be refused.
pub async fn check(path: impl AsRef<Path>) -> Result<()> {
    read::ArchiveReader::open(path.as_ref()).await.map(drop)
}

/// An error in a stream that the store reads.
fn in_stream(error: ArchiveError) -> DbaError {
    DbaError::Io { what: "archive".to_owned(), source: std::io::Error::other(error) }
}
