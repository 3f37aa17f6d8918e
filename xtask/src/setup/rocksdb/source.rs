//! Arranges RocksDB's sources as a unity build, which compiles in a fraction of the time.
//!
//! `librocksdb-sys` compiles about 340 source files separately, and spends most of that time on the same headers and
//! templates. This module copies the crate and replaces its source list with a few files that each include many of the
//! originals. The crate's own build script still chooses the platform's flags.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::cargo::{Metadata, cargo};
use crate::sh::{self, Error, Result};

/// The number of translation units. With fewer, one of two cores idles at the end and each compiler needs over 2 GiB.
/// With more, the headers are parsed more often.
const UNITS: usize = 12;

/// Replaces RocksDB's file of the same name.
pub(super) const CRC32C: &str = include_str!("crc32c.cc");

/// The static library that the [arranged](Source::arrange) package produces.
pub(super) const ARCHIVE: &str = "librocksdb.a";

/// The `librocksdb-sys` crate, with the features that this workspace enables.
pub(super) struct Source {
    dir: PathBuf,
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
    /// Locates the crate with cargo, which downloads it if needed.
    pub(super) fn find(metadata: &Metadata) -> Result<Self> {
        let json = sh::read(&mut cargo(["metadata", "--format-version", "1", "--all-features"]))?;
        let unexpected = |what: &str| Error::Message(format!("cargo metadata: {what}"));
        let all: Resolved = serde_json::from_str(&json).map_err(|e| unexpected(&e.to_string()))?;
        let package = all.packages.into_iter().find(|package| package.name == "librocksdb-sys");
        let package = package.ok_or_else(|| unexpected("no librocksdb-sys"))?;
        let node = all.resolve.nodes.into_iter().find(|node| node.id == package.id);
        Ok(Self {
            dir: package.manifest_path.parent().unwrap_or(Path::new("")).to_owned(),
            lock: metadata.workspace_root.join("Cargo.lock"),
            version: package.version,
            features: node.map(|node| node.features).unwrap_or_default(),
        })
    }

    /// Creates a package in `dir` whose build leaves [`ARCHIVE`] there, at optimization level `level`.
    pub(super) fn arrange(&self, dir: &Path, level: u8) -> io::Result<()> {
        let copy = dir.join("librocksdb-sys");
        copy_dir(&self.dir, &copy)?;
        fs::copy(&self.lock, dir.join("Cargo.lock"))?;
        fs::write(dir.join("Cargo.toml"), manifest(&self.features, level))?;
        fs::write(dir.join("build.rs"), BUILD_SCRIPT)?;
        fs::write(dir.join("lib.rs"), "")?;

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

/// A build script that copies the library out of `librocksdb-sys`'s output directory.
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

/// Groups the original source list into translation units. Returns each unit's path below `rocksdb`, and its text.
fn units(list: &str) -> Vec<(String, String)> {
    // The crate supplies its own `build_version.cc`, and [`CRC32C`] replaces the other file.
    let apart = ["util/build_version.cc", "util/crc32c.cc"];
    let files: Vec<_> = list.split_whitespace().filter(|file| !apart.contains(file)).collect();
    let chunks = files.chunks(files.len().div_ceil(UNITS).max(1));
    let units = chunks.enumerate().map(|(n, files)| {
        let text = files.iter().map(|file| format!("#include \"{file}\"\n")).collect();
        (format!("units/{n:02}.cc"), text)
    });
    units.chain([("units/crc32c.cc".to_owned(), CRC32C.to_owned())]).collect()
}

fn copy_dir(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &target)?;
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
