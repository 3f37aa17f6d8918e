//! Provides RocksDB once per machine, because it is by far the slowest part of the build.
//!
//! Our own static library is kept in the [cache]. Until that has been compiled, tests and lints use a [package] instead.
//! [`CONFIG`], which git ignores, points cargo at one of the two, so that every `cargo` command in this checkout links it.
//! Without that file, cargo compiles RocksDB itself for each target directory, which takes several times as long.

use std::env;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};

use crate::cargo::{Metadata, cargo};
use crate::sh::{self, Error, Result};

use super::{cache, cxx};

use self::source::{ARCHIVE, Source};

mod package;
mod source;

const NOTICE: &str = "\
RocksDB is not compiled on this machine yet. Compiling it once takes about 9 minutes on two cores.
`cargo xtask try` works without it.";

const FALLBACK_HINT: &str = "\
RocksDB failed to compile; the next attempt starts from scratch. Set ROCKSDB_COMPILE=1 to let cargo
compile it the standard way, which takes about 40 minutes on two cores for each target directory.";

/// Included by `.cargo/config.toml`.
const CONFIG: &str = ".cargo/rocksdb.toml";

/// The variables that tell `librocksdb-sys` where a prebuilt library is, and that it is static.
pub(crate) const LIB_DIR: &str = "ROCKSDB_LIB_DIR";
pub(crate) const STATIC: &str = "ROCKSDB_STATIC";

/// The variable that makes `librocksdb-sys` compile RocksDB anyway.
const COMPILE: &str = "ROCKSDB_COMPILE";

/// The optimization level of RocksDB's own release builds.
const OPT_LEVEL: u8 = 2;

/// Allows inlining, since a static library's functions can't be interposed, and disables the per-thread performance
/// counters, which kvs doesn't read. On macOS, it makes every sync flush the drive's cache.
const FLAGS: &str = match cfg!(target_os = "macos") {
    true => "-fno-semantic-interposition -DNPERF_CONTEXT -DHAVE_FULLFSYNC",
    false => "-fno-semantic-interposition -DNPERF_CONTEXT",
};

/// Which build of RocksDB a task needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    /// Our own, for binaries that are installed, packaged or measured.
    Own,
    /// Whichever is ready first.
    Any,
}

/// Provides RocksDB, points cargo at it, and returns its directory. Returns `None` if cargo is left to find or compile
/// RocksDB itself.
pub(super) fn ready(metadata: &Metadata, build: Build) -> Result<Option<PathBuf>> {
    let by_user = env::var_os(LIB_DIR).is_some() && !is_inherited();
    let by_cargo = by_user || env::var_os(COMPILE).is_some();
    if by_cargo || !cfg!(any(target_os = "linux", target_os = "macos")) {
        return Ok(None);
    }
    let source = Source::find(metadata)?;
    let cache = cache::dir(metadata);
    let own = cache.join(name(&source));
    let may_install = build == Build::Any && !own.join(ARCHIVE).is_file();
    let dir = match may_install.then(|| package::ready(&cache, &source.version)).flatten() {
        Some(package) => package,
        None => cache::fill(&own, ARCHIVE, || compile(&source, &own)).map(|()| own)?,
    };
    let config = metadata.workspace_root.join(CONFIG);
    configure(&config, &dir).map_err(|e| Error::at(&config, e))?;
    Ok(Some(dir))
}

/// Returns whether [`LIB_DIR`] came from [`CONFIG`]. xtask inherits the variable from cargo, and must not pass it to a
/// nested cargo, because the file may have changed by then.
pub(crate) fn is_inherited() -> bool {
    let dir = env::var_os(LIB_DIR).map(PathBuf::from);
    dir.is_some_and(|dir| dir.parent().is_some_and(|parent| parent.ends_with(cache::NAME)))
}

/// Returns a cache key that covers all inputs of the build.
fn name(source: &Source) -> String {
    let mut hasher = DefaultHasher::new();
    let compiler = sh::ask(cxx::command().arg("--version"));
    let flags = ["CXX", "CXXFLAGS", "RUSTFLAGS", "ROCKSDB_CXX_STD"].map(env::var_os);
    (env::consts::ARCH, compiler, flags, &source.features, source::CRC32C, OPT_LEVEL, FLAGS)
        .hash(&mut hasher);
    format!("rocksdb-{}-{:016x}", source.version, hasher.finish())
}

/// Builds the library, and moves it into `dir`.
fn compile(source: &Source, dir: &Path) -> Result {
    let failed = |e: io::Error| Error::at(dir, e);
    let part = dir.with_added_extension("part");
    eprintln!("\n{NOTICE}\n");
    cache::remove_leftovers(&part)?;
    source.arrange(&part, OPT_LEVEL).map_err(failed)?;
    let build = ["build", "--quiet", "--offline", "--target-dir", "target"];
    let flags = format!("{FLAGS} {}", env::var("CXXFLAGS").unwrap_or_default());
    sh::run(cargo(build).current_dir(&part).env("CXXFLAGS", flags)).map_err(
        |error| match error {
            Error::Message(why) => Error::Message(format!("{why}\n\n{FALLBACK_HINT}")),
            other => other,
        },
    )?;
    fs::rename(part.join(ARCHIVE), dir.join(ARCHIVE)).map_err(failed)?;
    fs::remove_dir_all(&part).map_err(failed)
}

/// Writes the cargo configuration, unless it is unchanged.
fn configure(config: &Path, dir: &Path) -> io::Result<()> {
    let mut text = format!(
        "# Written by `cargo xtask`: the RocksDB of this machine.\n[env]\n{LIB_DIR} = {:?}\n",
        dir.display().to_string()
    );
    if dir.join(ARCHIVE).is_file() {
        text += &format!("{STATIC} = \"1\"\n");
    }
    if fs::read_to_string(config).is_ok_and(|old| old == text) {
        return Ok(());
    }
    fs::write(config, text)
}
