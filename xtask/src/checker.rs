//! `cargo xtask sim` and `cargo xtask check-model`: build and run the simulator or the model checker.

use std::ffi::OsString;
use std::process::Command;

use crate::cargo::{Metadata, Profile};
use crate::sh::{self, Result};

/// Builds and runs the binary of `package`, which must not need RocksDB.
pub(crate) fn run(package: &str, args: Vec<OsString>) -> Result {
    let binary = Metadata::load()?.build(Profile::Release, package, &["-p", package])?;
    let args = args.into_iter().filter(|arg| arg != "--");
    sh::hand_over_to(Command::new(binary).args(args))
}
