//! Finds the C++ compiler.

use std::env;
use std::path::PathBuf;
use std::process::Command;

use crate::sh;

/// Returns the compiler that builds use: `$CXX`, or else `c++`.
pub(super) fn command() -> Command {
    let compiler = name();
    // `$CXX` may have several words, as in `ccache g++`.
    let mut words = compiler.split_whitespace();
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words);
    command
}

/// Returns the compiler's name if it supports C++20 and has a standard library, as RocksDB requires.
pub(super) fn find() -> Option<PathBuf> {
    let check = ["-std=c++20", "-include", "cstdint", "-fsyntax-only", "-x", "c++", "/dev/null"];
    sh::ask(command().args(check))?;
    Some(name().into())
}

fn name() -> String {
    env::var("CXX").unwrap_or_else(|_| "c++".to_owned())
}
