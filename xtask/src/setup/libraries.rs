//! Installs the Python and Node.js client libraries for `tests/libraries`, and the browser for `tests/console`.
//!
//! Everything, including Node.js, goes into one Python virtual environment, so the machine needs only Python.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::apt::Apt;
use crate::cargo::Metadata;
use crate::sh::{self, Error, Result};

/// The environment variable that tells the tests where the libraries are.
pub(crate) const DIR_VARIABLE: &str = "TEST_LIBRARIES";

/// The files that pin the libraries' versions.
const LISTS: [&str; 3] = ["requirements.txt", "package.json", "package-lock.json"];

/// Installs the libraries if needed, and returns their directory.
pub(crate) fn ready(metadata: &Metadata) -> Result<PathBuf> {
    let dir = metadata.target_directory.join("libraries");
    let failed = |e: io::Error| Error::at(&dir, e);
    // Lock out concurrent installations.
    fs::create_dir_all(&dir).map_err(failed)?;
    let lock = File::create(dir.with_added_extension("lock")).map_err(failed)?;
    lock.lock().map_err(failed)?;

    // The browser is a system package, so it can be missing although the directory is up to date.
    browser();
    let lists = metadata.workspace_root.join("tests/libraries");
    let mut wanted = python()?;
    for list in LISTS {
        wanted += &fs::read_to_string(lists.join(list)).map_err(failed)?;
    }
    let installed = dir.join("installed");
    if fs::read_to_string(&installed).is_ok_and(|installed| installed == wanted) {
        return Ok(dir);
    }
    install(&lists, &dir)?;
    fs::write(installed, wanted).map_err(failed)?;
    Ok(dir)
}

/// Returns the version of Python, after installing `python3-venv` if that is needed and possible.
fn python() -> Result<String> {
    let version = "import ensurepip, sys; print(sys.version)";
    let ask = || sh::ask(Command::new("python3").args(["-c", version]));
    if let Some(found) = ask() {
        return Ok(found);
    }
    if let Some(apt) = Apt::find() {
        apt.install(&["python3-venv"])?;
    }
    ask().ok_or_else(|| Error::Message("missing: python3-venv".to_owned()))
}

/// Installs Chromium for the console test, if possible. Without it that test is skipped.
fn browser() {
    let is_there = || sh::ask(Command::new("chromium").arg("--version")).is_some();
    if let Some(apt) = Apt::find().filter(|_| !is_there()) {
        // apt has already printed any error.
        let _ = apt.install(&["chromium"]);
    }
}

/// Installs Debian's Sidekiq if Ruby has no Sidekiq 6. Without it that test fails.
pub(crate) fn sidekiq() {
    let is_there =
        || sh::ask(Command::new("ruby").args(["-e", "p gem('sidekiq', '~> 6.4.0')"])).is_some();
    if let Some(apt) = Apt::find().filter(|_| !is_there()) {
        // apt has already printed any error.
        let _ = apt.install(&["ruby", "ruby-sidekiq"]);
    }
}

fn install(lists: &Path, dir: &Path) -> Result {
    sh::run(Command::new("python3").args(["-m", "venv", "--clear"]).arg(dir))?;
    let program = |name| Command::new(dir.join("bin").join(name));
    // Use only prebuilt wheels: Node.js would take an hour to compile.
    let pip = ["install", "--quiet", "--no-deps", "--only-binary", ":all:", "--requirement"];
    sh::run(program("pip").args(pip).arg(lists.join("requirements.txt")))?;
    for list in ["package.json", "package-lock.json"] {
        let copied = fs::copy(lists.join(list), dir.join(list));
        copied.map_err(|e| Error::Message(format!("{list} can't be copied: {e}")))?;
    }
    let npm = ["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix"];
    sh::run(program("npm").args(npm).arg(dir))
}
