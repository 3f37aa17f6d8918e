//! Lists the tests that passed without running. `kvs_testkit::skip` logs them, one `need<TAB>test<TAB>reason` per line.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::{fs, process};

use crate::sh::{Error, Result};

/// The environment variable that tells the tests where the log is.
pub(super) const LOG_VARIABLE: &str = "TEST_SKIP_LOG";

/// The log of one run, removed on drop.
pub(super) struct SkipLog(PathBuf);

impl SkipLog {
    pub(super) fn create(directory: &Path) -> Result<Self> {
        let log = Self(directory.join(format!("skipped-{}.tsv", process::id())));
        let created = fs::create_dir_all(directory).and_then(|()| fs::write(&log.0, ""));
        created.map_err(|e| Error::at(&log.0, e))?;
        Ok(log)
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    /// Logs a test that xtask itself skips.
    pub(super) fn add(&self, need: &str, test: &str, reason: &str) -> Result {
        let log = fs::File::options().append(true).open(&self.0);
        let written = log.and_then(|mut log| writeln!(log, "{need}\t{test}\t{reason}"));
        written.map_err(|e| Error::at(&self.0, e))
    }

    /// Prints the skipped tests. If needs are `expected`, fails if any other was missing.
    pub(super) fn report(&self, expected: Option<&[String]>) -> Result {
        let log = fs::read_to_string(&self.0).map_err(|e| Error::at(&self.0, e))?;
        let skips = by_need(&log);
        for (need, tests) in &skips {
            eprintln!("\nskipped for lack of {need}, but counted as passed above:");
            for test in tests {
                eprintln!("    {}", test.replace('\t', ": "));
            }
        }
        expected.map_or(Ok(()), |expected| check(&skips, expected))
    }
}

impl Drop for SkipLog {
    fn drop(&mut self) {
        // A leftover file is harmless.
        let _ = fs::remove_file(&self.0);
    }
}

/// The skipped tests with their reasons, by need.
type Skips<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

fn by_need(log: &str) -> Skips<'_> {
    let mut skips = Skips::new();
    for (need, test) in log.lines().filter_map(|line| line.split_once('\t')) {
        skips.entry(need).or_default().insert(test);
    }
    skips
}

fn check(skips: &Skips, expected: &[String]) -> Result {
    let needs = skips.keys().copied().filter(|need| !expected.iter().any(|it| it == need));
    match Vec::from_iter(needs).join(",") {
        needs if needs.is_empty() => Ok(()),
        needs => Err(Error::Message(format!(
            "tests were skipped for lack of {needs}; provide that, or add it to --expect-skips"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unexpected_skips_fail() {
        let skips = by_need("root\ta\twhy\nredis\tb\twhy\nroot\ta\twhy\n");
        assert_eq!(skips["root"].len(), 1);
        assert_eq!(check(&skips, &["root".into(), "redis".into()]), Ok(()));
        let failed = check(&skips, &["root".into()]);
        assert!(matches!(failed, Err(Error::Message(m)) if m.contains("lack of redis;")));
        assert_eq!(check(&by_need(""), &["none".into()]), Ok(()));
    }
}
