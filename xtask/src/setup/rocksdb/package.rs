//! Installs conda-forge's build of our RocksDB version, which takes seconds instead of minutes.
//!
//! It is a shared library without fast CRC-32C, so it is not for binaries that are installed, packaged or measured.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::setup::{cache, conda};
use crate::sh::{self, Error, Result};

const LIBRARY: &str = "librocksdb.so";

/// Installs the package if needed, and returns the directory of the library. `sys_version` is that of `librocksdb-sys`,
/// such as `0.19.0+11.8.1`. Returns `None`, and says why, if the package can't be installed.
pub(super) fn ready(cache: &Path, sys_version: &str) -> Option<PathBuf> {
    let (_, version) = sys_version.split_once('+').filter(|_| cfg!(target_os = "linux"))?;
    let dir = cache.join(format!("rocksdb-{version}-package"));
    let installed = cache::fill(&dir, LIBRARY, || install(version, &dir));
    if let Err(Error::Message(why)) = &installed {
        eprintln!("note: cannot install a prebuilt RocksDB: {why}");
    }
    installed.ok().map(|()| dir)
}

fn install(version: &str, dir: &Path) -> Result {
    eprintln!(
        "Installing a prebuilt RocksDB for the tests. Before you install a server, run `cargo xtask setup`."
    );
    let prefix = dir.join("env");
    cache::remove_leftovers(&prefix)?;
    // The other variant of the package would bring its own allocator.
    conda::install(&prefix, &[&format!("rocksdb={version}=*default"), "patchelf"])?;

    // The linker copies a library's soname into each binary. With a full path as its soname, binaries find the library
    // without LD_LIBRARY_PATH, and without a linker flag that would make cargo rebuild every crate.
    let (library, part) = (dir.join(LIBRARY), dir.join(LIBRARY).with_added_extension("part"));
    let mut patchelf = Command::new(prefix.join("bin/patchelf"));
    patchelf.arg("--set-soname").arg(&library);
    patchelf.args(["--force-rpath", "--set-rpath"]).arg(prefix.join("lib"));
    sh::run(patchelf.arg("--output").arg(&part).arg(prefix.join("lib").join(LIBRARY)))?;
    fs::rename(part, &library).map_err(|e| Error::at(&library, e))
}
