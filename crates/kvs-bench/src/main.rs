//! Benchmarks of `kvs` against its raw storage engines and against other databases.
//!
//! Absolute rates depend on the machine and its load, so compare the **ratio** between the two sides of one run. The
//! sides alternate rounds, so any disturbance slows both.
//!
//! | suite | measures | baseline |
//! |---|---|---|
//! | `embedded` | the embedded store | each raw engine |
//! | `cluster` | records on three nodes | etcd and Redis, if installed |
//! | `entities` | feeds on three nodes | etcd puts and Redis streams |
//! | `server` | one server, command by command and as a job queue | Redis and Kvrocks |
//! | `scale` | one server with 1, 10 and 50 million keys | Kvrocks |
//! | `boards` | scores and ranks, on one node and on three | Kvrocks and Valkey |
//! | `live` | server-sent events, timelines and retention | Redis `PUBLISH`, and other commands |
//! | `move` | rebalancing to a third node | a raw copy of the same rows |
//! | `search` | full-text indexes | plain tantivy |
//! | `ring-placement` | the balance of a ring, and the data moved by a change | none: the results are computed |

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
    /// The embedded store, compared with the raw engines.
    Embedded(embedded::Settings),
    /// Records on three nodes, compared with etcd and Redis.
    Cluster(cluster::Settings),
    /// Feeds on three nodes, compared with etcd and Redis.
    Entities(cluster::entities::Settings),
    /// Commands and job queues on one server, compared with Redis and Kvrocks.
    Server(cluster::server::Settings),
    /// One server with millions of keys, compared with Kvrocks.
    Scale(cluster::scale::Settings),
    /// Leaderboards and sorted sets, compared with Kvrocks and Valkey.
    Boards(cluster::boards::Settings),
    /// Server-sent events, timelines and retention, compared with Redis.
    Live(cluster::live::Settings),
    /// Rebalancing to a third node, compared with a copy into raw RocksDB.
    Move(cluster::rebalance::Settings),
    /// Full-text indexes, compared with plain tantivy.
    Search(search::Settings),
    /// How evenly the ring places buckets, and how much data moves when nodes join or leave.
    RingPlacement(placement::Settings),
    /// A minimal server that only stores what clients send; started by `server`.
    #[command(hide = true)]
    BareServer {
        /// The listen address.
        address: SocketAddr,
        /// The data directory.
        directory: PathBuf,
    },
    /// Loads keys and prints the process's peak memory in bytes; started by `embedded`.
    #[command(hide = true)]
    Load {
        /// The engine to load.
        engine: Engine,
        /// The number of keys.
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
        Command::Boards(settings) => cluster::boards::run(&settings),
        Command::Live(settings) => cluster::live::run(&settings),
        Command::Move(settings) => cluster::rebalance::run(&settings),
        Command::Search(settings) => search::run(&settings),
        Command::RingPlacement(settings) => placement::run(&settings),
        Command::BareServer { address, directory } => cluster::bare::serve(address, &directory),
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

/// Any error aborts the benchmark.
type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;
