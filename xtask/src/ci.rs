//! `cargo xtask ci`: all checks that a change must pass, the fastest first.

use std::env;
use std::time::Instant;

use crate::cargo::{Metadata, cargo};
use crate::sh::{self, Error, Result};
use crate::{clients, setup, test, tidy};

/// Runs the steps in order until one fails. The tests run last, so that their result stays on screen.
pub(crate) fn run(no_test: bool) -> Result {
    let metadata = Metadata::load()?;
    env::set_current_dir(&metadata.workspace_root)
        .map_err(|e| Error::at(&metadata.workspace_root, e))?;

    step("format", || sh::run(&mut cargo(["fmt", "--all", "--check"])))?;
    step("tidy", || tidy::run(false))?;
    step("client lints", || clients::lint(&metadata))?;
    step("setup", || setup::ready(&metadata))?;
    step("lints", lints)?;
    step("build without C++", build_without_cpp)?;
    step("documentation", documentation)?;
    step("dependencies", dependencies)?;
    if no_test {
        return Ok(());
    }
    heading("tests");
    test::run(&[])
}

fn lints() -> Result {
    let what = ["clippy", "--workspace", "--all-features", "--all-targets"];
    sh::run(cargo(what).args(["--", "-D", "warnings"]))
}

/// Checks the pure-Rust builds: the library and CLI as the demo uses them, and the server.
fn build_without_cpp() -> Result {
    let check = |packages: &[&str], features| {
        sh::run(cargo(["check", "--no-default-features", "--features", features]).args(packages))
    };
    check(&["-p", "kvs-store", "-p", "kvs-server"], "fjall")?;
    check(&["-p", "kvs-server"], "fjall,server")
}

fn documentation() -> Result {
    let what = ["doc", "--workspace", "--all-features", "--no-deps"];
    sh::run(cargo(what).env("RUSTDOCFLAGS", "-D warnings"))
}

/// Checks advisories, licences and sources with `cargo deny`, if it is installed.
fn dependencies() -> Result {
    if sh::ask(&mut cargo(["deny", "--version"])).is_none() {
        eprintln!("skipped: cargo-deny is not installed (`cargo install --locked cargo-deny`)");
        return Ok(());
    }
    sh::run(&mut cargo(["deny", "check"]))
}

#[expect(
    clippy::disallowed_methods,
    reason = "xtask is never simulated, so it uses the real clock"
)]
fn step(name: &str, action: impl FnOnce() -> Result) -> Result {
    heading(name);
    let start = Instant::now();
    let outcome = action();
    let verdict = if outcome.is_ok() { "passed" } else { "failed" };
    eprintln!("{name}: {verdict} in {:.1} s", start.elapsed().as_secs_f64());
    outcome
}

fn heading(name: &str) {
    eprintln!("\n== {name}");
}
