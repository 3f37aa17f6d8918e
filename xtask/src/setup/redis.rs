//! Provides `redis-server` for the tests that compare replies with Redis.
//!
//! Debian's `redis-server` package starts a system service. Its `redis-tools` package doesn't, and has the same binary
//! under the name `redis-check-rdb`. The binary acts as the server when it runs under any other name.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs, io};

use super::apt::Apt;
use super::find;
use crate::cargo::Metadata;
use crate::sh::{self, Error, Result};

/// The environment variable that tells the tests where the server is.
pub(crate) const SERVER_VARIABLE: &str = "TEST_REDIS_SERVER";

/// Installs the server if that is needed and possible, and returns its path.
pub(crate) fn ready(metadata: &Metadata) -> Result<PathBuf> {
    if let Some(server) = env::var_os(SERVER_VARIABLE).map(PathBuf::from).or(find("redis-server")) {
        return Ok(server);
    }
    if find("redis-check-rdb").is_none()
        && let Some(apt) = Apt::find()
    {
        apt.install(&["redis-tools"])?;
    }
    let missing = || Error::Message("missing: redis-server or redis-tools".to_owned());
    let binary = find("redis-check-rdb").ok_or_else(missing)?;

    let server = metadata.target_directory.join("redis-server");
    if sh::ask(Command::new(&server).arg("--version")).is_none() {
        let failed = |e: io::Error| Error::at(&server, e);
        fs::create_dir_all(&metadata.target_directory).map_err(failed)?;
        fs::copy(binary, &server).map_err(failed)?;
    }
    Ok(server)
}
