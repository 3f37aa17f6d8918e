//! The three tiers of tests.
//!
//! A test is in the first tier unless `.config/second-tier.txt` lists it, and in the third if it has `#[ignore]`.

use crate::sh::{Error, Result};

/// Crates that only the second tier builds. Leaving them out must not change the features of any other crate, or the
/// second tier would build everything again.
pub(super) const SECOND_PACKAGES: [&str; 2] = ["kvs-bench", "kvs-model"];

const LIST_PATH: &str = ".config/second-tier.txt";
const LIST: &str = include_str!("../../../.config/second-tier.txt");

/// The tiers that a run includes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tiers {
    #[default]
    First,
    /// `--rest`.
    Second,
    /// `--all`.
    FirstTwo,
    /// `--thorough`.
    All,
}

impl Tiers {
    /// Returns the argument of nextest that selects these tiers, if they need one.
    pub(super) fn filterset(self) -> Option<String> {
        let packages = SECOND_PACKAGES.iter().map(|package| format!("package({package})"));
        let tests = entries(LIST)
            .map(|(binary, prefix)| format!("binary_id({binary}) & test(/^{prefix}/)"));
        let second = Vec::from_iter(packages.chain(tests)).join(" | ");
        match self {
            Self::First => Some(format!("--filterset=not ({second})")),
            Self::Second => Some(format!("--filterset={second}")),
            Self::FirstTwo | Self::All => None,
        }
    }

    /// Returns the arguments of a test binary that select these tiers. A binary can only match parts of names, so the
    /// first tier may skip a few more tests, and the second tier includes the first.
    pub(super) fn for_harness(self) -> Vec<&'static str> {
        match self {
            Self::First => entries(LIST).flat_map(|(_, prefix)| ["--skip", prefix]).collect(),
            Self::Second | Self::FirstTwo => Vec::new(),
            Self::All => vec!["--include-ignored"],
        }
    }
}

/// Returns the binary and the name prefix of each entry of a list.
fn entries(list: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut binary = "";
    let lines = list.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.filter_map(move |line| match line.strip_prefix('[') {
        Some(heading) => {
            binary = heading.trim_end_matches(']');
            None
        }
        None => Some((binary, line)),
    })
}

/// Fails if an entry of the list matches none of the tests that the second tier has run, given as binaries and names.
pub(super) fn check_list(tests: &[(&str, &str)]) -> Result {
    match stale_entries(LIST, tests).join(", ") {
        stale if stale.is_empty() => Ok(()),
        stale => Err(Error::Message(format!("{LIST_PATH} lists tests that don't exist: {stale}"))),
    }
}

fn stale_entries<'a>(list: &'a str, tests: &[(&str, &str)]) -> Vec<&'a str> {
    let exists = |(binary, prefix): &(&str, &str)| {
        tests.iter().any(|(its_binary, name)| its_binary == binary && name.starts_with(prefix))
    };
    entries(list).filter(|entry| !exists(entry)).map(|(_, prefix)| prefix).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_must_match_a_test_of_its_binary() {
        let list = "# slow\n[a]\nm::\nrenamed\n\n[a::b]\nslow\nm::one\n";
        let tests = [("a", "m::one"), ("a::b", "slow_test")];
        assert_eq!(stale_entries(list, &tests), ["renamed", "m::one"]);
    }
}
