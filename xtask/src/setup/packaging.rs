//! Provides the tools with which the tests check the packages, the Helm chart and the release workflow.

use std::env;
use std::path::PathBuf;

use super::apt::Apt;
use super::{conda, find};
use crate::cargo::Metadata;
use crate::sh::{Error, Result};

/// The environment variable that gives the tests the result of [`ready`].
pub(crate) const PATH_VARIABLE: &str = "TEST_PACKAGING_PATH";

/// Installs the tools if needed, and returns a `PATH` that has them and xtask itself.
pub(crate) fn ready(metadata: &Metadata) -> Result<PathBuf> {
    if find("dpkg-shlibdeps").is_none() {
        let missing = || Error::Message("missing: dpkg-dev".to_owned());
        Apt::find().ok_or_else(missing)?.install(&["dpkg-dev"])?;
    }
    let tools = [
        conda::ready(metadata, "kubernetes-helm", "helm")?,
        conda::ready(metadata, "actionlint", "actionlint")?,
        env::current_exe().map_err(|e| Error::Message(format!("cannot locate xtask: {e}")))?,
    ];
    let inherited = env::var_os("PATH").unwrap_or_default();
    let directories = tools.iter().filter_map(|tool| tool.parent()).map(PathBuf::from);
    let path = env::join_paths(directories.chain(env::split_paths(&inherited)));
    path.map(PathBuf::from).map_err(|e| Error::Message(format!("cannot extend PATH: {e}")))
}
