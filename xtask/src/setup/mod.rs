//! `cargo xtask setup`: compiles RocksDB once per machine, and finds or installs the tools that it needs.
//!
//! RocksDB needs a C++ compiler, and libclang to generate its Rust bindings. Nothing else in the workspace needs
//! either.

use std::env;
use std::ffi::OsString;
use std::path::PathBuf;

use crate::cargo::Metadata;
use crate::sh::{Error, Result};

mod apt;
pub(crate) mod cache;
pub(crate) mod conda;
mod cxx;
pub(crate) mod dotnet;
pub(crate) mod import_sources;
mod libclang;
pub(crate) mod libraries;
pub(crate) mod openapi_generator;
pub(crate) mod packaging;
pub(crate) mod redis;
pub(crate) mod rocksdb;
pub(crate) mod servers;
pub(crate) mod shell_tools;

pub(crate) use rocksdb::Build;

const MANUAL_INSTALL: &str = "\
RocksDB needs libclang (with its headers) and a C++20 compiler. Install them with

    Debian, Ubuntu   apt-get install libclang-dev g++
    Fedora           dnf install clang-devel gcc-c++
    Arch             pacman -S clang gcc
    macOS            xcode-select --install

To use other locations, set LIBCLANG_PATH and CXX.
`cargo xtask try` needs none of this.";

/// Searches `PATH` for a binary.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    env::split_paths(&env::var_os("PATH")?).map(|dir| dir.join(name)).find(|path| path.is_file())
}

/// Returns `PATH` with `directories` in front.
pub(crate) fn path_with(directories: impl IntoIterator<Item = PathBuf>) -> Result<OsString> {
    let inherited = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths(directories.into_iter().chain(env::split_paths(&inherited)));
    path.map_err(|e| Error::Message(format!("cannot extend PATH: {e}")))
}

/// Sets up the machine, and prints what was found.
pub(crate) fn run() -> Result {
    install_tools()?;
    let archive = rocksdb::ready(&Metadata::load()?, Build::Own)?;
    let found = Tools::find();
    for (tool, path) in [("libclang", found.libclang), ("C++ compiler", found.cxx)] {
        if let Some(path) = path {
            eprintln!("{tool}: {}", path.display());
        }
    }
    if let Some(dir) = archive {
        eprintln!("RocksDB is ready for all builds in this checkout. For builds elsewhere, set:\n");
        println!(
            "export {}={:?} {}=1",
            rocksdb::LIB_DIR,
            dir.display().to_string(),
            rocksdb::STATIC
        );
    }
    Ok(())
}

/// Makes sure that RocksDB can be linked. Fast and silent if it is already set up.
pub(crate) fn ready(metadata: &Metadata, build: Build) -> Result {
    install_tools()?;
    rocksdb::ready(metadata, build).map(drop)
}

/// Installs missing tools if that needs no password. Fast and silent if nothing is missing.
fn install_tools() -> Result {
    let missing = Tools::find().missing();
    if missing.is_empty() {
        return Ok(());
    }
    eprintln!("missing for RocksDB: {}", missing.join(", "));
    if let Some(apt) = apt::Apt::find()
        && let Err(Error::Message(why)) = apt.install(&missing)
    {
        eprintln!("warning: {why}");
    }
    match Tools::find().missing() {
        missing if missing.is_empty() => Ok(()),
        missing => {
            Err(Error::Message(format!("missing: {}\n\n{MANUAL_INSTALL}", missing.join(", "))))
        }
    }
}

/// The tools found on this machine.
struct Tools {
    libclang: Option<PathBuf>,
    cxx: Option<PathBuf>,
}

impl Tools {
    fn find() -> Self {
        Self { libclang: libclang::find(), cxx: cxx::find() }
    }

    /// Returns the Debian package names of the missing tools.
    fn missing(&self) -> Vec<&'static str> {
        let tools = [("libclang-dev", &self.libclang), ("g++", &self.cxx)];
        tools.into_iter().filter(|(_, path)| path.is_none()).map(|(name, _)| name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_tools_are_listed() {
        let there = || Some(PathBuf::from("there"));
        let cases = [
            (there(), there(), vec![]),
            (None, there(), vec!["libclang-dev"]),
            (there(), None, vec!["g++"]),
            (None, None, vec!["libclang-dev", "g++"]),
        ];
        for (libclang, cxx, missing) in cases {
            assert_eq!(Tools { libclang, cxx }.missing(), missing);
        }
    }
}
