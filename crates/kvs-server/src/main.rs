//! The `kvs` binary: a command-line tool for an embedded store, and a server.
//!
//! ```text
//! $ kvs feed add goals "12' Saka"
//! 1
//! $ kvs feed all goals --json
//! {"eid":1,"value":"12' Saka"}
//! ```
//!
//! Every command except `serve` runs one operation and exits. It opens the store in `--data-dir`, or talks to a server
//! with `--connect`. Values come from arguments, or from stdin for `-`. Results go to stdout as plain lines, or as one
//! JSON value per line with `--json`. Errors and progress go to stderr.
//!
//! | exit code | meaning |
//! |---|---|
//! | 0 | success, also if stdout was closed early |
//! | 1 | failure |
//! | 2 | usage error |
//! | 3 | the item to read or remove does not exist |
//!
//! | module | contents |
//! |---|---|
//! | [`cli`] | argument parsing and the subcommands |
//! | [`serve`] | `kvs serve`: configuration, startup and shutdown of a node |
//! | [`flags`] | the flags that `kvs serve` shares with the other commands |
//! | [`output`], [`signals`] | plain and JSON output; SIGTERM and SIGINT |
//! | [`allocator`] | the global allocator |
//!
//! Without the `server` feature, [`serve`] is not built. The modules that `lib.rs` declares belong to the library.

mod allocator;
mod cli;
mod flags;
mod output;
#[cfg(feature = "server")]
mod serve;
mod signals;

use std::process::ExitCode;

use cli::args::{self, Cli};
use cli::{commands, exit};
use kvs_frontend::error::{Failure, Result};
use output::Output;

#[global_allocator]
static ALLOCATOR: allocator::Allocator = allocator::Allocator;

fn main() -> ExitCode {
    kvs::env::raise_open_files_max();
    let cli = match args::parse(&std::env::args_os().collect::<Vec<_>>()) {
        Ok(cli) => cli,
        Err(usage) => return exit::report_usage(&usage),
    };
    let json = cli.json;
    match run(cli) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => exit::report(&failure, json),
    }
}

fn run(cli: Cli) -> Result {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    #[cfg(feature = "server")]
    kvs_redis::configure_runtime(&mut builder);
    let runtime = builder.enable_all().build();
    let runtime =
        runtime.map_err(|source| Failure::input("cannot start the async runtime", source))?;
    let mut out = Output::new(cli.json);
    runtime.block_on(commands::run(cli, &mut out))?;
    out.finish()
}
