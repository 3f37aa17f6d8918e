//! The storage engines used directly, as baselines.

mod fjall;
mod rocksdb;
mod synced;

use std::path::Path;
use std::sync::Arc;

use clap::ValueEnum;
use kvs::Backend;

use crate::Result;
pub(crate) use synced::Synced;

/// A storage engine, with or without kvs.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Engine {
    /// RocksDB without kvs.
    RawRocksdb,
    /// fjall without kvs.
    RawFjall,
    /// kvs on RocksDB.
    Rocksdb,
    /// kvs on fjall.
    Fjall,
}

impl Engine {
    /// Returns the raw engine that a backend uses.
    pub(crate) fn under(backend: Backend) -> Self {
        if backend == Backend::Fjall { Self::RawFjall } else { Self::RawRocksdb }
    }

    /// Returns kvs on a backend.
    pub(crate) fn on(backend: Backend) -> Self {
        if backend == Backend::Fjall { Self::Fjall } else { Self::Rocksdb }
    }
}

/// Returns the engine's name on the command line.
pub(crate) fn name(engine: Engine) -> &'static str {
    match engine {
        Engine::RawRocksdb => "raw-rocksdb",
        Engine::RawFjall => "raw-fjall",
        Engine::Rocksdb => "rocksdb",
        Engine::Fjall => "fjall",
    }
}

/// A key and its value.
pub(crate) type Pair = (Vec<u8>, Vec<u8>);

/// The benchmarked operations, implemented directly on an engine with the options that `kvs` uses.
pub(crate) trait Raw: Send + Sync {
    /// Sets one key.
    fn put(&self, key: &[u8], value: &[u8]) -> Result;
    /// Reads one key and returns the length of its value.
    fn get(&self, key: &[u8]) -> Result<usize>;
    /// Sets several keys atomically.
    fn batch(&self, pairs: &[Pair]) -> Result;
    /// Visits all rows whose keys begin with `prefix`, in order.
    fn each(&self, prefix: &[u8], visit: &mut dyn FnMut(&[u8], &[u8]) -> Result) -> Result;
    /// Makes all earlier writes durable.
    fn sync(&self) -> Result;
}

/// Returns the options of a store that syncs once a second, as the raw engines and the peers do.
pub(crate) fn like_peers() -> kvs::Options {
    kvs::Options::new().durability(kvs::Durability::Interval)
}

/// Opens a raw engine. It is synced once a second.
pub(crate) fn open(engine: Engine, directory: &Path) -> Result<Synced> {
    let engine: Arc<dyn Raw> = match engine {
        Engine::RawRocksdb | Engine::Rocksdb => Arc::new(rocksdb::open(directory)?),
        Engine::RawFjall | Engine::Fjall => Arc::new(fjall::open(directory)?),
    };
    Ok(Synced::new(engine))
}
