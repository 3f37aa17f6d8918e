//! Recorded sizes that builds must stay below, so that they don't slowly become slower to compile.
//!
//! If a build outgrows its limit, first look for async code that is compiled in several crates, as
//! `docs/internals/building.md` describes. Raise a limit only for code or dependencies that are really new.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use crate::cargo::{Profile, cargo};
use crate::demo;
use crate::sh::{self, Error, Result};

/// The number of packages that `cargo xtask demo` compiles.
const DEMO_PACKAGES_MAX: u64 = 130;

/// The megabytes of machine code that Rust contributes to an unoptimized `kvs`.
const DEV_CODE_MB_MAX: u64 = 115;

/// The same for an optimized one, where repeated async code makes up a much larger share.
const OPTIMIZED_CODE_MB_MAX: u64 = 60;

/// The sizes were recorded on this platform, and differ on others.
const IS_RECORDED: bool = cfg!(all(target_os = "linux", target_arch = "x86_64"));

/// Checks the number of the demo's packages.
pub(crate) fn check_demo() -> Result {
    let tree = ["tree", "--edges", "normal,build", "--prefix", "none"];
    let tree = sh::read(cargo(tree).args(demo::SMALL))?;
    let packages: BTreeSet<_> = tree.lines().map(|line| line.trim_end_matches(" (*)")).collect();
    check("the demo", packages.len() as u64, "packages", DEMO_PACKAGES_MAX)
}

/// Checks the machine code of a `kvs` binary.
pub(crate) fn check_code(binary: &Path, profile: Profile) -> Result {
    if !IS_RECORDED {
        return Ok(());
    }
    let symbols = ["--defined-only", "--print-size", "--radix=d"];
    let bytes = rust_code_bytes(&sh::read(Command::new("nm").args(symbols).arg(binary))?);
    let max = if profile == Profile::Dev { DEV_CODE_MB_MAX } else { OPTIMIZED_CODE_MB_MAX };
    check(&binary.display().to_string(), bytes.div_ceil(1_000_000), "MB of Rust code", max)
}

/// Adds up the Rust functions in the output of `nm`. It leaves out C and C++, so it doesn't matter how RocksDB is linked.
fn rust_code_bytes(symbols: &str) -> u64 {
    let functions = symbols.lines().filter_map(|line| match *Vec::from_iter(line.split(' ')) {
        [address, bytes, "t" | "T" | "w" | "W", name] if is_rust(name) => {
            Some((address, bytes.parse().ok()?))
        }
        _ => None,
    });
    // Several names can share one function.
    functions.collect::<BTreeSet<(&str, u64)>>().into_iter().map(|(_, bytes)| bytes).sum()
}

/// Recognizes both of Rust's mangling schemes. The older one is that of C++, with a hash as the last segment.
fn is_rust(symbol: &str) -> bool {
    symbol.starts_with("_R") || symbol.starts_with("_ZN") && symbol.contains("17h")
}

fn check(what: &str, size: u64, unit: &str, max: u64) -> Result {
    let found = format!("{what} has {size} {unit}; the limit is {max}");
    if size > max && IS_RECORDED {
        return Err(Error::Message(format!("{found}. {} says what to do", file!())));
    }
    eprintln!("{found}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rust_function_counts_once() {
        let symbols = "10 0100 T _ZN3kvs4open17h0123456789abcdefE\n10 0100 t _ZN3kvs5alias17h0123456789abcdeeE\n\
                       20 0020 t _RNvCs1_3kvs3get\n30 5000 T _ZN7rocksdb2DB4OpenEv\n40 7000 T mi_malloc\n\
                       50 9000 r _RNvCs1_3kvs5TABLE\n60 t no_size";
        assert_eq!(rust_code_bytes(symbols), 120);
    }

    #[test]
    fn a_size_may_reach_its_limit() {
        assert_eq!(check("a", 5, "MB", 5), Ok(()));
        assert_eq!(check("a", 6, "MB", 5).is_err(), IS_RECORDED);
    }
}
