//! `cargo xtask test`: runs all tests of all crates with every backend, and then the doctests, the examples and the clients' tests.

use std::env;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use crate::cargo::{Metadata, cargo};
use crate::clients;
use crate::releases::{self, RELEASES};
use crate::setup::servers::{NGINX, SEAWEEDFS};
use crate::setup::{self, libraries, packaging, redis};
use crate::sh::{self, Error, Result};

mod args;
mod phases;
mod pool;
mod skips;

use args::Args;
use phases::Phases;
use pool::Pool;
use skips::SkipLog;

/// The seed variables of property tests. They default to a fixed seed, so that runs are reproducible.
const SEEDS: [&str; 2] = ["PROPTEST_RNG_SEED", "BOLERO_RANDOM_SEED"];
/// Every phase selects the same packages and features, so that all share one build.
const WORKSPACE: [&str; 2] = ["--workspace", "--all-features"];

/// Environment variables for the tests.
type Variables = Vec<(&'static str, PathBuf)>;

/// Runs the tests, and then the doctests and examples unless there are arguments for cargo. Only a failed setup or
/// build stops the run.
pub(crate) fn run(args: &[OsString]) -> Result {
    let args = Args::parse(args)?;
    let metadata = Metadata::load()?;
    let skips = SkipLog::create(&metadata.target_directory)?;
    let mut phases = Phases::default();
    let mut variables = phases.require("setup", || prepare(&metadata, &args))?;
    variables.push((skips::LOG_VARIABLE, skips.path().to_owned()));
    let run = |mut command: Command| sh::run(command.envs(variables.iter().cloned()));

    if let Some(pool) = Pool::find(&metadata, &args) {
        phases.require("build", || sh::run(&mut pool.build()))?;
        phases.run("tests", || run(pool.tests()));
        if args.is_full_run() {
            phases.run("doctests", || run(cargo_test(&["--doc"], &args)));
        }
        pool.print_slowest();
    } else {
        if args.is_full_run() {
            phases.require("build", || sh::run(cargo(["test", "--no-run"]).args(WORKSPACE)))?;
        }
        phases.run("tests", || run(cargo_test(&[], &args)));
    }
    if args.is_full_run() {
        phases.run("examples", || examples(&metadata));
        let tools = variables.iter().find(|(name, _)| *name == libraries::DIR_VARIABLE);
        let skip_log = (skips::LOG_VARIABLE, skips.path().to_owned());
        phases.run("client tests", || match tools {
            Some((_, tools)) => clients::test(&metadata, tools, skip_log),
            None => skips.add("libraries", "clients", "Python or Node.js is missing"),
        });
    }
    phases.print();
    let skipped = skips.report(args.expected_skips.as_deref());
    phases.outcome().and(skipped)
}

/// Installs what the tests need, and returns the variables that tell them where it is.
fn prepare(metadata: &Metadata, args: &Args) -> Result<Variables> {
    setup::ready(metadata)?;
    setup::shell_tools::ready()?;
    let unset = SEEDS.into_iter().filter(|seed| env::var_os(seed).is_none());
    let mut variables: Variables = unset.map(|seed| (seed, "1".into())).collect();
    for (name, variable, path) in [
        ("the client libraries", libraries::DIR_VARIABLE, libraries::ready(metadata)),
        ("Redis", redis::SERVER_VARIABLE, redis::ready(metadata)),
        ("SeaweedFS", SEAWEEDFS.variable, SEAWEEDFS.ready(metadata)),
        ("nginx", NGINX.variable, NGINX.ready(metadata)),
        ("the packaging tools", packaging::PATH_VARIABLE, packaging::ready(metadata)),
    ] {
        match path {
            Ok(path) => variables.push((variable, path)),
            Err(Error::Message(why)) => eprintln!("warning: cannot install {name}: {why}"),
            Err(Error::Exit(_)) => eprintln!("warning: cannot install {name}"),
        }
    }
    // Earlier releases take long to build, and only the server's tests need them.
    if args.is_thorough && args.selects("kvs-server") {
        for (commit, variable) in RELEASES {
            variables.push((variable, releases::ready(metadata, commit)?));
        }
        libraries::sidekiq();
        variables.extend(setup::import_sources::ready(metadata)?);
    }
    Ok(variables)
}

/// Runs every example, also after one has failed.
fn examples(metadata: &Metadata) -> Result {
    let mut outcome = Ok(());
    for example in metadata.examples() {
        outcome = outcome.and(sh::run(&mut Command::new(example)));
    }
    outcome
}

/// Returns `cargo test` with `flags` and the user's arguments.
fn cargo_test(flags: &[&str], args: &Args) -> Command {
    let mut command = cargo(["test"]);
    command.args(flags).args(args.for_cargo());
    command
}
