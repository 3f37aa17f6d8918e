//! `cargo xtask tidy`: checks the project rules that the compiler can't.
//!
//! Each rule is a module with a `check` function that returns its violations. They are printed as `path:line: message`.

use std::fmt;

use crate::sh::{Error, Result};

mod architecture;
mod cycles;
mod data_types;
mod docs;
mod error_text;
mod hidden;
mod imports;
mod inheritance;
mod layers;
mod manifest;
mod manual;
mod modules;
mod paths;
mod registry;
mod size;
mod uses;
mod workspace;

use workspace::Workspace;

/// All rules.
const RULES: &[fn(&Workspace) -> Vec<Violation>] = &[
    architecture::check,
    cycles::check,
    data_types::check,
    docs::check,
    error_text::check,
    hidden::check,
    inheritance::check,
    manual::check,
    modules::check,
    paths::check,
    registry::check,
    size::check,
    uses::check,
];

/// Checks every rule. With `write`, first regenerates the tables in the docs.
pub(crate) fn run(write: bool) -> Result {
    let mut workspace = Workspace::load()?;
    if write {
        architecture::write(&workspace.metadata.workspace_root)?;
        workspace = Workspace::load()?;
    }
    let mut violations: Vec<_> = RULES.iter().flat_map(|rule| rule(&workspace)).collect();
    violations.sort();
    for violation in &violations {
        println!("{violation}");
    }
    match violations.len() {
        0 => {
            eprintln!("tidy: {} files, no violations", workspace.files.len());
            Ok(())
        }
        1 => Err(Error::Message("tidy: 1 violation".to_owned())),
        count => Err(Error::Message(format!("tidy: {count} violations"))),
    }
}

/// A violation of a rule, with its location.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Violation {
    path: String,
    line: usize,
    what: String,
}

impl Violation {
    fn new(path: impl Into<String>, line: usize, what: impl Into<String>) -> Self {
        Self { path: path.into(), line, what: what.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.path, self.line, self.what)
    }
}
