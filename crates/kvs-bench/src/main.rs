//! Benchmarks of `kvs` against loops written straight on what it is built on.
//!
//! A figure of one machine at one hour says little; what counts is the **ratio** to the bare library
//! in the same run. Both sides do their rounds in turn, so that a busy machine slows both.
//!
//! `kvs-bench embedded` compares the embedded store with the bare engines, one table for each.
//! `kvs-bench cluster` compares a cluster of three with etcd and Redis, where they are installed.
//! `kvs-bench entities` compares feeds on a cluster of three with puts into etcd and streams of Redis.
//! `kvs-bench server` compares one server with one of Redis, command by command.
//! `kvs-bench scale` compares one server with Kvrocks at 1, 10 and 50 million keys.
//! `kvs-bench move` has a third node join two that hold data, beside a bare copy of the same rows.
//! `kvs-bench search` compares full-text indexes with tantivy alone.
//! `kvs-bench ring-placement` shows how even a ring is and how much moves when it changes; these are
//! computed, so any machine prints the same.

mod cluster;
mod embedded;
mod measure;
mod memory;
mod placement;
mod raw;
mod report;
mod search;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use raw::Engine;

/// Benchmarks of kvs.
#[derive(Parser)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// The embedded store against the bare engines.
    Embedded(embedded::Settings),
    /// A cluster of three against etcd and Redis.
    Cluster(cluster::Settings),
    /// Feeds on a cluster of three against etcd and Redis.
    Entities(cluster::entities::Settings),
    /// One server against Redis: commands one at a time, and in pipelines.
    Server(cluster::server::Settings),
    /// One server with millions of keys against Kvrocks.
    Scale(cluster::scale::Settings),
    /// A third node joins two that hold data, against a copy into bare RocksDB.
    Move(cluster::moving::Settings),
    /// Full-text indexes against tantivy alone.
    Search(search::Settings),
    /// How evenly the ring places buckets, and how much moves when it changes.
    RingPlacement(placement::Settings),
    /// Stores what clients send, and does nothing else; run by `server`.
    #[command(hide = true)]
    BareServer {
        /// Where it listens.
        address: SocketAddr,
        /// Where its data is.
        folder: PathBuf,
    },
    /// Loads keys and prints the process's peak memory in bytes; run by `embedded`.
    #[command(hide = true)]
    Load {
        /// What to load into.
        engine: Engine,
        /// How many keys.
        keys: u64,
    },
}

fn main() -> ExitCode {
    let done = match Cli::parse().command {
        Command::Embedded(settings) => embedded::run(&settings),
        Command::Cluster(settings) => cluster::run(&settings),
        Command::Entities(settings) => cluster::entities::run(&settings),
        Command::Server(settings) => cluster::server::run(&settings),
        Command::Scale(settings) => cluster::scale::run(&settings),
        Command::Move(settings) => cluster::moving::run(&settings),
        Command::Search(settings) => search::run(&settings),
        Command::RingPlacement(settings) => placement::run(&settings),
        Command::BareServer { address, folder } => cluster::bare::serve(address, &folder),
        Command::Load { engine, keys } => memory::load(engine, keys),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report::fail(&*error);
            ExitCode::FAILURE
        }
    }
}

/// Any error: a benchmark that meets one is over.
type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;
