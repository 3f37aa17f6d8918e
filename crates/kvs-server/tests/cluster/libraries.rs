//! Runs the programs in `tests/libraries`, which use Redis client libraries of other languages.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::node::Node;
use crate::until;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/libraries");

#[test]
fn programs_of_other_languages_run_unchanged() {
    let Some(libraries) = std::env::var_os("TEST_LIBRARIES") else {
        // The test harness would capture the output of `eprintln!`.
        writeln!(io::stderr(), "SKIPPED {PROGRAMS}: `cargo xtask test` installs its dependencies")
            .unwrap();
        return;
    };
    let directory = TempDir::new().unwrap();
    let password = directory.path().join("password");
    fs::write(&password, "secret").unwrap();
    let mut node =
        Node::new(directory.path(), "n", &["--password-file", password.to_str().unwrap()]);
    node.start();
    let url = format!("redis://:secret@{}", node.addresses().resp);

    let files = fs::read_dir(PROGRAMS).unwrap().map(|file| file.unwrap().path());
    let mut count = 0;
    for program in files {
        let Some(mut command) = command(&program, Path::new(&libraries)) else { continue };
        let output = directory.path().join("output");
        let file = File::create(&output).unwrap();
        command.env("REDIS_URL", &url).stdout(file.try_clone().unwrap()).stderr(file);
        let mut child = command.spawn().unwrap();
        let shown = || format!("{}:\n{}", program.display(), fs::read_to_string(&output).unwrap());
        let status = until(shown, || child.try_wait().unwrap());
        assert!(status.success(), "{}", shown());
        count += 1;
    }
    assert_eq!(count, 9);
}

/// Returns the command that runs a Python or JavaScript program with the installed libraries, or `None` for other
/// files.
pub(crate) fn command(program: &Path, libraries: &Path) -> Option<Command> {
    let extension = program.extension().and_then(OsStr::to_str)?;
    let mut command;
    match extension {
        "py" => {
            command = Command::new(libraries.join("bin/python"));
            // `-I` keeps the program's directory off the import path, because each program is named after the library
            // that it imports.
            command.arg("-I").arg(program);
        }
        "mjs" => {
            command = Command::new(libraries.join("bin/node"));
            // Read the program from stdin, so that its imports resolve from the library directory.
            command.arg("--input-type=module").current_dir(libraries);
            command.stdin(File::open(program).unwrap());
        }
        _ => return None,
    }
    Some(command)
}
