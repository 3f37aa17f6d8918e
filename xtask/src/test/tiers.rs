//! The three tiers of tests.
//!
//! The first tier has the tests of [`FIRST_BINARIES`], except those that `.config/second-tier.txt` lists. Tests with
//! `#[ignore]` are in the third tier, and all others in the second.

use crate::sh::{Error, Result};

/// The only test binaries that the first tier builds. They are integration tests, because unit tests compile their whole
/// crate a second time.
pub(super) const FIRST_BINARIES: [&str; 9] =
    ["across", "cli", "cluster", "consistency", "feed", "node", "search", "sharding", "sort"];

/// The last lines of a run of the first tier.
pub(super) const LEFT_OUT: &str = "
This was the first tier: integration tests of the core crates, and real nodes on RocksDB with both ports and failovers.
It left out:
- all unit tests, which include the suites of the Redis and HTTP ports, and the facade's tests of archives and restores
- the simulation, the model checker, upgrades and the optional engines
- partitions, full or hanging disks, backups, imports, and other slow tests of real nodes and the command line
- doctests, examples, generated pages, and all that needs Redis, a browser or client libraries
`cargo xtask test --rest` runs those.";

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
        let others = format!("not binary(/^({})$/)", FIRST_BINARIES.join("|"));
        let tests = entries(LIST).map(|(binary, part)| {
            let anchor = if matches_anywhere(part) { "" } else { "^" };
            format!("binary_id({binary}) & test(/{anchor}{part}/)")
        });
        let second = Vec::from_iter([others].into_iter().chain(tests)).join(" | ");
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
            Self::First => entries(LIST).flat_map(|(_, part)| ["--skip", part]).collect(),
            Self::Second | Self::FirstTwo => Vec::new(),
            Self::All => vec!["--include-ignored"],
        }
    }
}

/// Returns whether an entry may be any part of a test's name, instead of its start.
fn matches_anywhere(part: &str) -> bool {
    part.starts_with("::")
}

/// Returns the binary and the part of a name in each entry of a list.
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
    let exists = |(binary, part): &(&str, &str)| {
        let matches =
            |name: &str| name.find(part).is_some_and(|at| at == 0 || matches_anywhere(part));
        tests.iter().any(|(its_binary, name)| its_binary == binary && matches(name))
    };
    entries(list).filter(|entry| !exists(entry)).map(|(_, part)| part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_must_match_a_test_of_its_binary() {
        let list = "# slow\n[a]\nm::\n::one\none\nrenamed\n\n[a::b]\nslow\nm::one\n";
        let tests = [("a", "m::one"), ("a::b", "slow_test")];
        assert_eq!(stale_entries(list, &tests), ["one", "renamed", "m::one"]);
    }
}
