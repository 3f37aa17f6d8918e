//! `cargo xtask ci`: all checks that a change must pass, the fastest first.

use std::env;

use crate::cargo::{Metadata, cargo};
use crate::phases::Phases;
use crate::sh::{self, Error, Result};
use crate::{clients, setup, sizes, test, tidy};

/// Runs the steps in order until one fails. The tests run last, so that their result stays on screen.
pub(crate) fn run(no_test: bool) -> Result {
    let metadata = Metadata::load()?;
    env::set_current_dir(&metadata.workspace_root)
        .map_err(|e| Error::at(&metadata.workspace_root, e))?;

    let mut phases = Phases::default();
    let checked = checks(&metadata, &mut phases);
    phases.print();
    checked?;
    if no_test { Ok(()) } else { test::run(&["--all".into()]) }
}

fn checks(metadata: &Metadata, phases: &mut Phases) -> Result {
    phases.require("format", || sh::run(&mut cargo(["fmt", "--all", "--check"])))?;
    phases.require("tidy", || tidy::run(false))?;
    phases.require("size of the demo", sizes::check_demo)?;
    phases.require("client lints", || clients::lint(metadata))?;
    phases.require("setup", || setup::ready(metadata, setup::Build::Any))?;
    phases.require("lints", lints)?;
    phases.require("documentation", documentation)?;
    phases.require("dependencies", dependencies)
}

fn lints() -> Result {
    let what = ["clippy", "--workspace", "--all-features", "--all-targets"];
    sh::run(cargo(what).args(["--", "-D", "warnings"]))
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
