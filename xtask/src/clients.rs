//! Runs the `check` scripts of the client libraries in `clients/`.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cargo::{Metadata, Profile};
use crate::setup::libraries;
use crate::sh::{self, Error, Result};

const LANGUAGES: [&str; 2] = ["typescript", "python"];

/// Runs the linters and the type checks.
pub(crate) fn lint(metadata: &Metadata) -> Result {
    check(metadata, &libraries::ready(metadata)?, "lint", &[])
}

/// Tests the clients against the binary that the workspace's tests have built. `tools` is the directory of [`libraries`].
pub(crate) fn test(
    metadata: &Metadata,
    profile: Profile,
    tools: &Path,
    skip_log: (&str, PathBuf),
) -> Result {
    let binary = metadata.program(profile, "kvs");
    check(metadata, tools, "test", &[("KVS_BIN", binary), skip_log])
}

/// Runs each client's script with the Node.js in `tools`, also after one has failed.
fn check(metadata: &Metadata, tools: &Path, task: &str, variables: &[(&str, PathBuf)]) -> Result {
    let inherited = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths([tools.join("bin")].into_iter().chain(env::split_paths(&inherited)));
    let path = path.map_err(|e| Error::at(tools, e))?;
    let mut outcome = Ok(());
    for language in LANGUAGES {
        let mut command = Command::new("bash");
        command.current_dir(&metadata.workspace_root);
        command.arg(format!("clients/{language}/check")).arg(task);
        command.env("PATH", &path).envs(variables.iter().cloned());
        outcome = outcome.and(sh::run(&mut command));
    }
    outcome
}
