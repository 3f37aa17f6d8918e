//! Files stored in chunks.
//!
//! A file may be larger than any value, is read in ranges, and can grow while it is read. Its data is therefore stored
//! separately from its metadata, as in the Google File System (Ghemawat, Gobioff and Leung, 2003):
//!
//! - The data is split into **chunks** of 1 MiB, which are immutable rows. The chunks of one append form a *run*, in
//!   which all but the last are full.
//! - A **directory** is an [entity](crate::entity). It holds the files' names and sizes, and *extents* that map each
//!   part of a file to a run.
//!
//! ```text
//! the directory "photos": an entity             chunks: plain rows, 64 in a partition
//! ┌────────────┬──────────────────────────┐
//! │ (empty)    │ header: "directory"      │     ┌───────────────┬──────────┬───┬──────────┐
//! │ 10 name    │ file: id, size, times    │     │ run 1 group 0 │ chunk 0  │ … │ chunk 63 │
//! │ 11 id 0    │ extent: run 1, 70 MiB  ──┼───► │ run 1 group 1 │ chunk 0  │ … │ chunk 5  │
//! │ 11 id 70Mi │ extent: run 2, 10 bytes ─┼───► │ run 2 group 0 │ 10 bytes │   └──────────┘
//! │ 12 run 3   │ garbage: pending since … │     └───────────────┴──────────┘
//! └────────────┴──────────────────────────┘
//! ```
//!
//! # Chunks first, then one commit
//! An append first marks its new run as *pending*, then writes the run's chunks, which are not yet visible. One command
//! on the directory then commits them: the extent, the new size and the removal of the marker are one atomic batch.
//! Readers therefore see all of an append or none of it. Concurrent appends upload independently and appear in commit
//! order. [`put`](Files::put) replaces a file in the same way.
//!
//! # Crashes
//! Either the commit happened or the file is unchanged. Unreferenced chunks always have a garbage marker in the
//! directory, written before the first chunk or in the batch that unlinked them. [`cleanup`](Files::cleanup) processes
//! the markers. It removes deleted, replaced and abandoned data immediately, and pending uploads after a grace period
//! of an hour. An upload renews its marker as it progresses, so it may take any time. One that stalls for longer than
//! the grace period may be cleaned up, and then fails with [`FileError::Expired`].
//!
//! A reader holds no lock. If its file is deleted or replaced and then cleaned up, it gets [`FileError::Changed`]. It
//! never sees another file's bytes, because run ids are never reused.
//!
//! # Example
//! ```
//! use std::sync::Arc;
//! use kvs_core::entity::LocalEntities;
//! use kvs_core::env::Env;
//! use kvs_core::file::{FileError, Files, source};
//! use kvs_core::{RowKind, Store, stream};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let store = Store::memory();
//! let entities = LocalEntities::new(Arc::new(store.rows(RowKind::Entity)));
//! let chunks = Arc::new(store.rows(RowKind::Chunk));
//! let photos = Files::new(Arc::new(entities), chunks, "photos", Env::system());
//!
//! photos.create("cat.jpg").await?;
//! photos.append_bytes("cat.jpg", b"all of ").await?;
//! photos.append("cat.jpg", source::reader(&b"the cat"[..])).await?;
//! assert_eq!(photos.size("cat.jpg").await?, 14);
//!
//! let mut pieces = photos.read_range("cat.jpg", 7..).await?;
//! assert_eq!(stream::next(&mut pieces).await.transpose()?, Some(b"the cat".to_vec()));
//!
//! assert!(photos.delete("cat.jpg").await?);
//! assert_eq!(photos.cleanup().await?.chunks, 2);
//!
//! let guarded = photos.reserved_by("ALBUM", "the album".to_owned());
//! assert!(matches!(guarded.create("ALBUM").await, Err(FileError::Reserved { .. })));
//! # Ok::<(), FileError>(()) }).unwrap();
//! ```
//!
//! # Costs
//! | operation | directory commands | chunk rows |
//! |---|---|---|
//! | `create`, `delete` | 1 | – |
//! | `append`, `put`, `put_if`, `copy` | 2, plus 1 per quarter of the grace period | 1 write per chunk |
//! | `read` | – | 1 read per chunk, plus 1 extent read per append |
//! | `cleanup` | 1 or 2 per run or file | 1 batch per 64 chunks |
//!
//! A transfer buffers one chunk and one piece of the source, regardless of the file's size. Each append has its own
//! chunks and extent, so a file made of many small appends reads slowly: batch small appends. Commands on one directory
//! are serialized, so spread heavily written files over several directories.
//!
//! # Limits
//! File names are 1 to 512 bytes of UTF-8 without NUL. They are flat: `/` is an ordinary character, useful as a prefix
//! for [`list`](Files::list). A directory's name has 1 to 1,024 bytes. Chunks are 1 KiB to 8 MiB. Sizes are 64-bit.
//!
//! Writing into the middle of a file and renaming are not supported. One chunk can leak if an upload stalls between two
//! steps for most of the grace period, then writes that chunk and crashes.

mod access;
pub(crate) mod chunks;
mod cleanup;
pub(crate) mod command;
mod conditional;
mod directory;
mod draft;
mod error;
mod open;
mod orphans;
mod reserved;
pub(crate) mod rows;
pub(crate) mod runs;
pub mod source;
#[cfg(test)]
mod tests;
mod upload;

use std::num::NonZeroU32;
use std::ops::{Range, RangeBounds};
use std::sync::Arc;
use std::time::Duration;

use crate::dba::{BoxStream, Dba};
use crate::entity::EntityStore;
use crate::env::Env;
use crate::limits::{self, LimitError};
use access::{Access, LocalDirectories};
use chunks::Chunks;
use command::{Mode, Step};
use source::Source;

pub use access::Directories;
pub use chunks::chunk_keys;
pub use cleanup::Cleaned;
pub use command::{DirectoryAnswer, DirectoryCommand};
pub use directory::NAME_BYTES_MAX;
pub use draft::Draft;
pub use error::FileError;
pub use open::{FileInfo, OpenFile};
pub use orphans::Orphans;
pub use rows::FileId;

/// The result of a file operation.
pub type Result<T, E = FileError> = std::result::Result<T, E>;

/// A stream returned by a directory.
pub type FileStream<T> = BoxStream<'static, T, FileError>;

/// The default chunk size in bytes. See [`Files::chunk_bytes`].
pub const CHUNK_BYTES_DEFAULT: u32 = 1 << 20;
/// The minimum chunk size in bytes.
pub const CHUNK_BYTES_MIN: u32 = 1 << 10;
/// The maximum chunk size in bytes.
pub const CHUNK_BYTES_MAX: u32 = 8 << 20;
/// The default time for which an upload may stall. See [`Files::grace`].
pub const GRACE_DEFAULT: Duration = Duration::from_secs(60 * 60);

/// The files of one directory. See the [module](self).
///
/// Handles are cheap, and clones refer to the same directory. The directory is created with its first file, and reads
/// as empty until then. Every method fails with [`WrongType`](crate::DbaError::WrongType) if the name belongs to an
/// entity of another type.
#[derive(Clone)]
pub struct Files {
    directory: Access,
    chunks: Chunks,
    env: Env,
    chunk_bytes: NonZeroU32,
    grace: Duration,
}

impl Files {
    /// The type name in a directory's header.
    pub const TYPE: &'static str = "directory";

    /// Creates a handle to the directory `name` in `entities`, with its chunks in `chunks`.
    pub fn new(
        entities: Arc<dyn EntityStore>,
        chunks: Arc<dyn Dba>,
        name: impl Into<Vec<u8>>,
        env: Env,
    ) -> Self {
        Self::over(Arc::new(LocalDirectories(entities)), chunks, name, env)
    }

    /// Creates a handle to the directory `name`, which may be remote, with its chunks in `chunks`.
    pub fn over(
        directories: Arc<dyn Directories>,
        chunks: Arc<dyn Dba>,
        name: impl Into<Vec<u8>>,
        env: Env,
    ) -> Self {
        Self {
            directory: Access::new(directories, name.into().into()),
            chunks: Chunks::new(chunks),
            env,
            chunk_bytes: const { NonZeroU32::new(CHUNK_BYTES_DEFAULT).unwrap() },
            grace: GRACE_DEFAULT,
        }
    }

    /// Sets the chunk size for new writes: 1 KiB to 8 MiB. Existing data is unaffected.
    ///
    /// Larger chunks mean fewer rows, and smaller chunks mean cheaper reads of small ranges.
    pub fn chunk_bytes(self, bytes: u32) -> Result<Self, LimitError> {
        let what = "chunk size in bytes";
        let limit = |limit: u32| LimitError { what, found: bytes as usize, limit: limit as usize };
        limits::at_most(what, bytes as usize, CHUNK_BYTES_MAX as usize)?;
        let chunk_bytes = NonZeroU32::new(bytes).filter(|bytes| bytes.get() >= CHUNK_BYTES_MIN);
        Ok(Self { chunk_bytes: chunk_bytes.ok_or_else(|| limit(CHUNK_BYTES_MIN))?, ..self })
    }

    /// Sets how long an upload may stall before [`cleanup`](Self::cleanup) removes it. Use the same value for every
    /// handle of a directory, and keep it well above the clock skew.
    #[must_use]
    pub fn grace(self, grace: Duration) -> Self {
        Self { grace, ..self }
    }

    /// Sends the one command of each write that changes a file to `commits`, which can run it in a transaction. The
    /// other steps of an upload don't go there, so `commits` must not lock the directory before it gets that command.
    /// `Executor::directories` in `kvs-consistency` has an example.
    #[must_use]
    pub fn committing_through(self, commits: Arc<dyn Directories>) -> Self {
        Self { directory: Access { commits: Some(commits), ..self.directory }, ..self }
    }

    /// Creates an empty file.
    ///
    /// # Errors
    /// [`FileError::Exists`] if the file already exists.
    pub async fn create(&self, name: &str) -> Result<()> {
        self.commit(name, Mode::New, None).await.map(drop)
    }

    /// Appends the contents of `source` to a file, and returns the byte range that they occupy.
    ///
    /// The bytes appear atomically when `source` ends, in whichever file has the name at that time. Concurrent appends
    /// don't wait for each other's sources. After an error or a cancellation the file is unchanged, unless the error's
    /// [outcome](FileError::outcome) is unknown.
    ///
    /// # Errors
    /// [`FileError::NotFound`] if the file doesn't exist: [`create`](Self::create) it first. [`FileError::Source`] if
    /// the source fails.
    pub async fn append(&self, name: &str, source: Source<'_>) -> Result<Range<u64>> {
        self.upload(name, Mode::Append, source).await
    }

    /// [Appends](Self::append) bytes from memory.
    pub async fn append_bytes(&self, name: &str, bytes: &[u8]) -> Result<Range<u64>> {
        self.append(name, source::bytes(bytes)).await
    }

    /// Creates or replaces a file with the contents of `source`, and returns its size.
    ///
    /// The old file remains until `source` ends, and is then replaced atomically. Errors and cancellation behave as in
    /// [`append`](Self::append).
    pub async fn put(&self, name: &str, source: Source<'_>) -> Result<u64> {
        self.upload(name, Mode::Replace, source).await.map(|range| range.end)
    }

    /// [Puts](Self::put) bytes from memory.
    pub async fn put_bytes(&self, name: &str, bytes: &[u8]) -> Result<u64> {
        self.put(name, source::bytes(bytes)).await
    }

    /// Like [`put`](Self::put), but only if the current file has the id `expected`, or doesn't exist if that is `None`.
    /// The files in `dropping` are deleted atomically with the write. This lets several writers agree on a manifest and
    /// the files that it lists.
    ///
    /// `new` is the id for the new file ([`FileId::random`]). It makes the call idempotent: after an unknown outcome,
    /// repeat the same call.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_core::entity::LocalEntities;
    /// # use kvs_core::env::Env;
    /// # use kvs_core::file::{FileError, FileId, Files, source};
    /// # use kvs_core::{RowKind, Store};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = Store::memory();
    /// # let entities = LocalEntities::new(Arc::new(store.rows(RowKind::Entity)));
    /// # let files = Files::new(Arc::new(entities), Arc::new(store.rows(RowKind::Chunk)), "dir", Env::system());
    /// let env = Env::system();
    /// files.put_bytes("photo-1", b"a cat").await?;
    /// let first = FileId::random(&env);
    /// files.put_if("list", None, first, source::bytes(b"photo-1"), &[]).await?;
    ///
    /// files.put_bytes("photo-2", b"a dog").await?;
    /// let second = FileId::random(&env);
    /// files.put_if("list", Some(first), second, source::bytes(b"photo-2"), &["photo-1"]).await?;
    ///
    /// // A writer that still expects the first list is refused.
    /// let late = files.put_if("list", Some(first), FileId::random(&env), source::bytes(b""), &[]);
    /// assert!(matches!(late.await, Err(FileError::Replaced { .. })));
    /// assert_eq!(files.stat("list").await?.id, second);
    /// # Ok::<(), FileError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`FileError::Replaced`] if the current file has a different id, and the errors of [`append`](Self::append).
    pub async fn put_if(
        &self,
        name: &str,
        expected: Option<FileId>,
        new: FileId,
        source: Source<'_>,
        dropping: &[&str],
    ) -> Result<u64> {
        let commit = |staged| {
            let dropping = dropping.iter().map(|&name| name.to_owned()).collect();
            let (name, now_ms) = (name.to_owned(), self.env.clock.now_ms());
            let step = Step::CommitIf { name, expected, staged, file: new, now_ms, dropping };
            let directory = self.directory();
            async move { directory.commit(step).await }
        };
        self.upload_then(name, Mode::Replace, source, commit).await.map(|range| range.end)
    }

    /// Copies a file's current contents, chunk by chunk, to a new file and returns the size. Errors and cancellation
    /// behave as in [`append`](Self::append).
    ///
    /// # Errors
    /// [`FileError::NotFound`] if `from` doesn't exist, and [`FileError::Exists`] if `to` does.
    pub async fn copy(&self, from: &str, to: &str) -> Result<u64> {
        let content = self.read(from).await?;
        self.upload(to, Mode::New, content).await.map(|range| range.end)
    }

    /// Opens a snapshot of a file for reading.
    ///
    /// # Errors
    /// [`FileError::NotFound`] if the file doesn't exist.
    pub async fn open(&self, name: &str) -> Result<OpenFile> {
        let directory = self.directory();
        let row = directory.existing(name).await?;
        Ok(OpenFile::new(directory, self.chunks.clone(), name, row))
    }

    /// Streams a whole file. See [`OpenFile::read`].
    pub async fn read(&self, name: &str) -> Result<FileStream<Vec<u8>>> {
        self.read_range(name, ..).await
    }

    /// Streams a byte range of a file. See [`OpenFile::read`].
    pub async fn read_range(
        &self,
        name: &str,
        range: impl RangeBounds<u64>,
    ) -> Result<FileStream<Vec<u8>>> {
        self.open(name).await?.read(range)
    }

    /// Returns a file's size in bytes.
    pub async fn size(&self, name: &str) -> Result<u64> {
        Ok(self.stat(name).await?.size)
    }

    /// Returns a file's metadata.
    pub async fn stat(&self, name: &str) -> Result<FileInfo> {
        let row = self.directory().existing(name).await?;
        Ok(FileInfo::new(name.to_owned(), &row))
    }

    /// Lists the files whose names start with `prefix`, in bytewise order. An empty prefix matches all. The stream is
    /// lazy and holds one page. Files created or deleted concurrently may or may not appear.
    pub async fn list(&self, prefix: &str) -> Result<FileStream<FileInfo>> {
        let directory = self.directory();
        directory.exists().await?;
        Ok(directory.files(prefix))
    }

    /// Deletes a file, and returns whether it existed. The next [`cleanup`](Self::cleanup) removes its chunks. This
    /// writes a small garbage marker, so it fails if the disk is completely full.
    pub async fn delete(&self, name: &str) -> Result<bool> {
        self.directory().run(Step::Delete { name: name.to_owned() }).await?.whether()
    }

    fn directory(&self) -> Access {
        self.directory.clone()
    }
}
