//! Runs cargo, and reads the workspace's metadata.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::setup::rocksdb;
use crate::sh::{self, Error, Result};

/// Returns a command that runs the same cargo that started xtask, with `args`.
///
/// Removes the environment variables that describe xtask's own package. Otherwise, build scripts that watch them would
/// rerun whenever you switch between xtask and plain cargo. Also removes the RocksDB path that came from the project's
/// cargo configuration.
pub(crate) fn cargo<S: AsRef<OsStr>>(args: impl IntoIterator<Item = S>) -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    for (name, _) in env::vars_os() {
        let name = name.to_string_lossy();
        let package_variables = ["CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_BIN_"];
        if package_variables.iter().any(|start| name.starts_with(start)) {
            command.env_remove(&*name);
        }
    }
    if rocksdb::is_inherited() {
        command.env_remove(rocksdb::LIB_DIR).env_remove(rocksdb::STATIC);
    }
    command.args(args);
    command
}

/// Turns off incremental compilation for a cargo command, unless the user has set `CARGO_INCREMENTAL`. Recording the
/// incremental state makes a first build much slower, and pays off only when the same crate is edited and built again.
pub(crate) fn without_incremental(mut command: Command) -> Command {
    if env::var_os("CARGO_INCREMENTAL").is_none() {
        command.env("CARGO_INCREMENTAL", "0");
    }
    command
}

/// A cargo build profile.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Profile {
    /// The fastest build, for the demo and tests.
    Dev,
    /// Lightly optimized, with debug assertions, for the thorough tests.
    Thorough,
    /// Optimized, for long computations.
    Release,
    /// With link-time optimization, for packages and benchmarks.
    Dist,
}

impl Profile {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Dev => "dev",
            Self::Thorough => "thorough",
            Self::Release => "release",
            Self::Dist => "dist",
        }
    }

    /// Returns the profile's subdirectory of the target directory.
    pub(crate) fn dir(self) -> &'static str {
        match self {
            Self::Dev => "debug",
            _ => self.name(),
        }
    }
}

/// The parts of `cargo metadata`'s output that xtask needs.
#[derive(Deserialize)]
pub(crate) struct Metadata {
    /// The members of the workspace.
    pub(crate) packages: Vec<Package>,
    pub(crate) workspace_root: PathBuf,
    pub(crate) target_directory: PathBuf,
}

/// A crate of the workspace.
#[derive(Deserialize)]
pub(crate) struct Package {
    pub(crate) name: String,
    pub(crate) manifest_path: PathBuf,
    pub(crate) dependencies: Vec<Dependency>,
    pub(crate) features: BTreeMap<String, Vec<String>>,
    pub(crate) targets: Vec<Target>,
}

/// One dependency of a crate.
#[derive(Deserialize)]
pub(crate) struct Dependency {
    pub(crate) name: String,
    /// `dev`, `build`, or `None` for a normal dependency.
    pub(crate) kind: Option<String>,
    pub(crate) optional: bool,
}

/// A build target of a crate.
#[derive(Deserialize)]
pub(crate) struct Target {
    name: String,
    pub(crate) kind: Vec<String>,
    pub(crate) src_path: PathBuf,
}

impl Metadata {
    /// Runs `cargo metadata`.
    pub(crate) fn load() -> Result<Self> {
        let json = sh::read(&mut cargo(["metadata", "--format-version", "1", "--no-deps"]))?;
        serde_json::from_str(&json)
            .map_err(|e| Error::Message(format!("unexpected output from cargo metadata: {e}")))
    }

    /// Builds the binary `name` and returns its path. `args` select packages and features.
    pub(crate) fn build(&self, profile: Profile, name: &str, args: &[&str]) -> Result<PathBuf> {
        let _lock = self.lock_program(profile, name)?;
        let build = cargo(["build", "--profile", profile.name(), "--bin", name]);
        sh::run(without_incremental(build).args(args))?;
        Ok(self.program(profile, name))
    }

    /// Keeps other tasks from replacing the binary `name` with one that has other features.
    pub(crate) fn lock_program(&self, profile: Profile, name: &str) -> Result<File> {
        let dir = self.target_directory.join(profile.dir());
        fs::create_dir_all(&dir).map_err(|e| Error::at(&dir, e))?;
        sh::lock(&self.program(profile, name))
    }

    /// Returns the path of the binary `name`.
    pub(crate) fn program(&self, profile: Profile, name: &str) -> PathBuf {
        let program = format!("{name}{}", env::consts::EXE_SUFFIX);
        self.target_directory.join(profile.dir()).join(program)
    }

    /// Returns the paths of the examples, which `cargo test` builds.
    pub(crate) fn examples(&self, profile: Profile) -> impl Iterator<Item = PathBuf> {
        let targets = self.packages.iter().flat_map(|package| &package.targets);
        let examples = targets.filter(|target| target.kind.iter().any(|kind| kind == "example"));
        examples.map(move |target| self.program(profile, &format!("examples/{}", target.name)))
    }

    /// Formats a path relative to the workspace root, with forward slashes.
    pub(crate) fn relative(&self, path: &Path) -> String {
        let path = path.strip_prefix(&self.workspace_root).unwrap_or(path);
        path.to_string_lossy().replace('\\', "/")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_workspace_is_understood() {
        let metadata = Metadata::load().unwrap();
        let xtask = metadata.packages.iter().find(|package| package.name == "xtask").unwrap();
        assert_eq!(metadata.relative(&xtask.manifest_path), "xtask/Cargo.toml");
    }
}
