//! Provides the servers from conda-forge that tests run `kvs` with.

use std::env;
use std::path::PathBuf;

use super::conda;
use crate::cargo::Metadata;
use crate::sh::Result;

/// An S3-compatible server, for backups. The tests start it with flags that older versions lack.
pub(crate) const SEAWEEDFS: Server =
    Server { variable: "TEST_SEAWEEDFS", package: "seaweedfs>=4.18", binary: "weed" };
/// A caching proxy, for replies with a maximum age. Debian's package would start a service on port 80.
pub(crate) const NGINX: Server =
    Server { variable: "TEST_NGINX", package: "nginx", binary: "nginx" };

/// A server that some tests need.
pub(crate) struct Server {
    /// The environment variable that tells the tests where the server is.
    pub(crate) variable: &'static str,
    package: &'static str,
    binary: &'static str,
}

impl Server {
    /// Installs the server if that is needed and possible, and returns its path.
    pub(crate) fn ready(&self, metadata: &Metadata) -> Result<PathBuf> {
        match env::var_os(self.variable) {
            Some(server) => Ok(server.into()),
            None => conda::ready(metadata, self.package, self.binary),
        }
    }
}
