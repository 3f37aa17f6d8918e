//! The command line.
//!
//! - [`args`]: subcommands, flags and help text. [`commands`]: their implementations. Both have a module per group.
//! - [`target`]: the embedded store or server that a command runs against. [`connect`]: the `--connect` flags.
//! - [`input`]: values from arguments, files or stdin. [`import_progress`]: the progress of imports. `warnings`: logged warnings.
//! - [`demo`]: `kvs demo`, which loads football matches into feeds and leaderboards.
//! - [`load`]: `kvs load`, which writes the same matches to a server as records.

mod args;
mod commands;
mod connect;
mod demo;
mod import_progress;
mod input;
mod load;
mod target;
#[cfg(feature = "server")]
mod warnings;

use std::process::ExitCode;

use kvs_frontend::error::{Failure, Result};
use kvs_terminal::{Output, exit};

use crate::binary::Binary;
#[cfg(feature = "server")]
use crate::serve::logging;
use args::Cli;

/// Parses the arguments of the process, runs the command, and reports its errors.
pub fn run_command_line(binary: Binary) -> ExitCode {
    binary.install();
    kvs::env::raise_open_files_max();
    let cli = match args::parse(&std::env::args_os().collect::<Vec<_>>()) {
        Ok(cli) => cli,
        Err(usage) => return exit::report_usage(&usage),
    };
    let json = cli.json;
    #[cfg(feature = "server")]
    let _log = logging::FlushOnDrop;
    match run(cli) {
        Ok(()) => ExitCode::SUCCESS,
        #[cfg(feature = "server")]
        Err(failure) => exit::report_with(&failure, json, logging::write),
        #[cfg(not(feature = "server"))]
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
