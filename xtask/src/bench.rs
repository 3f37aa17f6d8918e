//! `cargo xtask bench`: builds the benchmarks and runs one suite.

use std::ffi::OsString;
use std::process::Command;

use clap::Subcommand;

use crate::cargo::{Metadata, Profile};
use crate::setup::{self, libraries};
use crate::sh::{self, Result};

/// A benchmark suite.
#[derive(Subcommand)]
pub(crate) enum Suite {
    /// The embedded store on each backend, compared with the raw engine.
    Embedded {
        /// Arguments for `kvs-bench embedded`, such as `--json`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// Records on three nodes, compared with etcd and Redis if they are installed.
    Cluster {
        /// Arguments for `kvs-bench cluster`, such as `--json`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// Feeds on three nodes, compared with etcd and Redis if they are installed.
    Entities {
        /// Arguments for `kvs-bench entities`, such as `--json`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// Commands and job queues on one server, compared with Redis and Kvrocks if they are installed.
    Server {
        /// Arguments for `kvs-bench server`, such as `--only` and `--jobs`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// One server with 1, 10 and 50 million keys, compared with Kvrocks if it is installed.
    Scale {
        /// Arguments for `kvs-bench scale`, such as `--keys`, `--values` and `--backend`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// Leaderboards and sorted sets, compared with Kvrocks and Valkey if they are installed.
    Boards {
        /// Arguments for `kvs-bench boards`, such as `--members` and `--quick`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// Server-sent events, timelines and retention, compared with Redis if it is installed.
    Live {
        /// Arguments for `kvs-bench live`, such as `--only` and `--readers`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// Rebalancing to a third node, compared with copying the same rows into raw RocksDB.
    Move {
        /// Arguments for `kvs-bench move`, such as `--json`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// Full-text search, compared with plain tantivy.
    Search {
        /// Arguments for `kvs-bench search`, such as `--json`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
        args: Vec<OsString>,
    },
    /// How evenly the ring places buckets, and how much data moves when nodes join or leave.
    RingPlacement {
        /// Arguments for `kvs-bench ring-placement`, such as `--json`.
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
        Suite::Boards { args } => ("boards", args),
        Suite::Live { args } => ("live", args),
        Suite::Move { args } => ("move", args),
        Suite::Search { args } => ("search", args),
        Suite::RingPlacement { args } => ("ring-placement", args),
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
