//! `cargo xtask bench`: builds the benchmarks and runs the suite asked for.

use std::ffi::OsString;
use std::process::Command;

use clap::Subcommand;

use crate::cargo::{Metadata, Profile};
use crate::setup;
use crate::sh::{self, Result};

/// What to measure.
#[derive(Subcommand)]
pub(crate) enum Suite {
    /// The store in the application's own process, on each backend.
    Embedded {
        /// `--json`, and whatever else `kvs-bench embedded` takes.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// A cluster of three nodes, against etcd and Redis where they are installed.
    Cluster {
        /// `--json`, and whatever else `kvs-bench cluster` takes.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// Feeds on a cluster of three nodes, against etcd and Redis where they are installed.
    Entities {
        /// `--json`, and whatever else `kvs-bench entities` takes.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// One server, against Redis where it is installed: commands one at a time, and in pipelines.
    Server {
        /// `--json`, and whatever else `kvs-bench server` takes.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// One server with 1, 10 and 50 million keys, against Kvrocks where it is installed.
    Scale {
        /// `--keys`, `--values`, `--backend`, and whatever else `kvs-bench scale` takes.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// A third node that joins two with data, against a copy of the same rows into bare RocksDB.
    Move {
        /// `--json`, and whatever else `kvs-bench move` takes.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// Full-text indexes, against tantivy alone.
    Search {
        /// `--json`, and whatever else `kvs-bench search` takes.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// How evenly the ring places buckets, and how much moves when it changes.
    RingPlacement {
        /// `--json`, and whatever else `kvs-bench ring-placement` takes.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
}

/// Builds `kvs-bench` and runs one of its suites.
pub(crate) fn run(suite: Suite) -> Result {
    let (name, args) = match suite {
        Suite::Embedded { args } => ("embedded", args),
        Suite::Cluster { args } => ("cluster", args),
        Suite::Entities { args } => ("entities", args),
        Suite::Server { args } => ("server", args),
        Suite::Scale { args } => ("scale", args),
        Suite::Move { args } => ("move", args),
        Suite::Search { args } => ("search", args),
        Suite::RingPlacement { args } => ("ring-placement", args),
    };
    let metadata = Metadata::load()?;
    setup::ready(&metadata)?;
    // The benchmark starts servers: `kvs` beside it.
    let packages = ["-p", "kvs-bench", "-p", "kvs-server", "--bin", "kvs"];
    let bench = metadata.build(Profile::Dist, "kvs-bench", &packages)?;
    sh::hand_over_to(Command::new(bench).arg(name).args(args))
}
