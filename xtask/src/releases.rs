//! Builds the binaries of earlier releases, for upgrade tests and benchmarks.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

use crate::cargo::{Metadata, Profile, cargo, without_incremental};
use crate::setup::cache;
use crate::sh::{self, Error, Result};

/// The commit of the previous release. The tests have fixtures of all earlier ones.
const PREVIOUS: &str = "16b940ed";
/// The environment variable that gives the tests the result of [`ready`].
pub(crate) const VARIABLE: &str = "KVS_SIXTH_RELEASE";

/// Builds the previous release from git history if this machine hasn't yet, and returns the path of its binary.
pub(crate) fn ready(metadata: &Metadata) -> Result<PathBuf> {
    let targets = ["--package", "kvs-server", "--features", "leveldb", "--bin", "kvs"];
    build(metadata, PREVIOUS, Profile::Dev, &targets)
}

/// Like [`ready`], for any commit and profile. `targets` select the packages and binaries, of which `kvs` must be the last.
pub(crate) fn build(
    metadata: &Metadata,
    commit: &str,
    profile: Profile,
    targets: &[&str],
) -> Result<PathBuf> {
    let dir = cache::dir(metadata).join(format!("release-{commit}-{}", profile.name()));
    let file = |name| format!("{name}{}", env::consts::EXE_SUFFIX);
    cache::fill(&dir, &file("kvs"), || {
        let built = compile(metadata, commit, profile, targets)?;
        let pairs = targets.iter().zip(targets.iter().skip(1));
        for (_, name) in pairs.filter(|(flag, _)| **flag == "--bin") {
            let (part, binary) = (dir.join("part"), dir.join(file(name)));
            let copied =
                fs::copy(built.join(file(name)), &part).and_then(|_| fs::rename(part, &binary));
            copied.map_err(|e| Error::at(&binary, e))?;
        }
        Ok(())
    })?;
    Ok(dir.join(file("kvs")))
}

/// Builds `targets` of a commit, and returns the directory of the binaries.
fn compile(
    metadata: &Metadata,
    commit: &str,
    profile: Profile,
    targets: &[&str],
) -> Result<PathBuf> {
    // Build inside the workspace, so that cargo finds the same precompiled RocksDB.
    let releases = metadata.workspace_root.join("target/releases");
    // The releases share their dependencies' build. Cargo tells their own crates apart only by the files' times, so
    // each needs a fresh checkout.
    let (source, target) = (releases.join(commit), releases.join("target"));
    cache::remove_leftovers(&source)?;
    let worktree = |args: &[&str]| {
        let mut git = Command::new("git");
        git.current_dir(&metadata.workspace_root).arg("worktree").args(args).arg(&source);
        git
    };
    sh::run(worktree(&["add", "--force", "--detach"]).arg(commit))?;
    let mut build = without_incremental(cargo(["build", "--profile", profile.name()]));
    build.args(targets).arg("--target-dir").arg(&target);
    sh::run(build.env("CARGO_PROFILE_DEV_DEBUG", "0").current_dir(&source))?;
    sh::run(&mut worktree(&["remove", "--force"]))?;
    Ok(target.join(profile.dir()))
}
