//! Provides the other versions of Redis and Valkey that the thorough tests import from.

use std::path::PathBuf;

use super::conda;
use crate::cargo::Metadata;
use crate::sh::Result;

/// Each server's environment variable, package and version. The binary is named like the package.
const SERVERS: [(&str, &str, &str); 3] = [
    ("TEST_REDIS_6", "redis-server", "6.2"),
    ("TEST_REDIS_8", "redis-server", "8"),
    ("TEST_VALKEY", "valkey-server", "9"),
];

/// Installs the servers if needed, and returns their variables and paths.
pub(crate) fn ready(metadata: &Metadata) -> Result<Vec<(&'static str, PathBuf)>> {
    let mut variables = Vec::new();
    for (variable, package, version) in SERVERS {
        let dir = metadata.target_directory.join(format!("{package}-{version}"));
        variables.push((variable, conda::ready_in(dir, &format!("{package}={version}"), package)?));
    }
    Ok(variables)
}
