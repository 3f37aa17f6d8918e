//! RocksDB, compiled once for a machine: by far the longest thing built here.
//!
//! The archive lies in the user's cache folder. [`CONFIG`], which git ignores, tells cargo where, so
//! that every `cargo` command in this checkout links it, and none compiles RocksDB again. Without
//! that file cargo compiles RocksDB by itself, which takes several times as long for each target folder.

use std::env;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};

use crate::cargo::{Metadata, cargo};
use crate::sh::{self, Error, Result};

use super::cxx;

use self::source::{ARCHIVE, Source};

mod source;

const NOTICE: &str = "\
RocksDB is not compiled on this machine yet. That takes about 7 minutes on two cores, once.
`cargo xtask demo` shows the store without it.";

const OTHERWISE: &str = "\
RocksDB was not compiled; the next try begins anew. With ROCKSDB_COMPILE=1 in the environment cargo
compiles it in its own way, which takes about 40 minutes on two cores, for each target folder.";

/// Included by `.cargo/config.toml`.
const CONFIG: &str = ".cargo/rocksdb.toml";

/// What tells the build script of `librocksdb-sys` where an archive is, and that it is one.
pub(crate) const LIB_DIR: &str = "ROCKSDB_LIB_DIR";
pub(super) const STATIC: &str = "ROCKSDB_STATIC";

/// What tells it to compile RocksDB all the same.
const COMPILE: &str = "ROCKSDB_COMPILE";

/// That of releases by RocksDB's own makefile.
const OPT_LEVEL: u8 = 2;

/// Functions may be inlined, as nobody replaces those of an archive; and there are no counters by thread, which the store
/// doesn't read.
const FLAGS: &str = "-fno-semantic-interposition -DNPERF_CONTEXT";

/// Compiles RocksDB if this machine has none yet, tells cargo where it is, and gives its folder; none
/// if cargo is to find or to compile one by itself.
pub(super) fn ready(metadata: &Metadata) -> Result<Option<PathBuf>> {
    let by_user = env::var_os(LIB_DIR).is_some() && !is_inherited();
    let by_cargo = by_user || env::var_os(COMPILE).is_some();
    if by_cargo || !cfg!(any(target_os = "linux", target_os = "macos")) {
        return Ok(None);
    }
    let source = Source::find(metadata)?;
    let folder = cache(metadata).join(name(&source));
    compile(&source, &folder)?;
    let config = metadata.workspace_root.join(CONFIG);
    configure(&config, &folder)
        .map_err(|e| Error::Message(format!("{}: {e}", config.display())))?;
    Ok(Some(folder))
}

/// Whether [`LIB_DIR`] comes from [`CONFIG`]: cargo passes it on to the chores, and they must not pass it
/// on to the next cargo, since the file may say something else by then.
pub(crate) fn is_inherited() -> bool {
    let folder = env::var_os(LIB_DIR).map(PathBuf::from);
    folder.is_some_and(|folder| folder.parent().is_some_and(|parent| parent.ends_with(CACHE)))
}

/// Our folder among those where programs keep what they can make again.
const CACHE: &str = "kvs-build";

fn cache(metadata: &Metadata) -> PathBuf {
    let folder = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let below = if cfg!(target_os = "macos") { "Library/Caches" } else { ".cache" };
    let cache = folder("XDG_CACHE_HOME").or_else(|| Some(folder("HOME")?.join(below)));
    cache.unwrap_or_else(|| metadata.target_directory.clone()).join(CACHE)
}

/// A name that changes with all that the archive depends on.
fn name(source: &Source) -> String {
    let mut hasher = DefaultHasher::new();
    let compiler = sh::ask(cxx::command().arg("--version"));
    let flags = ["CXX", "CXXFLAGS", "RUSTFLAGS", "ROCKSDB_CXX_STD"].map(env::var_os);
    (env::consts::ARCH, compiler, flags, &source.features, source::CRC32C, OPT_LEVEL, FLAGS)
        .hash(&mut hasher);
    format!("rocksdb-{}-{:016x}", source.version, hasher.finish())
}

/// Leaves the archive in `folder`, whole or not at all, whoever else is about to do the same.
fn compile(source: &Source, folder: &Path) -> Result {
    if folder.join(ARCHIVE).is_file() {
        return Ok(());
    }
    let failed = |e: io::Error| Error::Message(format!("{}: {e}", folder.display()));
    let part = folder.with_added_extension("part");
    fs::create_dir_all(folder.parent().unwrap_or(folder)).map_err(failed)?;
    let lock = File::create(folder.with_added_extension("lock")).map_err(failed)?;
    if lock.try_lock().is_err() {
        eprintln!("RocksDB is being compiled by another command; waiting for it");
        lock.lock().map_err(failed)?;
    }
    if folder.join(ARCHIVE).is_file() {
        return Ok(());
    }
    eprintln!("\n{NOTICE}\n");
    // What an interruption has left is of no use.
    if part.exists() {
        fs::remove_dir_all(&part).map_err(failed)?;
    }
    source.arrange(&part, OPT_LEVEL).map_err(failed)?;
    let build = ["build", "--quiet", "--offline", "--target-dir", "target"];
    let flags = format!("{FLAGS} {}", env::var("CXXFLAGS").unwrap_or_default());
    sh::run(cargo(build).current_dir(&part).env("CXXFLAGS", flags)).map_err(
        |error| match error {
            Error::Message(why) => Error::Message(format!("{why}\n\n{OTHERWISE}")),
            other => other,
        },
    )?;
    fs::create_dir_all(folder).map_err(failed)?;
    fs::rename(part.join(ARCHIVE), folder.join(ARCHIVE)).map_err(failed)?;
    fs::remove_dir_all(&part).map_err(failed)
}

/// Tells cargo of the archive. An unchanged file is left alone.
fn configure(config: &Path, folder: &Path) -> io::Result<()> {
    let text = format!(
        "# Written by `cargo xtask setup`: the RocksDB that was compiled on this machine.\n\
         [env]\n{LIB_DIR} = {:?}\n{STATIC} = \"1\"\n",
        folder.display().to_string()
    );
    if fs::read_to_string(config).is_ok_and(|old| old == text) {
        return Ok(());
    }
    fs::write(config, text)
}
