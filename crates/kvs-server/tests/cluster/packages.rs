//! Installs the packages of `cargo xtask dist`, and checks the Helm chart and the release workflow.

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

use kvs_testkit::{Need, skip};

use crate::libraries::{command, libraries};
use crate::node::own_address;
use crate::support::stdout_of;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_node_runs_from_the_installed_debian_package() {
    run("install.py", &["server"], 1);
}

#[test]
#[ignore = "downloads the clients' build tools: cargo xtask test --thorough"]
fn the_packages_of_the_clients_install() {
    run("install.py", &["clients"], 1);
}

#[test]
fn the_chart_generates_the_manifests_and_runs_with_all_options() {
    run("chart.py", &[], 3);
}

#[test]
fn the_release_workflow_passes_actionlint() {
    let Some(path) = tools() else { return };
    let mut actionlint = Command::new("actionlint");
    actionlint.env("PATH", path).current_dir(ROOT).arg(".github/workflows/release.yml");
    stdout_of(actionlint.output().unwrap());
}

/// Returns a `PATH` with helm, actionlint and xtask, or reports that the test is skipped.
fn tools() -> Option<OsString> {
    let path = env::var_os("TEST_PACKAGING_PATH");
    if path.is_none() {
        skip(Need::Packaging, "`cargo xtask test` installs dpkg-dev, helm and actionlint");
    }
    path
}

/// Runs a program of `tests/deploy` with the binary, `args`, and an address for each node.
fn run(name: &str, args: &[&str], nodes: usize) {
    let (Some(libraries), Some(path)) = (libraries(), tools()) else { return };
    let addresses = (0..nodes).map(|_| own_address().ip().to_string());
    let program = Path::new(ROOT).join("tests/deploy").join(name);
    let mut program = command(&program, &libraries).unwrap();
    program.env("PATH", path).arg(env!("CARGO_BIN_EXE_kvs")).args(args).args(addresses);
    stdout_of(program.output().unwrap());
}
