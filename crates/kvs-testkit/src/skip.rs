//! Reports tests that can't run on this machine. Rust's test harness counts them as passed.

use std::fs::File;
use std::io::{self, Write};
use std::{env, thread};

/// Names the file in which `cargo xtask test` collects skips: one `need<TAB>test<TAB>reason` per line.
const LOG_VARIABLE: &str = "TEST_SKIP_LOG";

/// A prerequisite that a machine may lack.
#[derive(Clone, Copy, Debug)]
pub enum Need {
    /// Chromium.
    Browser,
    /// The Python and Node.js client libraries.
    Libraries,
    /// nginx.
    Nginx,
    /// dpkg-dev, helm and actionlint.
    Packaging,
    /// A Redis server.
    Redis,
    /// Root's permissions.
    Root,
    /// SeaweedFS, an S3-compatible server.
    SeaweedFs,
}

/// Reports that the current test is skipped. The caller then returns from the test.
pub fn skip(need: Need, reason: &str) {
    let thread = thread::current();
    let test = env::var("NEXTEST_TEST_NAME");
    let test = test.as_deref().unwrap_or(thread.name().unwrap_or_default());
    // One write per line, so that concurrent tests don't interleave.
    match env::var_os(LOG_VARIABLE) {
        Some(path) => {
            let mut log = File::options().append(true).create(true).open(path).unwrap();
            log.write_all(log_line(need, test, reason).as_bytes()).unwrap();
        }
        // The test harness would capture the output of `eprintln!`.
        None => io::stderr().write_all(format!("SKIPPED {test}: {reason}\n").as_bytes()).unwrap(),
    }
}

fn log_line(need: Need, test: &str, reason: &str) -> String {
    let need = format!("{need:?}").to_lowercase();
    format!("{need}\t{test}\t{}\n", Vec::from_iter(reason.split_whitespace()).join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skip_is_one_line_of_three_fields() {
        assert_eq!(log_line(Need::SeaweedFs, "a::b", "no\n\tweed\n"), "seaweedfs\ta::b\tno weed\n");
    }
}
