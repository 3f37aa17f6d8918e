//! Runs the browser scripts in `tests/console`.

use std::env;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use kvs_testkit::{Need, Process, skip};

use crate::libraries::{command, libraries};
use crate::until;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/console");

/// Returns the command for a browser script. If no browser is installed, reports the skipped test and returns `None`.
pub(crate) fn browser(program: &str) -> Option<Command> {
    let paths = env::var_os("PATH").unwrap_or_default();
    let browser = env::split_paths(&paths).map(|path| path.join("chromium")).find(|it| it.exists());
    let Some(browser) = browser else {
        skip(Need::Browser, "chromium is not on the PATH");
        return None;
    };
    let mut command = command(&Path::new(PROGRAMS).join(program), &libraries()?).unwrap();
    command.env("CHROMIUM", browser);
    Some(command)
}

/// A running script.
pub(crate) struct Script {
    process: Process,
    output: PathBuf,
}

impl Script {
    /// Starts `program`, with its output in a file in `directory`.
    pub(crate) fn start(mut program: Command, directory: &Path) -> Self {
        let output = directory.join("output");
        let file = File::create(&output).unwrap();
        program.stdout(file.try_clone().unwrap()).stderr(file);
        Self { process: Process::spawn(&mut program), output }
    }

    /// Waits until the script prints `line`.
    #[track_caller]
    pub(crate) fn wait_for(&mut self, line: &str) {
        let shown = || fs::read_to_string(&self.output).unwrap();
        until(shown, || {
            assert!(self.process.try_wait().unwrap().is_none(), "{}", shown());
            shown().lines().any(|shown| shown == line).then_some(())
        });
    }

    /// Waits for the script, and asserts that it succeeds.
    #[track_caller]
    pub(crate) fn finish(mut self) {
        let shown = || fs::read_to_string(&self.output).unwrap();
        let status = until(shown, || self.process.try_wait().unwrap());
        assert!(status.success(), "{}", shown());
    }
}
