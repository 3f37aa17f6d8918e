//! `cargo xtask test`: runs all tests of all crates with every backend, and then the examples.

use std::env;
use std::ffi::OsString;
use std::process::Command;

use crate::cargo::{Metadata, cargo};
use crate::releases::{self, RELEASES};
use crate::setup::{self, libraries, redis, seaweedfs};
use crate::sh::{self, Error, Result};

/// The flag that includes the slow tests, which are otherwise ignored.
const THOROUGH: &str = "--thorough";
/// The seed variables of property tests. They default to a fixed seed, so that runs are reproducible.
const SEEDS: [&str; 2] = ["PROPTEST_RNG_SEED", "BOLERO_RANDOM_SEED"];

/// Runs `cargo test` on the workspace, and then the examples unless `args` select specific tests.
pub(crate) fn run(args: &[OsString]) -> Result {
    let metadata = Metadata::load()?;
    setup::ready(&metadata)?;
    setup::shell_tools::ready()?;
    let mut test = cargo(["test", "--workspace", "--all-features"]);
    for seed in SEEDS {
        if env::var_os(seed).is_none() {
            test.env(seed, "1");
        }
    }
    let mut skipped = Vec::new();
    for (tests, variable, path) in [
        ("the tests in tests/libraries", libraries::DIR_VARIABLE, libraries::ready(&metadata)),
        ("the comparisons with Redis", redis::SERVER_VARIABLE, redis::ready(&metadata)),
        ("the tests of S3 storage", seaweedfs::SERVER_VARIABLE, seaweedfs::ready(&metadata)),
    ] {
        match path {
            Ok(path) => _ = test.env(variable, path),
            Err(Error::Message(why)) => skipped.push((tests, why)),
            Err(Error::Exit(_)) => skipped.push((tests, "see above".to_owned())),
        }
    }
    let is_given = |word: &str| args.iter().any(|arg| arg == word);
    // Earlier releases take long to build, and only the server's tests need them.
    if is_given(THOROUGH) && (is_given("kvs-server") || !is_given("-p")) {
        for (commit, variable) in RELEASES {
            test.env(variable, releases::ready(&metadata, commit)?);
        }
    }
    sh::run(test.args(for_cargo(args)))?;
    if args.iter().all(|arg| arg == THOROUGH) {
        for example in metadata.examples() {
            sh::run(&mut Command::new(example))?;
        }
    }
    for (tests, why) in skipped {
        eprintln!("skipped {tests}, because their dependencies could not be installed: {why}");
    }
    Ok(())
}

/// Translates the arguments for `cargo test`.
fn for_cargo(args: &[OsString]) -> Vec<OsString> {
    let mut given: Vec<_> = args.iter().filter(|arg| *arg != THOROUGH).cloned().collect();
    if given.len() < args.len() {
        if !given.iter().any(|arg| arg == "--") {
            given.push("--".into());
        }
        given.push("--include-ignored".into());
    }
    given
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thorough_is_an_argument_of_the_test_programs() {
        for (given, cargo) in [
            ("", ""),
            ("-p kvs-sim --test seeds", "-p kvs-sim --test seeds"),
            ("--thorough", "-- --include-ignored"),
            ("--thorough -p kvs-sim -- faults", "-p kvs-sim -- faults --include-ignored"),
        ] {
            let words =
                |text: &str| text.split_whitespace().map(OsString::from).collect::<Vec<_>>();
            assert_eq!(for_cargo(&words(given)), words(cargo), "{given}");
        }
    }
}
