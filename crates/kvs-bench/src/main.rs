//! Benchmarks of `kvs` against its raw storage engines and against other databases.
//!
//! Absolute rates depend on the machine and its load, so compare the **ratio** between the two sides of one run.
//!
//! | suite | measures | baseline |
//! |---|---|---|
//! | `peers` | CPU time, rate and latency of commands and HTTP calls, on one node and on three | Valkey and Kvrocks with as many copies, and an earlier build |
//! | `embedded` | the embedded store | each raw engine |
//! | `cluster` | records on three nodes | etcd and Redis, if installed |
//! | `entities` | feeds on three nodes | etcd puts and Redis streams |
//! | `server` | job queues and the memory budget | the start of the run, and the budget |
//! | `scale` | the row `scale` of `peers`: 1, 10 and 50 million keys | Kvrocks |
//! | `boards` | the rows of `peers` with scores and ranks, leagues, and live readers | Kvrocks, Valkey, and a board without cohorts or readers |
//! | `live` | server-sent events, timelines and retention | Redis `PUBLISH`, and other commands |
//! | `match-day` | a hot key, large rankings and closings, on three nodes | Valkey, and the same ring without the load |
//! | `transactions` | transactions across buckets, on three nodes | the same work in one bucket, and an earlier release |
//! | `move` | rebalancing to a third node | a raw copy of the same rows |
//! | `shipping` | a continuous backup, its replay, a standby, and encryption | the same ring without them, and an earlier release |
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

use std::process::ExitCode;

use clap::{Parser, Subcommand};

use cluster::comparison::{self, Row};
use raw::Engine;

/// Benchmarks of kvs.
#[derive(Parser)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Commands and HTTP calls on one node and on three, compared with Valkey, Kvrocks and an earlier build.
    Peers(comparison::Options),
    /// The embedded store, compared with the raw engines.
    Embedded(embedded::Settings),
    /// Records on three nodes, compared with etcd and Redis.
    Cluster(cluster::Settings),
    /// Feeds on three nodes, compared with etcd and Redis.
    Entities(cluster::entities::Settings),
    /// Job queues and the memory budget.
    Server(cluster::server::Settings),
    /// The same as `peers --rows scale`: one server with millions of keys.
    Scale(comparison::Options),
    /// The rows of `peers` with scores and ranks, leagues, and live readers of a board.
    Boards(cluster::boards::Settings),
    /// Server-sent events, timelines and retention, compared with Redis.
    Live(cluster::live::Settings),
    /// A hot key, replacing and merging large rankings, and thousands of closings.
    MatchDay(cluster::match_day::Settings),
    /// Transactions across buckets, compared with the same work in one bucket and with an earlier release.
    Transactions(cluster::transactions::Settings),
    /// Rebalancing to a third node, compared with a copy into raw RocksDB.
    Move(cluster::rebalance::Settings),
    /// The cost of a continuous backup and of encryption, the speed of a replay, and moving to a standby.
    Shipping(cluster::shipping::Settings),
    /// Full-text indexes, compared with plain tantivy.
    Search(search::Settings),
    /// How evenly the ring places buckets, and how much data moves when nodes join or leave.
    RingPlacement(placement::Settings),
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
        Command::Peers(options) => comparison::run(&options, &Row::defaults()),
        Command::Embedded(settings) => embedded::run(&settings),
        Command::Cluster(settings) => cluster::run(&settings),
        Command::Entities(settings) => cluster::entities::run(&settings),
        Command::Server(settings) => cluster::server::run(&settings),
        Command::Scale(options) => comparison::run(&options, &[Row::Scale]),
        Command::Boards(settings) => cluster::boards::run(&settings),
        Command::Live(settings) => cluster::live::run(&settings),
        Command::MatchDay(settings) => cluster::match_day::run(&settings),
        Command::Transactions(settings) => cluster::transactions::run(&settings),
        Command::Move(settings) => cluster::rebalance::run(&settings),
        Command::Shipping(settings) => cluster::shipping::run(&settings),
        Command::Search(settings) => search::run(&settings),
        Command::RingPlacement(settings) => placement::run(&settings),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xtask_can_replace_the_baseline() {
        for suite in ["shipping", "transactions"] {
            let line = ["kvs-bench", suite, "--baseline", "7b23f22", "--baseline", "kvs"];
            assert_eq!(Cli::try_parse_from(line).err().map(|it| it.to_string()), None, "{suite}");
        }
    }
}
