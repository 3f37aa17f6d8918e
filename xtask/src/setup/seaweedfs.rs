//! Provides SeaweedFS, an S3-compatible server, for the tests of backups. Debian has no package of it, but conda-forge does.

use std::env;
use std::path::PathBuf;
use std::process::Command;

use super::find;
use crate::cargo::Metadata;
use crate::sh::{self, Error, Result};

/// The environment variable that tells the tests where the server is.
pub(crate) const SERVER_VARIABLE: &str = "TEST_SEAWEEDFS";
/// The tests start the server with flags that older versions lack.
const PACKAGE: &str = "seaweedfs>=4.18";

/// Installs the server if that is needed and possible, and returns its path.
pub(crate) fn ready(metadata: &Metadata) -> Result<PathBuf> {
    if let Some(server) = env::var_os(SERVER_VARIABLE) {
        return Ok(server.into());
    }
    let dir = metadata.target_directory.join("seaweedfs");
    let server = dir.join("bin/weed");
    if !server.is_file() {
        let missing =
            || Error::Message(format!("missing: micromamba, or `weed` in {SERVER_VARIABLE}"));
        let create =
            ["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"];
        let mut micromamba = Command::new(find("micromamba").ok_or_else(missing)?);
        sh::run(micromamba.args(create).arg("--prefix").arg(&dir).arg(PACKAGE))?;
    }
    Ok(server)
}
