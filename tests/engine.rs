//! A uniform way to open any storage engine.

use std::path::Path;

use kvs_core::engine::fjall::{self, Fjall};
use kvs_core::engine::fs::Fs;
use kvs_core::engine::leveldb::LevelDb;
use kvs_core::engine::memory::Memory;
use kvs_core::engine::rocksdb::{self, RocksDb};
use kvs_core::env::Env;
use kvs_core::{Durability, Result, Store};

/// A storage engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    /// In memory.
    Memory,
    /// One file per row.
    Fs,
    /// RocksDB.
    RocksDb,
    /// fjall.
    Fjall,
    /// LevelDB.
    LevelDb,
}

impl Engine {
    /// All engines.
    pub const ALL: [Self; 5] = [Self::Memory, Self::Fs, Self::RocksDb, Self::Fjall, Self::LevelDb];

    /// The engines that store their data on disk.
    pub const DURABLE: [Self; 4] = [Self::Fs, Self::RocksDb, Self::Fjall, Self::LevelDb];

    /// Returns the name used in a data directory's marker file.
    pub fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Fs => "fs",
            Self::RocksDb => "rocksdb",
            Self::Fjall => "fjall",
            Self::LevelDb => "leveldb",
        }
    }

    /// Looks up an engine by name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|engine| engine.name() == name)
    }

    /// Opens a store in `dir` that syncs once a second.
    pub fn open(self, dir: &Path) -> Result<Store> {
        self.open_with(dir, Durability::Interval, Env::system())
    }

    /// Opens a store in `dir` with the given durability and environment.
    pub fn open_with(self, dir: &Path, durability: Durability, env: Env) -> Result<Store> {
        Ok(match self {
            Self::Memory => Store::new(Memory::default(), durability, env),
            Self::Fs => Store::new(Fs::open(dir)?, durability, env),
            Self::RocksDb => {
                let tuning = rocksdb::Tuning::default();
                Store::new(RocksDb::open(dir, tuning)?, durability, env)
            }
            Self::Fjall => {
                let tuning = fjall::Tuning::default();
                Store::new(Fjall::open(dir, tuning)?, durability, env)
            }
            Self::LevelDb => Store::new(LevelDb::open(dir)?, durability, env),
        })
    }
}
