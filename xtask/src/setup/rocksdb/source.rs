//! The sources of RocksDB, arranged so that they compile in a fraction of the time.
//!
//! The crate `librocksdb-sys` brings some 340 source files and compiles each by itself. Most of
//! that time goes into the same headers and templates, again and again. A copy of the crate gets
//! another list of files, each of which includes many of the original ones; the flags for
//! each system are left to the crate's own build script.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::cargo::{Metadata, cargo};
use crate::sh::{self, Error, Result};

/// How many files are compiled. With fewer, two cores have to wait for each other at the end,
/// and each compiler needs more than 2 GiB; with more, headers are read more often.
const UNITS: usize = 12;

/// Compiled in the place of the file of that name.
pub(super) const CRC32C: &str = include_str!("crc32c.cc");

/// The archive as [arranged](Source::arrange) sources leave it in their folder.
pub(super) const ARCHIVE: &str = "librocksdb.a";

/// The crate that brings RocksDB, as this workspace uses it.
pub(super) struct Source {
    folder: PathBuf,
    lock: PathBuf,
    pub(super) version: String,
    pub(super) features: Vec<String>,
}

#[derive(Deserialize)]
struct Resolved {
    packages: Vec<Package>,
    resolve: Graph,
}

#[derive(Deserialize)]
struct Package {
    id: String,
    name: String,
    version: String,
    manifest_path: PathBuf,
}

#[derive(Deserialize)]
struct Graph {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    id: String,
    features: Vec<String>,
}

impl Source {
    /// Asks cargo, which fetches the sources if they aren't there yet.
    pub(super) fn find(metadata: &Metadata) -> Result<Self> {
        let json = sh::read(&mut cargo(["metadata", "--format-version", "1", "--all-features"]))?;
        let unexpected = |what: &str| Error::Message(format!("cargo metadata: {what}"));
        let all: Resolved = serde_json::from_str(&json).map_err(|e| unexpected(&e.to_string()))?;
        let package = all.packages.into_iter().find(|package| package.name == "librocksdb-sys");
        let package = package.ok_or_else(|| unexpected("no librocksdb-sys"))?;
        let node = all.resolve.nodes.into_iter().find(|node| node.id == package.id);
        Ok(Self {
            folder: package.manifest_path.parent().unwrap_or(Path::new("")).to_owned(),
            lock: metadata.workspace_root.join("Cargo.lock"),
            version: package.version,
            features: node.map(|node| node.features).unwrap_or_default(),
        })
    }

    /// Makes `folder` a package that leaves [`ARCHIVE`] in it when it is built, optimised by `level`.
    pub(super) fn arrange(&self, folder: &Path, level: u8) -> io::Result<()> {
        let copy = folder.join("librocksdb-sys");
        copy_folder(&self.folder, &copy)?;
        fs::copy(&self.lock, folder.join("Cargo.lock"))?;
        fs::write(folder.join("Cargo.toml"), manifest(&self.features, level))?;
        fs::write(folder.join("build.rs"), BUILD_SCRIPT)?;
        fs::write(folder.join("lib.rs"), "")?;

        let list = copy.join("rocksdb_lib_sources.txt");
        let units = units(&fs::read_to_string(&list)?);
        fs::create_dir(copy.join("rocksdb/units"))?;
        for (name, text) in &units {
            fs::write(copy.join("rocksdb").join(name), text)?;
        }
        let names: Vec<_> = units.iter().map(|(name, _)| name.as_str()).collect();
        fs::write(list, names.join("\n"))
    }
}

/// What the build script of `librocksdb-sys` tells the packages that depend on it.
const BUILD_SCRIPT: &str = r#"fn main() {
    let out = std::path::PathBuf::from(std::env::var_os("DEP_ROCKSDB_OUT_DIR").unwrap());
    std::fs::copy(out.join("librocksdb.a"), "librocksdb.a").unwrap();
}
"#;

fn manifest(features: &[String], level: u8) -> String {
    format!(
        r#"[package]
name = "rocksdb-archive"
version = "0.0.0"
edition = "2024"

[lib]
path = "lib.rs"

[dependencies.librocksdb-sys]
path = "librocksdb-sys"
default-features = false
features = {features:?}

[workspace]
exclude = ["librocksdb-sys"]

[profile.dev.package.librocksdb-sys]
opt-level = {level}
debug = false
"#
    )
}

/// The files to compile, by their names below `rocksdb`, for the list of the original ones.
fn units(list: &str) -> Vec<(String, String)> {
    // The crate compiles one of its own in the place of the first.
    let apart = ["util/build_version.cc", "util/crc32c.cc"];
    let files: Vec<_> = list.split_whitespace().filter(|file| !apart.contains(file)).collect();
    let chunks = files.chunks(files.len().div_ceil(UNITS).max(1));
    let units = chunks.enumerate().map(|(n, files)| {
        let text = files.iter().map(|file| format!("#include \"{file}\"\n")).collect();
        (format!("units/{n:02}.cc"), text)
    });
    units.chain([("units/crc32c.cc".to_owned(), CRC32C.to_owned())]).collect()
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_folder(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_is_in_one_unit() {
        let files: Vec<_> = (0..100).map(|n| format!("db/file_{n}.cc")).collect();
        let list = format!("{}\nutil/crc32c.cc\nutil/build_version.cc\n", files.join("\n"));
        let units = units(&list);
        assert!(units.len() <= UNITS + 1);
        for file in &files {
            let include = format!("#include \"{file}\"\n");
            assert_eq!(units.iter().filter(|(_, text)| text.contains(&include)).count(), 1);
        }
        assert!(units.iter().all(|(_, text)| !text.contains("util/build_version.cc")));
    }
}
