//! Development tasks, run as `cargo xtask <command>`.
//!
//! | command | purpose |
//! |---|---|
//! | `setup` | compiles RocksDB, once per machine |
//! | `try` | starts an unoptimized server with the demo's data, without C++ |
//! | `demo` | builds and runs the demo, on RocksDB or without C++ |
//! | `cluster` | starts a local cluster, injects faults and stops it |
//! | `test` | runs a tier of the tests, or those of one crate |
//! | `tidy` | checks the project rules that the compiler can't |
//! | `sim` | runs deterministic cluster simulations with fault injection |
//! | `check-model` | model-checks the replication protocols |
//! | `bench` | builds and runs the benchmarks |
//! | `dist` | builds the packages of a release |
//! | `ci` | runs all checks that a change must pass |
//!
//! Like cargo, a task prints its own messages to stderr. Stdout belongs to the program that it runs, so you can pipe
//! `cargo xtask demo --json`.

#![expect(clippy::print_stdout, reason = "xtask is a command-line tool")]

use std::env;
use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

mod backend;
mod bench;
mod cargo;
mod checker;
mod ci;
mod clients;
mod cluster;
mod demo;
mod dist;
mod phases;
mod releases;
mod setup;
mod sh;
mod sizes;
mod test;
mod tidy;

/// Development tasks for kvs.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Cli {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Compile RocksDB (once per machine), and install the tools that it needs.
    Setup,
    /// Start a server to try, with the web console and the demo's data. It is not optimized, and needs no C++.
    ///
    /// Runs `kvs demo --serve`, and takes its flags, such as --http-addr and --resp-addr.
    Try(PassThrough),
    /// Run the demo. Takes `--backend rocksdb|fjall`; other arguments are those of `kvs demo`.
    ///
    /// The demo's flags are --team, --division, --season, --data-dir and --json. Other flags, such as --file and --live,
    /// need the whole `kvs` binary, which takes longer to build. `--backend fjall` needs neither C++ nor libclang.
    Demo(PassThrough),
    /// Start a local cluster, inject faults, and stop it.
    ///
    /// Runs real `kvs serve` processes on loopback, with data and logs in target/cluster.
    Cluster {
        #[command(subcommand)]
        cluster: cluster::Cluster,
    },
    /// Run the first tier of the tests. `--all` adds the second tier, and `--thorough` also the third.
    ///
    /// `--rest` runs only the second tier, and `--rest-short` also skips its long tests and the pure-Rust builds.
    /// Arguments of `cargo test`, such as `-p CRATE` or a name, always select from both of the first two tiers. `-p`
    /// builds only that crate.
    ///
    /// Uses cargo-nextest if it is installed. `--expect-skips=root,browser` fails the run if tests are skipped for lack
    /// of anything else (libraries, redis, seaweedfs, nginx, packaging), and `--expect-skips=none` if any are.
    Test(PassThrough),
    /// Check the project rules that the compiler can't.
    Tidy {
        /// Regenerate the generated tables in docs/internals.
        #[arg(long)]
        write: bool,
    },
    /// Run deterministic cluster simulations with faults: `--seeds 1..200`, or `--seed 42` to replay one.
    ///
    /// `--nodes 5` fixes the number of nodes, `--workload NAME` selects a workload, and `--verbose` prints every operation.
    Sim(PassThrough),
    /// Model-check the replication protocols. `--without RULE` shows what breaks without a rule.
    CheckModel(PassThrough),
    /// Run benchmarks. Every suite takes `--json`, and lists its other flags with `-- --help`.
    Bench {
        suite: bench::Suite,
        #[command(flatten)]
        flags: PassThrough,
    },
    /// Build the archive, the Debian package, the Helm chart and the clients' packages.
    Dist(dist::Options),
    /// Run all checks that a change must pass, stopping at the first failure.
    Ci {
        /// Skip the last step, the tests.
        #[arg(long)]
        no_test: bool,
    },
}

/// Arguments for another program.
#[derive(clap::Args)]
struct PassThrough {
    /// Passed through unchanged.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
    args: Vec<OsString>,
}

fn main() -> ExitCode {
    let outcome = match Cli::parse_from(arguments()).task {
        Task::Setup => setup::run(),
        Task::Try(PassThrough { args }) => demo::serve(args),
        Task::Demo(PassThrough { args }) => demo::run(args),
        Task::Cluster { cluster } => cluster::run(cluster),
        Task::Test(PassThrough { args }) => test::run(&args),
        Task::Tidy { write } => tidy::run(write),
        Task::Sim(PassThrough { args }) => checker::run("kvs-sim", args),
        Task::CheckModel(PassThrough { args }) => checker::run("kvs-model", args),
        Task::Bench { suite, flags } => bench::run(suite, &flags.args),
        Task::Dist(options) => dist::run(options),
        Task::Ci { no_test } => ci::run(no_test),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(sh::Error::Exit(code)) => ExitCode::from(code),
        Err(sh::Error::Message(message)) => {
            eprintln!("error: {message}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the arguments, doubling a `--` right after the task name. clap consumes one, but in `cargo xtask test --
/// --nocapture` it is meant for cargo.
fn arguments() -> Vec<OsString> {
    let mut args: Vec<_> = env::args_os().collect();
    if args.get(2).is_some_and(|arg| arg == "--") {
        args.insert(2, "--".into());
    }
    args
}
