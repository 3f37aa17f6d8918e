//! `cargo xtask dist`: builds the packages of a release, with the scripts in `deploy/package`.

use std::path::{self, PathBuf};
use std::process::Command;

use crate::cargo::{Metadata, Profile};
use crate::sh::{self, Error, Result};
use crate::{setup, sizes};

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Package this kvs binary instead of building one.
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Write the packages here instead of target/packages.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Leave out the TypeScript, Python and C# clients, which need npm, Python and the .NET SDK.
    #[arg(long)]
    no_clients: bool,
}

pub(crate) fn run(options: Options) -> Result {
    if !cfg!(target_os = "linux") {
        return Err(Error::Message("packages can only be built on Linux".to_owned()));
    }
    let metadata = Metadata::load()?;
    let out = options.out.unwrap_or_else(|| metadata.target_directory.join("packages"));
    let out = path::absolute(&out).map_err(|e| Error::at(&out, e))?;
    let binary = match options.binary {
        Some(binary) => binary.canonicalize().map_err(|e| Error::at(&binary, e))?,
        None => {
            setup::ready(&metadata, setup::Build::Own)?;
            let binary =
                metadata.build(Profile::Dist, "kvs", &["--locked", "--package", "kvs-server"])?;
            sizes::check_code(&binary, Profile::Dist)?;
            binary
        }
    };
    let scripts = metadata.workspace_root.join("deploy/package");
    sh::run(Command::new(scripts.join("server.sh")).arg(binary).arg(&out))?;
    if !options.no_clients {
        let path = setup::path_with([setup::dotnet::ready(&metadata)?])?;
        sh::run(Command::new(scripts.join("clients.sh")).arg(&out).env("PATH", path))?;
    }
    eprintln!("the packages are in {}", out.display());
    Ok(())
}
