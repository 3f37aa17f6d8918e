//! `cargo xtask check-model`: builds and runs the model checker.

use std::ffi::OsString;
use std::process::Command;

use crate::cargo::{Metadata, Profile};
use crate::sh::{self, Result};

/// Builds and runs `kvs-model`, which doesn't need RocksDB.
pub(crate) fn run(args: Vec<OsString>) -> Result {
    let metadata = Metadata::load()?;
    let model = metadata.build(Profile::Release, "kvs-model", &["-p", "kvs-model"])?;
    let args = args.into_iter().filter(|arg| arg != "--");
    sh::hand_over_to(Command::new(model).args(args))
}
