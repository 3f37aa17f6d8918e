//! Provides `redis-server` for the tests that compare replies with Redis. It has the version that `kvs` announces.

use std::env;
use std::path::PathBuf;

use super::conda;
use crate::cargo::Metadata;
use crate::sh::Result;

/// The environment variable that tells the tests where the server is.
pub(crate) const SERVER_VARIABLE: &str = "TEST_REDIS_SERVER";
/// Early releases of 7.2 count the lag of a consumer group differently.
const PACKAGE: &str = "redis-server>=7.2.11,<7.3";

/// Installs the server if that is needed and possible, and returns its path.
pub(crate) fn ready(metadata: &Metadata) -> Result<PathBuf> {
    match env::var_os(SERVER_VARIABLE) {
        Some(server) => Ok(server.into()),
        None => {
            conda::ready_in(metadata.target_directory.join("redis-7.2"), PACKAGE, "redis-server")
        }
    }
}
