//! The three tiers of tests.
//!
//! The first tier has the tests of [`FIRST_BINARIES`], except those that `.config/second-tier.txt` lists. Tests with
//! `#[ignore]` are in the third tier, and all others in the second. CI leaves out the long tests of the second tier, which
//! `.config/long-tests.txt` lists.

use crate::sh::{Error, Result};

/// The only test binaries that the first tier builds. They are integration tests, because unit tests compile their whole
/// crate a second time.
pub(super) const FIRST_BINARIES: [&str; 9] =
    ["across", "cli", "cluster", "consistency", "feed", "node", "search", "sharding", "sort"];

const NOT_IN_FIRST: &str = "\
This was the first tier: integration tests of the core crates, and real nodes on RocksDB with both ports and failovers.
It left out:
- all unit tests, which include the suites of the Redis and HTTP ports, and the facade's tests of archives and restores
- the simulation, the model checker, upgrades and the optional engines
- partitions, full or hanging disks, backups, imports, and other slow tests of real nodes and the command line
- doctests, examples, generated pages, and all that needs Redis, a browser or client libraries
`cargo xtask test --rest` runs those.";

const NOT_IN_SHORT_SECOND: &str = "\
`cargo xtask test --rest` also runs the tests in .config/long-tests.txt, and checks the pure-Rust builds.";

const SECOND: List = List {
    path: ".config/second-tier.txt",
    text: include_str!("../../../.config/second-tier.txt"),
};
const LONG: List =
    List { path: ".config/long-tests.txt", text: include_str!("../../../.config/long-tests.txt") };

/// The tiers that a run includes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tiers {
    #[default]
    First,
    /// `--rest-short`.
    ShortSecond,
    /// `--rest`.
    Second,
    /// `--all`.
    FirstTwo,
    /// `--thorough`.
    All,
}

impl Tiers {
    /// Returns the note that says what a run has left out.
    pub(super) fn left_out(self) -> Option<&'static str> {
        match self {
            Self::First => Some(NOT_IN_FIRST),
            Self::ShortSecond => Some(NOT_IN_SHORT_SECOND),
            Self::Second | Self::FirstTwo | Self::All => None,
        }
    }

    /// Returns the argument of nextest that selects these tiers, if they need one.
    pub(super) fn filterset(self) -> Option<String> {
        let others = format!("not binary(/^({})$/)", FIRST_BINARIES.join("|"));
        let second = format!("{others} | {}", SECOND.filterset());
        match self {
            Self::First => Some(format!("--filterset=not ({second})")),
            Self::ShortSecond => Some(format!("--filterset=({second}) - ({})", LONG.filterset())),
            Self::Second => Some(format!("--filterset={second}")),
            Self::FirstTwo | Self::All => None,
        }
    }

    /// Returns the arguments of a test binary that select these tiers. A binary can only match parts of names, so the
    /// first tier may skip a few more tests, and the second tier includes the first and the long tests.
    pub(super) fn for_harness(self) -> Vec<&'static str> {
        match self {
            Self::First => SECOND.entries().flat_map(|(_, part)| ["--skip", part]).collect(),
            Self::ShortSecond | Self::Second | Self::FirstTwo => Vec::new(),
            Self::All => vec!["--include-ignored"],
        }
    }
}

/// Fails if an entry of a list matches none of the tests, given as binaries and names.
pub(super) fn check_lists(tests: &[(&str, &str)]) -> Result {
    [SECOND, LONG].into_iter().try_for_each(|list| match list.stale_entries(tests).join(", ") {
        stale if stale.is_empty() => Ok(()),
        stale => {
            Err(Error::Message(format!("{} lists tests that don't exist: {stale}", list.path)))
        }
    })
}

/// A file that lists tests under the headings of their binaries.
#[derive(Clone, Copy)]
struct List {
    path: &'static str,
    text: &'static str,
}

impl List {
    /// Returns the binary and the part of a name in each entry.
    fn entries(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let mut binary = "";
        let lines = self.text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.filter_map(move |line| match line.strip_prefix('[') {
            Some(heading) => {
                binary = heading.trim_end_matches(']');
                None
            }
            None => Some((binary, line)),
        })
    }

    /// Returns nextest's expression for the listed tests.
    fn filterset(self) -> String {
        let tests = self.entries().map(|(binary, part)| {
            let anchor = if matches_anywhere(part) { "" } else { "^" };
            format!("binary_id({binary}) & test(/{anchor}{part}/)")
        });
        Vec::from_iter(tests).join(" | ")
    }

    fn stale_entries(self, tests: &[(&str, &str)]) -> Vec<&'static str> {
        let exists = |(binary, part): &(&str, &str)| {
            let matches =
                |name: &str| name.find(part).is_some_and(|at| at == 0 || matches_anywhere(part));
            tests.iter().any(|(its_binary, name)| its_binary == binary && matches(name))
        };
        self.entries().filter(|entry| !exists(entry)).map(|(_, part)| part).collect()
    }
}

/// Returns whether an entry may be any part of a test's name, instead of its start.
fn matches_anywhere(part: &str) -> bool {
    part.starts_with("::")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_must_match_a_test_of_its_binary() {
        let text = "# slow\n[a]\nm::\n::one\none\nrenamed\n\n[a::b]\nslow\nm::one\n";
        let tests = [("a", "m::one"), ("a::b", "slow_test")];
        assert_eq!(List { path: "", text }.stale_entries(&tests), ["one", "renamed", "m::one"]);
    }
}
