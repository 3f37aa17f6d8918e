//! Runs a test that is written in another language.

use std::fs;
use std::process::Command;

use kvs_testkit::Process;
use tempfile::NamedTempFile;

use crate::until;

/// A running script, which is killed on drop. A failure shows its output.
pub(crate) struct Script {
    pub(crate) process: Process,
    output: NamedTempFile,
}

impl Script {
    pub(crate) fn start(command: &mut Command) -> Self {
        let output = NamedTempFile::new().unwrap();
        let file = output.reopen().unwrap();
        Self {
            process: Process::spawn(command.stdout(file.try_clone().unwrap()).stderr(file)),
            output,
        }
    }

    /// Waits until the script prints `line`.
    #[track_caller]
    pub(crate) fn wait_for(&mut self, line: &str) {
        let shown = || read(&self.output);
        until(shown, || {
            assert!(self.process.try_wait().unwrap().is_none(), "{}", shown());
            shown().lines().any(|shown| shown == line).then_some(())
        });
    }

    /// Waits for the script, and asserts that it succeeds. The timeout starts again whenever it prints something.
    #[track_caller]
    pub(crate) fn finish(mut self) {
        let shown = || read(&self.output);
        let (mut status, mut printed) = (None, 0);
        while status.is_none() {
            (status, printed) = until(shown, || {
                let now = (self.process.try_wait().unwrap(), shown().len());
                (now != (None, printed)).then_some(now)
            });
        }
        assert!(status.unwrap().success(), "{}", shown());
    }
}

fn read(output: &NamedTempFile) -> String {
    String::from_utf8_lossy(&fs::read(output).unwrap()).into_owned()
}
