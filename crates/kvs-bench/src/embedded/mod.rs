//! The embedded store against the raw storage engines.

mod collections;
mod leaderboards;
mod rows;
mod tables;

use std::path::Path;

use clap::{Args, ValueEnum};
use kvs::{Backend, Kvs};
use tokio::runtime::{Builder, Runtime};

use crate::raw::{self, Engine};
use crate::report::Report;
use crate::{Result, memory};

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Prints JSON lines instead of tables.
    #[arg(long)]
    json: bool,
    /// Measures only this backend.
    #[arg(long)]
    backend: Option<BackendArg>,
    /// Runs only this part of the benchmark.
    #[arg(long)]
    only: Option<Part>,
    /// The number of keys in the large measurements.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(2_000..))]
    keys: u64,
}

#[derive(Clone, Copy, ValueEnum)]
enum BackendArg {
    Rocksdb,
    Fjall,
}

/// A part of the benchmark that can run separately.
#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Part {
    /// Puts, gets and batches.
    Records,
    /// Feeds and sorted sets.
    Features,
    Leaderboards,
    /// Tables with indexes.
    Tables,
    /// Peak memory during a bulk load.
    Memory,
}

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    let backends = match settings.backend {
        None => vec![Backend::RocksDb, Backend::Fjall],
        Some(BackendArg::Rocksdb) => vec![Backend::RocksDb],
        Some(BackendArg::Fjall) => vec![Backend::Fjall],
    };
    let runtime = Builder::new_multi_thread().enable_all().build()?;
    for backend in backends {
        let mut report = Report::new(backend.name(), settings.json);
        let wants = |part| settings.only.is_none_or(|only| only == part);
        if wants(Part::Records) {
            rows::measure(&runtime, backend, settings.keys, &mut report)?;
        }
        if wants(Part::Features) {
            collections::measure(&runtime, backend, settings.keys, &mut report)?;
        }
        if wants(Part::Leaderboards) {
            leaderboards::measure(&runtime, backend, settings.keys, &mut report)?;
        }
        if wants(Part::Tables) {
            tables::measure(&runtime, backend, settings.keys, &mut report)?;
        }
        if wants(Part::Memory) {
            let raw = memory::peak_of_load(Engine::under(backend), settings.keys)?;
            let ours = memory::peak_of_load(Engine::on(backend), settings.keys)?;
            report.memory("peak memory of a bulk load", raw, ours);
        }
        report.print();
    }
    Ok(())
}

/// Loads `keys` keys into `engine`, for the memory measurement.
pub(crate) fn load(engine: Engine, directory: &Path, keys: u64) -> Result {
    if matches!(engine, Engine::RawRocksdb | Engine::RawFjall) {
        return rows::load_raw(&*raw::open(engine, directory)?, 0..keys);
    }
    let backend = if engine == Engine::Fjall { Backend::Fjall } else { Backend::RocksDb };
    let runtime = Builder::new_multi_thread().enable_all().build()?;
    let kvs = open(&runtime, backend, directory)?;
    rows::load(&runtime, &*kvs.records(), 0..keys)
}

fn open(runtime: &Runtime, backend: Backend, directory: &Path) -> Result<Kvs> {
    Ok(runtime.block_on(crate::raw::like_peers().backend(backend).open(directory))?)
}
