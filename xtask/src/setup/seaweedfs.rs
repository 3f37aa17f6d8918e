//! Provides SeaweedFS, an S3-compatible server, for the tests of backups. Debian has no package of it, but conda-forge does.

use std::env;
use std::path::PathBuf;

use super::conda;
use crate::cargo::Metadata;
use crate::sh::Result;

/// The environment variable that tells the tests where the server is.
pub(crate) const SERVER_VARIABLE: &str = "TEST_SEAWEEDFS";
/// The tests start the server with flags that older versions lack.
const PACKAGE: &str = "seaweedfs>=4.18";

/// Installs the server if that is needed and possible, and returns its path.
pub(crate) fn ready(metadata: &Metadata) -> Result<PathBuf> {
    if let Some(server) = env::var_os(SERVER_VARIABLE) {
        return Ok(server.into());
    }
    conda::ready(metadata, PACKAGE, "weed")
}
