//! Identifies the binaries that a run measures.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use super::columns::Column;
use super::options::Options;
use crate::Result;
use crate::cluster::process;
use crate::report::print_table;

const UNKNOWN: &str = "unknown";

/// Prints the version of each binary that `columns` use, and the build profile of ours.
pub(super) fn print(columns: &[Column], options: &Options) -> Result {
    let mut binaries = BTreeMap::new();
    for &column in columns {
        let binary = column.peer().map_or_else(|| column.kvs(options), |peer| Ok(peer.into()))?;
        binaries.insert(binary, profile_of(column, options).unwrap_or_default());
    }
    let mut rows = vec![["binary", "profile", "version"].map(str::to_owned).to_vec()];
    for (binary, profile) in binaries {
        let version = process::output(Command::new(&binary).arg("--version"))?;
        rows.push(vec![binary.display().to_string(), profile, version.trim().to_owned()]);
    }
    let clients = std::env::current_exe()?;
    rows.push(vec![clients.display().to_string(), profile(&clients), String::new()]);
    print_table(rows, 3);
    Ok(())
}

/// Returns the build profile of a column's binary, or `None` for another server.
pub(super) fn profile_of(column: Column, options: &Options) -> Option<String> {
    let binary = column.kvs(options).ok().filter(|_| column.is_kvs())?;
    let given = options.baseline_profile.clone().filter(|_| column.is_baseline());
    Some(given.unwrap_or_else(|| profile(&binary)))
}

/// Returns the cargo profile that built `binary`, or [`UNKNOWN`].
///
/// Cargo names its output directory after the profile, and hard-links each binary from `deps` into it. A binary that was
/// copied has no such link, so the name of its directory proves nothing.
fn profile(binary: &Path) -> String {
    let identity = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    let name = || {
        let (directory, file) = (binary.parent()?, identity(binary)?);
        let mut outputs = fs::read_dir(directory.join("deps")).ok()?.flatten();
        outputs.find(|output| identity(&output.path()) == Some(file))?;
        directory.file_name()?.to_str()
    };
    match name() {
        Some("debug") => "dev",
        Some(name) => name,
        None => UNKNOWN,
    }
    .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_binary_that_cargo_linked_has_a_known_profile() {
        let target = tempfile::tempdir().unwrap();
        for (directory, expected) in [("debug", "dev"), ("release", "release"), ("dist", "dist")] {
            let directory = target.path().join(directory);
            let output = directory.join("deps/kvs-0123");
            fs::create_dir_all(directory.join("deps")).unwrap();
            fs::write(&output, "binary").unwrap();
            fs::hard_link(&output, directory.join("kvs")).unwrap();
            fs::copy(&output, directory.join("copy")).unwrap();
            assert_eq!(profile(&directory.join("kvs")), expected);
            assert_eq!(profile(&directory.join("copy")), UNKNOWN);
        }
    }
}
