//! Runs the browser scripts in `tests/console`.

use std::env;
use std::path::Path;
use std::process::Command;

use kvs_testkit::{Need, skip};

use crate::libraries::{command, libraries};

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
