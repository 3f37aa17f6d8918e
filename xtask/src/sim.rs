//! `cargo xtask sim`: builds and runs the deterministic simulator.

use std::ffi::OsString;
use std::process::Command;

use crate::cargo::{Metadata, Profile};
use crate::sh::{self, Result};

/// Builds and runs `kvs-sim`, which doesn't need RocksDB.
pub(crate) fn run(args: Vec<OsString>) -> Result {
    let metadata = Metadata::load()?;
    let sim = metadata.build(Profile::Release, "kvs-sim", &["-p", "kvs-sim"])?;
    let args = args.into_iter().filter(|arg| arg != "--");
    sh::hand_over_to(Command::new(sim).args(args))
}
