//! Installs the commands that the manual's shell blocks use.

use std::process::Command;

use super::apt::Apt;
use crate::sh::{self, Error, Result};

/// Each command, which is also the name of its Debian package, and the argument that prints its version.
const TOOLS: [(&str, &str); 3] =
    [("curl", "--version"), ("jq", "--version"), ("openssl", "version")];

/// Installs the missing commands.
pub(crate) fn ready() -> Result {
    let is_missing =
        |(name, version): &(&str, &str)| sh::ask(Command::new(name).arg(version)).is_none();
    let missing: Vec<_> = TOOLS.into_iter().filter(is_missing).map(|(name, _)| name).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let unavailable = || Error::Message(format!("the tests need {}", missing.join(", ")));
    Apt::find().ok_or_else(unavailable)?.install(&missing)
}
