//! `cargo xtask bench`: builds the benchmarks and runs one suite.

use std::process::Command;

use clap::Subcommand;

use crate::PassThrough;
use crate::cargo::{Metadata, Profile};
use crate::setup::{self, libraries};
use crate::sh::{self, Result};

/// A benchmark suite. Its arguments go to `kvs-bench`.
#[derive(Subcommand)]
pub(crate) enum Suite {
    /// The embedded store on each backend, compared with the raw engine.
    Embedded(PassThrough),
    /// Records on three nodes, compared with etcd and Redis if they are installed.
    Cluster(PassThrough),
    /// Feeds on three nodes, compared with etcd and Redis if they are installed.
    Entities(PassThrough),
    /// Commands and job queues on one server, compared with Redis and Kvrocks if they are installed.
    ///
    /// Its flags include `--only` and `--jobs`.
    Server(PassThrough),
    /// One server with 1, 10 and 50 million keys, compared with Kvrocks if it is installed.
    ///
    /// Its flags include `--keys`, `--values` and `--backend`.
    Scale(PassThrough),
    /// Leaderboards and sorted sets, compared with Kvrocks and Valkey if they are installed.
    ///
    /// Its flags include `--members` and `--quick`.
    Boards(PassThrough),
    /// Server-sent events, timelines and retention, compared with Redis if it is installed.
    ///
    /// Its flags include `--only` and `--readers`.
    Live(PassThrough),
    /// Rebalancing to a third node, compared with copying the same rows into raw RocksDB.
    Move(PassThrough),
    /// Full-text search, compared with plain tantivy.
    Search(PassThrough),
    /// How evenly the ring places buckets, and how much data moves when nodes join or leave.
    RingPlacement(PassThrough),
}

/// Builds `kvs-bench` and runs one of its suites.
pub(crate) fn run(suite: Suite) -> Result {
    let (name, PassThrough { args }) = match suite {
        Suite::Embedded(args) => ("embedded", args),
        Suite::Cluster(args) => ("cluster", args),
        Suite::Entities(args) => ("entities", args),
        Suite::Server(args) => ("server", args),
        Suite::Scale(args) => ("scale", args),
        Suite::Boards(args) => ("boards", args),
        Suite::Live(args) => ("live", args),
        Suite::Move(args) => ("move", args),
        Suite::Search(args) => ("search", args),
        Suite::RingPlacement(args) => ("ring-placement", args),
    };
    let metadata = Metadata::load()?;
    setup::ready(&metadata)?;
    // The benchmarks start servers from the `kvs` binary in the same directory.
    let packages = ["-p", "kvs-bench", "-p", "kvs-server", "--bin", "kvs"];
    let bench = metadata.build(Profile::Dist, "kvs-bench", &packages)?;
    let mut command = Command::new(bench);
    if name == "server" {
        command.env(libraries::DIR_VARIABLE, libraries::ready(&metadata)?);
    }
    sh::hand_over_to(command.arg(name).args(args))
}
