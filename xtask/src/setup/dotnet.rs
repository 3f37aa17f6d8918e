//! Provides the .NET SDKs for the C# client.

use std::path::PathBuf;

use super::{conda, find};
use crate::cargo::Metadata;
use crate::sh::Result;

/// The environment variable that gives the client's tests the result of [`newer`].
pub(crate) const NEWER_VARIABLE: &str = "TEST_NEWER_DOTNET";

/// Returns the directory of `dotnet`, in the SDK that builds the client. Without micromamba, that is the machine's own.
pub(crate) fn ready(metadata: &Metadata) -> Result<PathBuf> {
    let mut dotnet = match find("dotnet") {
        Some(own) if find("micromamba").is_none() => own,
        _ => install(metadata, "8.0")?,
    };
    dotnet.pop();
    Ok(dotnet)
}

/// Returns the path of `dotnet` in the newest SDK that the guide is tested with.
pub(crate) fn newer(metadata: &Metadata) -> Result<PathBuf> {
    install(metadata, "10.0")
}

fn install(metadata: &Metadata, version: &str) -> Result<PathBuf> {
    let dir = metadata.target_directory.join(format!("dotnet-{version}"));
    // The package puts nothing into `bin`.
    let dotnet = dir.join("lib/dotnet/dotnet");
    if !dotnet.is_file() {
        conda::install(&dir, &[&format!("dotnet-sdk={version}")])?;
    }
    Ok(dotnet)
}
