//! Runs the tests of all binaries from one pool of processes, with `cargo-nextest`.
//!
//! `.config/nextest.toml` says how many slots of the pool each test takes, and which tests start first.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs, thread};

use serde::Deserialize;

use super::args::Args;
use super::tiers::{self, Tiers};
use crate::cargo::{Metadata, cargo, without_incremental};
use crate::sh::{self, Result};

/// A CPU-bound test takes this many slots in `.config/nextest.toml`, and a test that mostly waits takes one.
const SLOTS_PER_CORE: usize = 3;
const SLOWEST_SHOWN: usize = 15;

pub(super) struct Pool {
    profile: &'static str,
    /// The arguments that select what to build.
    targets: Vec<String>,
    /// The arguments that select what to run.
    filters: Vec<String>,
    /// The JUnit report, which has the time of each test.
    report: PathBuf,
}

/// The output of `cargo nextest list`.
#[derive(Deserialize)]
struct Listing {
    #[serde(rename = "rust-suites")]
    binaries: BTreeMap<String, Binary>,
}

#[derive(Deserialize)]
struct Binary {
    testcases: BTreeMap<String, Test>,
}

#[derive(Deserialize)]
struct Test {
    ignored: bool,
}

impl Pool {
    /// Returns `None`, and says why, if nextest is missing or can't take the arguments.
    pub(super) fn find(metadata: &Metadata, args: &Args) -> Option<Self> {
        let unsupported = |flag: &&str| eprintln!("note: using `cargo test` because of {flag}");
        let [targets, filters] = args.for_nextest().inspect_err(unsupported).ok()?;
        if sh::ask(&mut cargo(["nextest", "show-config", "version"])).is_none() {
            eprintln!(
                "note: using `cargo test`; a recent cargo-nextest is faster (`cargo install --locked cargo-nextest`)"
            );
            return None;
        }
        let profile = if args.tiers == Tiers::All { "thorough" } else { "pool" };
        // nextest ignores `CARGO_TARGET_DIR` here.
        let report = metadata.workspace_root.join("target/nextest").join(profile).join("junit.xml");
        // An earlier run may have left a report.
        let _ = fs::remove_file(&report);
        Some(Self { profile, targets, filters, report })
    }

    /// Returns the command that builds the tests, and the examples unless targets are selected.
    pub(super) fn build(&self) -> Command {
        let mut command = self.nextest();
        command.arg("--no-run");
        command
    }

    /// Returns the command that runs the tests.
    pub(super) fn tests(&self) -> Command {
        let mut command = self.nextest();
        if env::var_os("NEXTEST_TEST_THREADS").is_none() {
            let cores = thread::available_parallelism().map_or(1, NonZero::get);
            command.env("NEXTEST_TEST_THREADS", (cores * SLOTS_PER_CORE).to_string());
        }
        command.args(&self.filters);
        command
    }

    fn nextest(&self) -> Command {
        let mut command = cargo(["nextest", "run", "--profile", self.profile]);
        command.args(&self.targets);
        command
    }

    /// Checks the lists of the tiers against the built tests of the first two tiers.
    pub(super) fn check_tiers(&self) -> Result {
        let mut command = without_incremental(cargo(["nextest", "list", "--message-format=json"]));
        let listing: Listing = serde_json::from_str(&sh::read(command.args(&self.targets))?)
            .map_err(|e| format!("cannot read nextest's list of tests: {e}"))?;
        let tests = listing.binaries.iter().flat_map(|(binary, it)| {
            let tests = it.testcases.iter().filter(|(_, test)| !test.ignored);
            tests.map(|(name, _)| (binary.as_str(), name.as_str()))
        });
        tiers::check_lists(&Vec::from_iter(tests))
    }

    pub(super) fn print_slowest(&self) {
        // There is no report if nextest failed before the first test.
        let Ok(report) = fs::read_to_string(&self.report) else { return };
        eprintln!("\nslowest tests (all are in {}):", self.report.display());
        for (seconds, binary, test) in by_time(&report).into_iter().take(SLOWEST_SHOWN) {
            eprintln!("{seconds:8.1} s  {binary} {test}");
        }
    }
}

/// Returns the seconds, binary and name of each test in a JUnit report, the slowest first.
fn by_time(report: &str) -> Vec<(f64, &str, &str)> {
    let tests = report.split("<testcase").skip(1).filter_map(|element| {
        let attribute = |name| element.split_once(&format!(" {name}=\""))?.1.split('"').next();
        Some((attribute("time")?.parse::<f64>().ok()?, attribute("classname")?, attribute("name")?))
    });
    let mut tests: Vec<_> = tests.collect();
    tests.sort_by(|a, b| b.0.total_cmp(&a.0));
    tests
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_test_comes_first() {
        let report = r#"<testsuites name="run" time="99.0"><testsuite name="a">
            <testcase name="quick" classname="a" timestamp="2026-01-01T00:00:00Z" time="9.5"/>
            <testcase name="m::slow" classname="a::b" time="10.25"><failure/></testcase>"#;
        assert_eq!(by_time(report), [(10.25, "a::b", "m::slow"), (9.5, "a", "quick")]);
    }
}
