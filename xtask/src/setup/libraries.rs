//! Installs the Python and Node.js client libraries for `tests/libraries`, and the browser for `tests/console`.
//!
//! All libraries go into one Python virtual environment. Python, Node.js and npm come from the `PATH`.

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

/// The oldest major version of Node.js that the TypeScript client and the tests support.
const NODE_MAJOR_MIN: u32 = 26;

/// Installs the libraries if needed, and returns their directory.
pub(crate) fn ready(metadata: &Metadata) -> Result<PathBuf> {
    let dir = metadata.target_directory.join("libraries");
    let failed = |e: io::Error| Error::at(&dir, e);
    // Lock out concurrent installations.
    fs::create_dir_all(&dir).map_err(failed)?;
    let lock = File::create(dir.with_added_extension("lock")).map_err(failed)?;
    lock.lock().map_err(failed)?;

    require_node()?;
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

/// Fails unless the `PATH` has a supported version of Node.js.
fn require_node() -> Result {
    let version = sh::ask(Command::new("node").arg("--version")).unwrap_or_default();
    let major = version.trim_start_matches('v').split('.').next().unwrap_or_default();
    if major.parse::<u32>().is_ok_and(|major| major >= NODE_MAJOR_MIN) {
        return Ok(());
    }
    Err(Error::Message(format!("missing: Node.js {NODE_MAJOR_MIN} or later")))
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
    // Use only prebuilt wheels, so that nothing is compiled.
    let pip = ["install", "--quiet", "--no-deps", "--only-binary", ":all:", "--requirement"];
    sh::run(Command::new(dir.join("bin/pip")).args(pip).arg(lists.join("requirements.txt")))?;
    for list in ["package.json", "package-lock.json"] {
        let copied = fs::copy(lists.join(list), dir.join(list));
        copied.map_err(|e| Error::Message(format!("{list} can't be copied: {e}")))?;
    }
    let npm = ["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix"];
    sh::run(Command::new("npm").args(npm).arg(dir))
}
