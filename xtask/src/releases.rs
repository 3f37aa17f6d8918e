//! Builds the binaries of earlier releases, for upgrade tests and benchmarks.

use std::path::PathBuf;
use std::process::Command;

use crate::cargo::{Metadata, Profile, cargo};
use crate::sh::{self, Result};

/// The commit of each release, and the environment variable that passes its binary's path to the tests.
pub(crate) const RELEASES: [(&str, &str); 3] = [
    ("cb22eda", "KVS_FIRST_RELEASE"),
    ("cb0a297", "KVS_SECOND_RELEASE"),
    ("058947e", "KVS_THIRD_RELEASE"),
];

/// Builds a release from git history if needed, and returns the path of its binary.
pub(crate) fn ready(metadata: &Metadata, commit: &str) -> Result<PathBuf> {
    build(metadata, commit, Profile::Dev, &["--package", "kvs-server", "--bin", "kvs"])
}

/// Like [`ready`], with a profile. `targets` select the packages and binaries, which must include `kvs`.
pub(crate) fn build(
    metadata: &Metadata,
    commit: &str,
    profile: Profile,
    targets: &[&str],
) -> Result<PathBuf> {
    // Build inside the workspace, so that cargo finds the same precompiled RocksDB.
    let source = metadata.workspace_root.join("target/releases").join(commit);
    let target = source.join("target");
    let binary = target.join(profile.dir()).join(format!("kvs{}", std::env::consts::EXE_SUFFIX));
    if binary.exists() {
        return Ok(binary);
    }
    if !source.join("Cargo.toml").exists() {
        let mut git = Command::new("git");
        git.current_dir(&metadata.workspace_root).args(["worktree", "add", "--force", "--detach"]);
        sh::run(git.arg(&source).arg(commit))?;
    }
    let mut build = cargo(["build", "--profile", profile.name(), "--target-dir"]);
    sh::run(build.arg(target).args(targets).current_dir(&source))?;
    Ok(binary)
}
