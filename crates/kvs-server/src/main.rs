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
//! This crate holds the commit hash, so cargo recompiles it after every commit. It therefore has only the
//! [`allocator`], and the rest of the command line is in the library.

mod allocator;

use std::process::ExitCode;

use kvs_server::Binary;

#[global_allocator]
static ALLOCATOR: allocator::Allocator = allocator::Allocator;

fn main() -> ExitCode {
    let binary = Binary { version: kvs_version::version!(), fit_allocator: allocator::fit_into };
    kvs_server::run_command_line(binary)
}
