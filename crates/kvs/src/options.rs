//! Options for opening a store.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use kvs_core::env::Env;
use kvs_core::store::Folder;
use kvs_core::{Durability, RowKind, Store};

use crate::error::{Error, Result};

/// The storage engine of a store.
///
/// Each backend is enabled by the cargo feature of the same name.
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
}

impl Backend {
    /// All backends, in order of preference.
    pub const ALL: [Self; 4] = [Self::RocksDb, Self::Fjall, Self::LevelDb, Self::Fs];

    /// Returns the backend's name, which is also the name of its cargo feature.
    pub fn name(self) -> &'static str {
        match self {
            Self::RocksDb => "rocksdb",
            Self::Fjall => "fjall",
            Self::LevelDb => "leveldb",
            Self::Fs => "fs",
        }
    }

    /// Returns whether this backend was compiled in.
    pub fn is_built_in(self) -> bool {
        match self {
            Self::RocksDb => cfg!(feature = "rocksdb"),
            Self::Fjall => cfg!(feature = "fjall"),
            Self::LevelDb => cfg!(feature = "leveldb"),
            Self::Fs => cfg!(feature = "fs"),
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
        let found = Self::ALL.into_iter().find(|backend| backend.name() == name);
        found.ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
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
///     .durability(Durability::Always)
///     .cache_bytes(1 << 30)
///     .open("data")
///     .await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[allow(dead_code, reason = "a build without LSM backends has nothing to size")]
pub struct Options {
    backend: Option<Backend>,
    durability: Durability,
    cache_bytes: usize,
    write_buffer_bytes: usize,
    counts: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            backend: None,
            durability: Durability::default(),
            cache_bytes: 256 << 20,
            write_buffer_bytes: 64 << 20,
            counts: false,
        }
    }
}

impl Options {
    /// Returns the defaults: the directory's existing backend (for a new directory, RocksDB if compiled in), a sync
    /// every second, a 256 MiB cache and a 64 MiB write buffer.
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
        Self { cache_bytes, ..self }
    }

    /// Sets the memory budget for memtables (`rocksdb` and `fjall`). Less is used on a small file system.
    #[must_use]
    pub fn write_buffer_bytes(self, write_buffer_bytes: usize) -> Self {
        Self { write_buffer_bytes, ..self }
    }

    /// Enables engine statistics, such as cache hits, for [`Store::engine_stats`](kvs_core::Store::engine_stats)
    /// (`rocksdb`). They add a small cost to each read and write.
    #[must_use]
    pub fn counts(self, counts: bool) -> Self {
        Self { counts, ..self }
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
    /// data, corrupt data or a cluster node's data. The error says which.
    pub async fn open(&self, dir: impl AsRef<Path>) -> Result<crate::Kvs> {
        let (this, dir) = (self.clone(), dir.as_ref().to_owned());
        let store = kvs_core::env::blocking(move || this.open_store(&dir)).await?;
        if store.raw().holds(RowKind::Meta).await? {
            return Err(Error::NodeFolder);
        }
        // If writes were lost, the operator has accepted that by now, so clear the marker.
        store.forget_loss()?;
        Ok(crate::Kvs::new(store))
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
                let (block_cache_bytes, write_buffer_bytes) =
                    (self.cache_bytes, self.write_buffer_bytes);
                let counts = self.counts;
                let tuning = Tuning { block_cache_bytes, write_buffer_bytes, counts };
                Ok(self.store(RocksDb::open(dir, tuning)?))
            }
            #[cfg(feature = "fjall")]
            Backend::Fjall => {
                use kvs_core::engine::fjall::{Fjall, Tuning};
                let (cache_bytes, write_buffer_bytes) =
                    (self.cache_bytes as u64, self.write_buffer_bytes as u64);
                let tuning = Tuning { cache_bytes, write_buffer_bytes };
                Ok(self.store(Fjall::open(dir, tuning)?))
            }
            #[cfg(feature = "leveldb")]
            Backend::LevelDb => Ok(self.store(kvs_core::engine::leveldb::LevelDb::open(dir)?)),
            #[cfg(feature = "fs")]
            Backend::Fs => Ok(self.store(kvs_core::engine::fs::Fs::open(dir)?)),
            #[allow(unreachable_patterns, reason = "with all features no backend is missing")]
            backend => Err(Error::NoBackend { backend }),
        }
    }

    /// Returns the backend of the data in `dir`, or else the first one that was compiled in.
    fn backend_of(&self, dir: &Path) -> Result<Backend> {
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
