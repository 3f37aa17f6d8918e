//! `cargo xtask test`: runs the selected [tiers] of the tests, with every backend.

use std::ffi::OsString;
use std::process::Command;

use crate::cargo::{Metadata, Profile, cargo, without_incremental};
use crate::phases::Phases;
use crate::setup::libraries;
use crate::sh::{self, Result};
use crate::{clients, demo, sizes};

mod args;
mod needs;
mod pool;
mod skips;
mod tiers;

use args::Args;
use pool::Pool;
use skips::SkipLog;
use tiers::Tiers;

const NOTICE: &str = "\
Running the first tier of the tests. The first run takes about 15 minutes on two cores, less after `cargo xtask try`,
and longer without cargo-nextest and micromamba.
--all adds the other tests, and -p CRATE builds and tests one crate.";

/// Runs the tests. The second tier also has the doctests, the examples, the clients' tests and the pure-Rust builds,
/// unless there are arguments for cargo. Only a failed setup or build stops the run.
pub(crate) fn run(args: &[OsString]) -> Result {
    let args = Args::parse(args)?;
    if args.tiers == Tiers::First {
        eprintln!("{NOTICE}");
    }
    let has_extras = args.is_full_run() && args.tiers != Tiers::First;
    let metadata = Metadata::load()?;
    let runs_kvs = args.selects("kvs-server");
    let _lock = runs_kvs.then(|| metadata.lock_program(args.profile(), "kvs")).transpose()?;
    let skips = SkipLog::create(&metadata.target_directory)?;
    let mut phases = Phases::default();
    let mut variables = phases.require("setup", || needs::install(&metadata, &args))?;
    variables.push((skips::LOG_VARIABLE, skips.path().to_owned()));
    let run = |command: Command| {
        // `-p` is for editing a crate and testing it again.
        let mut command = if args.has_packages() { command } else { without_incremental(command) };
        sh::run(command.envs(variables.iter().cloned()))
    };

    if let Some(pool) = Pool::find(&metadata, &args) {
        phases.require("build", || run(pool.build()))?;
        phases.run("tests", || run(pool.tests()));
        if has_extras {
            phases.run("lists of tests", || pool.check_tiers());
            phases.run("doctests", || run(cargo_test(&["--doc"], &args)));
        }
        pool.print_slowest();
    } else {
        if args.is_full_run() {
            phases.require("build", || run(cargo_test(&["--no-run"], &args)))?;
        }
        phases.run("tests", || run(cargo_test(&[], &args)));
    }
    if has_extras {
        let profile = args.profile();
        phases.run("code size", || sizes::check_code(&metadata.program(profile, "kvs"), profile));
        phases.run("examples", || examples(&metadata, profile));
        let tools = variables.iter().find(|(name, _)| *name == libraries::DIR_VARIABLE);
        let skip_log = (skips::LOG_VARIABLE, skips.path().to_owned());
        phases.run("client tests", || match tools {
            Some((_, tools)) => clients::test(&metadata, profile, tools, skip_log),
            None => skips.add("libraries", "clients", "Python or Node.js is missing"),
        });
    }
    if has_extras && args.tiers != Tiers::ShortSecond {
        phases.run("pure-Rust builds", build_without_cpp);
    }
    phases.print();
    let skipped = skips.report(args.expected_skips.as_deref());
    if let Some(left_out) = args.tiers.left_out() {
        eprintln!("\n{left_out}");
    }
    phases.outcome().and(skipped)
}

/// Checks the pure-Rust builds: the demo, the library with the command line, and the server.
fn build_without_cpp() -> Result {
    let check = |packages: &[&str], features| {
        let check = cargo(["check", "--no-default-features", "--features", features]);
        sh::run(without_incremental(check).args(packages))
    };
    check(&demo::SMALL, "fjall")?;
    check(&["-p", "kvs-store", "-p", "kvs-server"], "fjall")?;
    check(&["-p", "kvs-server"], "fjall,server")
}

/// Runs every example, also after one has failed.
fn examples(metadata: &Metadata, profile: Profile) -> Result {
    let mut outcome = Ok(());
    for example in metadata.examples(profile) {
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
