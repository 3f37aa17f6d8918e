//! Finds libclang and its built-in C headers.
//!
//! Searches the same directories as `clang-sys`, which bindgen uses, so that the build finds the same library.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use crate::sh;

/// Returns the library that the build will load. If `LIBCLANG_PATH` is set, only that path is tried.
pub(crate) fn find() -> Option<PathBuf> {
    if let Some(chosen) = env::var_os("LIBCLANG_PATH") {
        let chosen = PathBuf::from(chosen);
        return if chosen.is_file() { Some(chosen) } else { libraries(&chosen).next() };
    }
    dirs().iter().flat_map(|dir| libraries(dir)).find(|library| has_headers(library))
}

/// Returns the directories to search, the most specific first.
fn dirs() -> Vec<PathBuf> {
    let mut dirs = Vec::new();
    let llvm_config = env::var_os("LLVM_CONFIG_PATH").unwrap_or_else(|| "llvm-config".into());
    if let Some(prefix) = sh::ask(Command::new(llvm_config).arg("--prefix")) {
        dirs.extend(["lib", "lib64"].map(|lib| Path::new(&prefix).join(lib)));
    }
    if cfg!(target_os = "macos") {
        if let Some(tools) = sh::ask(Command::new("xcode-select").arg("--print-path")) {
            dirs.push(Path::new(&tools).join("Toolchains/XcodeDefault.xctoolchain/usr/lib"));
        }
        dirs.push("/Library/Developer/CommandLineTools/usr/lib".into());
    }
    for variable in ["LD_LIBRARY_PATH", "LIBRARY_PATH"] {
        dirs.extend(env::split_paths(&env::var_os(variable).unwrap_or_default()));
    }
    for root in ["/usr/local", "/usr"] {
        let libs = children(Path::new(root)).filter(|path| {
            let name = path.file_name().map(OsStr::to_string_lossy).unwrap_or_default();
            name.starts_with("lib") && name != "libexec" || name.starts_with("llvm")
        });
        libs.for_each(|lib| with_subdirs(lib, 2, &mut dirs));
    }
    dirs
}

/// Adds `dir` and its subdirectories, `depth` levels deep.
fn with_subdirs(dir: PathBuf, depth: u32, into: &mut Vec<PathBuf>) {
    if !dir.is_dir() {
        return;
    }
    if depth > 0 {
        children(&dir).for_each(|child| with_subdirs(child, depth - 1, into));
    }
    into.push(dir);
}

/// Returns the files in a directory that are named like libclang.
fn libraries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    children(dir).filter(|path| path.file_name().and_then(OsStr::to_str).is_some_and(is_libclang))
}

fn children(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Matches `libclang.so`, `libclang-14.so`, `libclang.so.14`, `libclang-14.so.1` and `libclang.dylib`, but not the C++
/// interface `libclang-cpp.so`.
fn is_libclang(file: &str) -> bool {
    let Some(rest) = file.strip_prefix("libclang") else { return false };
    if rest == ".dylib" {
        return true;
    }
    let Some((version, soname)) = rest.split_once(".so") else { return false };
    let is_version = |text: &str| text.chars().all(|c| c.is_ascii_digit() || c == '.');
    (version.is_empty() || version.strip_prefix('-').is_some_and(is_version))
        && (soname.is_empty() || soname.strip_prefix('.').is_some_and(is_version))
}

/// Returns whether clang's built-in headers are installed near the library. Debian's `libclang1` lacks them, and
/// bindgen then fails on `stddef.h`.
fn has_headers(library: &Path) -> bool {
    let real = fs::canonicalize(library).unwrap_or_default();
    let dirs = [library, &real].into_iter().filter_map(Path::parent);
    dirs.flat_map(|dir| HEADERS.map(|near| dir.join(near)))
        .any(|clang| children(&clang).any(|version| version.join("include/stddef.h").is_file()))
}

/// The locations of clang's headers, relative to the library's directory.
const HEADERS: [&str; 4] = ["clang", "../clang", "../lib/clang", "../lib64/clang"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libclang_is_recognized_by_its_file_name() {
        let cases = [
            ("libclang.so", true),
            ("libclang-14.so", true),
            ("libclang-14.0.6.so", true),
            ("libclang.so.14", true),
            ("libclang-14.so.14.0.6", true),
            ("libclang.dylib", true),
            ("libclang-cpp.so", false),
            ("libclang-cpp.so.14", false),
            ("libclang-14.so.debug", false),
            ("libclangAST.a", false),
            ("libclang.a", false),
            ("clang", false),
        ];
        for (file, expected) in cases {
            assert_eq!(is_libclang(file), expected, "{file}");
        }
    }
}
