//! The program `kvs`: an embedded store at the command line, and a server.
//!
//! ```text
//! $ kvs feed add goals "12' Saka"
//! 1
//! $ kvs feed all goals --json
//! {"eid":1,"value":"12' Saka"}
//! ```
//!
//! Every command but `serve` opens the store in `--data-dir`, does one thing and closes it, or does it
//! on a server with `--connect`, except `file` and `dump`. Texts come as arguments or, for `-`,
//! from the standard input; answers go to the standard output, as plain lines or with `--json` as a line of
//! JSON each; errors and progress go to the standard error.
//!
//! | exit code | |
//! |---|---|
//! | 0 | done, also when the reader of the output went away |
//! | 1 | failed |
//! | 2 | wrong usage |
//! | 3 | what was asked for, or was to be removed, isn't there |
//!
//! - [`cli`]: what can be asked for. [`arguments`]: reading it as it is typed. [`commands`]: doing it, a module for each group.
//! - [`place`]: a store or a server. [`store`]: opening the store. [`client`]: talking to servers.
//! - [`input`], [`documents`], [`output`], [`progress`]: texts and files in, answers out. [`json`]: whole numbers of
//!   any length.
//! - [`error`]: what went wrong, in one line, and the exit code.
//! - [`demo`]: `kvs demo`, six thousand football matches in feeds and leaderboards.
//! - [`load`]: `kvs load`, the same matches as records on a server.
//! - [`signals`]: being told to stop. [`period`], [`secret`]: lengths of time, passwords. [`text`]: bytes as text. [`limits`]: how long texts may be.
//!
//! With the feature `server`:
//! - [`serve`]: `kvs serve`, a node. [`resp`]: the Redis protocol. [`http`]: the admin port.
//! - [`ring_status`]: what a node tells about its ring. [`ring_plan`]: what a change would move. [`telemetry`]: metrics.
//! - [`access`]: who may do what. [`tls`]: encrypted connections of clients. [`leftovers`]: of files.

#[cfg(feature = "server")]
mod access;
mod arguments;
mod cli;
mod commands;
mod connect;
mod demo;
mod documents;
mod error;
#[cfg(feature = "server")]
mod http;
mod input;
mod json;
#[cfg(feature = "server")]
mod leftovers;
mod limits;
mod load;
mod output;
mod period;
mod place;
mod progress;
#[cfg(feature = "server")]
mod resp;
#[cfg(feature = "server")]
mod ring_plan;
#[cfg(feature = "server")]
mod ring_status;
mod score;
mod secret;
#[cfg(feature = "server")]
mod serve;
mod signals;
mod store;
#[cfg(feature = "server")]
mod telemetry;
mod text;
#[cfg(feature = "server")]
mod throttle;
#[cfg(feature = "server")]
mod tls;

use std::process::ExitCode;

use cli::Cli;
use error::{Failure, Result};
use output::Output;

/// Also that of RocksDB's write buffers: puts on a cluster cost a quarter less than with the system's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    kvs::env::raise_open_files_max();
    let cli = match arguments::parse(&std::env::args_os().collect::<Vec<_>>()) {
        Ok(cli) => cli,
        Err(usage) => return error::report_usage(&usage),
    };
    let json = cli.json;
    match run(cli) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => error::report(&failure, json),
    }
}

fn run(cli: Cli) -> Result {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|source| Failure::input("threads can't be started", source))?;
    let mut out = Output::new(cli.json);
    runtime.block_on(commands::run(cli, &mut out))?;
    out.finish()
}
