//! Runs the command lines of `deploy/compose.yaml` and `deploy/kubernetes` as processes.

use std::path::Path;

use crate::libraries::{command, libraries};
use crate::node::own_address;
use crate::support::stdout_of;

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/deploy/containers.py");

#[test]
fn compose_services_bootstrap_and_rejoin() {
    run("compose");
}

#[test]
fn kubernetes_pods_bootstrap_and_rejoin() {
    run("kubernetes");
}

fn run(platform: &str) {
    let Some(libraries) = libraries() else { return };
    // Three containers are started three times, at new addresses.
    let addresses = (0..9).map(|_| own_address().ip().to_string());
    let mut program = command(Path::new(PROGRAM), &libraries).unwrap();
    let output = program.args([env!("CARGO_BIN_EXE_kvs"), platform]).args(addresses).output();
    stdout_of(output.unwrap());
}
