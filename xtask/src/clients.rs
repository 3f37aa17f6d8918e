//! Runs the `check` scripts of the client libraries in `clients/`.

use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use crate::cargo::{Metadata, Profile};
use crate::setup::{self, dotnet, libraries};
use crate::sh::{self, Error, Result};

const LANGUAGES: [&str; 3] = ["typescript", "python", "csharp"];

/// Runs the linters and the type checks.
pub(crate) fn lint(metadata: &Metadata) -> Result {
    let directories = vec![libraries::ready(metadata)?.join("bin"), dotnet::ready(metadata)?];
    check(metadata, directories, "lint", &[])
}

/// Tests the clients against the binary that the workspace's tests have built. `tools` is the directory of [`libraries`].
pub(crate) fn test(
    metadata: &Metadata,
    profile: Profile,
    tools: &Path,
    skip_log: (&str, PathBuf),
) -> Result {
    let mut directories = vec![tools.join("bin")];
    let mut variables = vec![("KVS_BIN", metadata.program(profile, "kvs")), skip_log];
    // The C# client's script logs what it skips without an SDK.
    directories.extend(or_warn(dotnet::ready(metadata)));
    variables.extend(or_warn(dotnet::newer(metadata)).map(|it| (dotnet::NEWER_VARIABLE, it)));
    check(metadata, directories, "test", &variables)
}

fn or_warn(installed: Result<PathBuf>) -> Option<PathBuf> {
    if let Err(Error::Message(why)) = &installed {
        eprintln!("warning: cannot install a .NET SDK: {why}");
    }
    installed.ok()
}

/// Runs the clients' scripts with the tools in `directories`. They run at once, because each keeps only one core busy.
fn check(
    metadata: &Metadata,
    directories: Vec<PathBuf>,
    task: &str,
    variables: &[(&str, PathBuf)],
) -> Result {
    let path = setup::path_with(directories)?;
    let run = |language: &str| {
        let mut command = Command::new("bash");
        command.current_dir(&metadata.workspace_root);
        command.arg(format!("clients/{language}/check")).arg(task);
        command.env("PATH", &path).envs(variables.iter().cloned());
        let log = metadata.target_directory.join(format!("{language}-client-{task}.log"));
        sh::run_logged(&mut command, &log)
    };
    thread::scope(|scope| {
        let scripts = LANGUAGES.map(|language| scope.spawn(move || run(language)));
        scripts.into_iter().try_for_each(|it| it.join().unwrap_or_else(|why| resume_unwind(why)))
    })
}
