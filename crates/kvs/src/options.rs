//! Options for opening a store.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use kvs_core::engine::memory::Memory;
use kvs_core::env::Env;
use kvs_core::memory::{MemoryBudget, Pool};
use kvs_core::store::Folder;
use kvs_core::{DbaError, Durability, RowKind, Store};

use crate::error::{Error, Result};

/// The size of the write buffer without a memory budget.
#[allow(dead_code, reason = "a build without LSM backends has nothing to size")]
const WRITE_BUFFER_BYTES: usize = 64 << 20;

/// The storage engine of a store.
///
/// Each backend on disk is enabled by the cargo feature of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Backend {
    /// RocksDB, the default. Needs a C++ compiler and libclang to build.
    RocksDb,
    /// fjall, an LSM tree in pure Rust.
    Fjall,
    /// A pure-Rust LevelDB. Its authors don't recommend it for important data.
    LevelDb,
    /// One file per row, for small stores.
    Fs,
    /// No files: the data is lost when the store closes. It is limited by the [memory budget](crate::memory), if the
    /// process has one. A node that restarts is a new node, like one that has lost its disk.
    Memory,
}

impl Backend {
    /// All backends on disk, in order of preference.
    pub const ALL: [Self; 4] = [Self::RocksDb, Self::Fjall, Self::LevelDb, Self::Fs];

    /// Returns the backend's name, which is also the name of its cargo feature, if it has one.
    pub fn name(self) -> &'static str {
        match self {
            Self::RocksDb => "rocksdb",
            Self::Fjall => "fjall",
            Self::LevelDb => "leveldb",
            Self::Fs => "fs",
            Self::Memory => "memory",
        }
    }

    /// Returns whether this backend was compiled in.
    pub fn is_built_in(self) -> bool {
        match self {
            Self::RocksDb => cfg!(feature = "rocksdb"),
            Self::Fjall => cfg!(feature = "fjall"),
            Self::LevelDb => cfg!(feature = "leveldb"),
            Self::Fs => cfg!(feature = "fs"),
            Self::Memory => true,
        }
    }
}

impl fmt::Display for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Backend {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let all = || Self::ALL.into_iter().chain([Self::Memory]);
        let found = all().find(|backend| backend.name() == name);
        found.ok_or_else(|| {
            let names = all().map(Self::name).collect::<Vec<_>>().join(", ");
            format!("unknown backend {name:?}; the backends are {names}")
        })
    }
}

/// Options for opening a store on disk.
///
/// ```no_run
/// use kvs::{Backend, Durability, Kvs, Options};
///
/// # async fn example() -> kvs::Result<()> {
/// let kvs = Options::new()
///     .backend(Backend::Fjall)
///     .durability(Durability::Interval)
///     .cache_bytes(1 << 30)
///     .open("data")
///     .await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, Default)]
#[allow(dead_code, reason = "a build without LSM backends has nothing to size")]
pub struct Options {
    backend: Option<Backend>,
    durability: Durability,
    cache_bytes: Option<usize>,
    write_buffer_bytes: Option<usize>,
    counts: bool,
    allow_incomplete: bool,
}

impl Options {
    /// Returns the defaults: the directory's existing backend (for a new directory, RocksDB if compiled in), a sync
    /// before each write returns, a 256 MiB cache and a 64 MiB write buffer. If the process has a [memory budget](crate::memory), that
    /// sizes the cache and the write buffer instead.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the backend. Opening fails if the directory holds another backend's data.
    #[must_use]
    pub fn backend(self, backend: Backend) -> Self {
        Self { backend: Some(backend), ..self }
    }

    /// Sets when writes are synced to disk.
    #[must_use]
    pub fn durability(self, durability: Durability) -> Self {
        Self { durability, ..self }
    }

    /// Sets the size of the block cache (`rocksdb` and `fjall`).
    #[must_use]
    pub fn cache_bytes(self, cache_bytes: usize) -> Self {
        Self { cache_bytes: Some(cache_bytes), ..self }
    }

    /// Sets the memory budget for memtables (`rocksdb` and `fjall`). RocksDB uses at most 128 MiB, and fjall 64 MiB.
    /// Less is used on a small file system.
    #[must_use]
    pub fn write_buffer_bytes(self, write_buffer_bytes: usize) -> Self {
        Self { write_buffer_bytes: Some(write_buffer_bytes), ..self }
    }

    /// Enables engine statistics, such as cache hits, for [`Store::engine_stats`](kvs_core::Store::engine_stats)
    /// (`rocksdb`). They add a small cost to each read and write.
    #[must_use]
    pub fn counts(self, counts: bool) -> Self {
        Self { counts, ..self }
    }

    /// Sets whether a store opens although a [restore](crate::Kvs::restore) has left its data incomplete. Use it to repeat that
    /// restore, or to [abort](crate::Kvs::abort_restore) it.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let dir = tempfile::tempdir().unwrap();
    /// let options = kvs::Options::new().allow_incomplete(true);
    /// # let options = options.backend(kvs::Backend::Memory);
    /// options.open(&dir).await?.abort_restore().await?;
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn allow_incomplete(self, allow_incomplete: bool) -> Self {
        Self { allow_incomplete, ..self }
    }

    /// Returns whether the directory `dir` holds a store. Creates nothing.
    ///
    /// # Errors
    /// Fails if the directory can't be read, or if its `KVS` file is corrupt or from a newer release.
    pub fn exists(dir: impl AsRef<Path>) -> Result<bool> {
        Ok(Folder::engine_in(dir.as_ref())?.is_some())
    }

    /// Opens the store in the directory `dir`, creating it if needed.
    ///
    /// # Errors
    /// Fails, without changing anything, if the directory is already open, or holds unrelated files, another backend's
    /// data, corrupt data, a cluster node's data or that of an unfinished restore. The error says which.
    pub async fn open(&self, dir: impl AsRef<Path>) -> Result<crate::Kvs> {
        let (this, dir) = (self.clone(), dir.as_ref().to_owned());
        let path = dir.clone();
        let store = kvs_core::env::blocking(move || this.open_store(&path)).await?;
        if store.raw().holds(RowKind::Meta).await? {
            return Err(Error::NodeFolder);
        }
        if !self.allow_incomplete {
            crate::archive::check_restored(&store, &dir).await?;
        }
        // If writes were lost, the operator has accepted that by now, so clear the marker.
        store.forget_loss()?;
        Ok(crate::Kvs::new(store))
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn is_in_memory(&self) -> bool {
        self.backend == Some(Backend::Memory)
    }

    pub(crate) fn open_store(&self, dir: &Path) -> Result<Store> {
        let backend = match self.backend {
            Some(backend) => backend,
            None => self.backend_of(dir)?,
        };
        match backend {
            #[cfg(feature = "rocksdb")]
            Backend::RocksDb => {
                use kvs_core::engine::rocksdb::{RocksDb, Tuning};
                // Each column family may be flushing one memtable while it fills the next.
                let (block_cache_bytes, write_buffer_bytes) = self.sizes(2);
                let counts = self.counts;
                let tuning = Tuning { block_cache_bytes, write_buffer_bytes, counts };
                Ok(self.store(RocksDb::open(dir, tuning)?))
            }
            #[cfg(feature = "fjall")]
            Backend::Fjall => {
                use kvs_core::engine::fjall::{Fjall, Tuning};
                // A keyspace may have four memtables waiting to be flushed.
                let (cache, write_buffer) = self.sizes(4);
                let (cache_bytes, write_buffer_bytes) = (cache as u64, write_buffer as u64);
                let tuning = Tuning { cache_bytes, write_buffer_bytes };
                Ok(self.store(Fjall::open(dir, tuning)?))
            }
            #[cfg(feature = "leveldb")]
            Backend::LevelDb => Ok(self.store(kvs_core::engine::leveldb::LevelDb::open(dir)?)),
            #[cfg(feature = "fs")]
            Backend::Fs => Ok(self.store(kvs_core::engine::fs::Fs::open(dir)?)),
            Backend::Memory => open_memory(dir),
            #[allow(unreachable_patterns, reason = "with all features no backend is missing")]
            backend => Err(Error::NoBackend { backend }),
        }
    }

    /// Returns the sizes of the block cache and the write buffer, for an engine that may hold this many `buffers` at once.
    #[allow(dead_code, reason = "a build without LSM backends has nothing to size")]
    fn sizes(&self, buffers: usize) -> (usize, usize) {
        let write_buffer = MemoryBudget::current()
            .map_or(WRITE_BUFFER_BYTES, |budget| budget.size_of(Pool::WriteBuffers) / buffers);
        (
            self.cache_bytes.unwrap_or_else(|| Pool::BlockCache.bytes()),
            self.write_buffer_bytes.unwrap_or(write_buffer),
        )
    }

    /// Returns the backend of the data in `dir`, or else the first one that was compiled in.
    pub(crate) fn backend_of(&self, dir: &Path) -> Result<Backend> {
        let found = Folder::engine_in(dir)?;
        match found.and_then(|name| name.parse().ok()) {
            Some(backend) => Ok(backend),
            None => {
                let built_in = Backend::ALL.into_iter().find(|backend| backend.is_built_in());
                built_in.ok_or(Error::NoBackend { backend: Backend::RocksDb })
            }
        }
    }

    #[allow(dead_code, reason = "a build without any backend on disk has no use for it")]
    fn store(&self, engine: impl kvs_core::engine::Engine) -> Store {
        Store::new(engine, self.durability, Env::system())
    }
}

/// Creates an empty in-memory store, unless `dir` holds data that the caller would expect to find in it.
fn open_memory(dir: &Path) -> Result<Store> {
    if let Some(found) = Folder::engine_in(dir)? {
        let problem = format!("holds a {found} store, which the memory backend would ignore");
        return Err(DbaError::Folder { path: dir.to_owned(), problem, source: None }.into());
    }
    let engine = Memory::sweeping().limited_to(Pool::MemoryBackend.bytes() as u64);
    Ok(Store::new(engine, Durability::Os, Env::system()))
}
