//! Installs programs from conda-forge, each into its own directory under `target`.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::find;
use crate::cargo::Metadata;
use crate::sh::{self, Result};

/// Installs `package` if needed, and returns the path of its `binary`. The package may have a minimum version: `name>=1.2`.
pub(crate) fn ready(metadata: &Metadata, package: &str, binary: &str) -> Result<PathBuf> {
    let name = package.split_once(">=").map_or(package, |(name, _)| name);
    ready_in(metadata.target_directory.join(name), package, binary)
}

/// Like [`ready`], with a directory of the caller's choice.
pub(crate) fn ready_in(dir: PathBuf, package: &str, binary: &str) -> Result<PathBuf> {
    let path = dir.join("bin").join(binary);
    if !path.is_file() {
        install(&dir, &[package])?;
    }
    Ok(path)
}

/// Installs `packages` into `dir`.
pub(super) fn install(dir: &Path, packages: &[&str]) -> Result {
    let missing = || format!("missing: micromamba, to install {}", packages.join(" and "));
    let mut micromamba = Command::new(find("micromamba").ok_or_else(missing)?);
    let create = ["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"];
    sh::run(micromamba.args(create).arg("--prefix").arg(dir).args(packages))
}
