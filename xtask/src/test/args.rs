//! The arguments of `cargo xtask test`, which are those of `cargo test` and a few more.

use std::ffi::OsString;

use super::tiers::{self, Tiers};
use crate::cargo::Profile;
use crate::sh::{Error, Result};

/// Fails the run if a test is skipped for lack of anything but the listed needs.
const EXPECT_SKIPS: &str = "--expect-skips";
/// The flags that take a value, among those that are inspected here.
const WITH_VALUE: [&str; 6] = ["-p", "--package", "--test", "--bin", "--skip", EXPECT_SKIPS];

/// A flag or filter, and the flag's value.
type Arg = (String, Option<String>);

#[derive(Default)]
pub(super) struct Args {
    pub(super) tiers: Tiers,
    /// The needs that may be missing, or `None` if all may be.
    pub(super) expected_skips: Option<Vec<String>>,
    packages: Vec<String>,
    /// The other arguments before `--`.
    cargo: Vec<Arg>,
    /// The arguments after `--`.
    harness: Vec<Arg>,
}

impl Args {
    pub(super) fn parse(words: &[OsString]) -> Result<Self> {
        let (mut args, mut is_for_harness) = (Self::default(), false);
        let mut words = words.iter().map(|word| word.to_string_lossy().into_owned());
        while let Some(word) = words.next() {
            let (name, value) = match word.split_once('=') {
                Some((name, value)) if WITH_VALUE.contains(&name) => (name, Some(value.to_owned())),
                _ if WITH_VALUE.contains(&word.as_str()) => {
                    let missing = || Error::Message(format!("{word} needs a value"));
                    (word.as_str(), Some(words.next().ok_or_else(missing)?))
                }
                _ => (word.as_str(), None),
            };
            match (name, value) {
                ("--rest-short", _) => args.tiers = args.tiers.max(Tiers::ShortSecond),
                ("--rest", _) => args.tiers = args.tiers.max(Tiers::Second),
                ("--all", _) => args.tiers = args.tiers.max(Tiers::FirstTwo),
                ("--thorough", _) => args.tiers = Tiers::All,
                (EXPECT_SKIPS, Some(needs)) => {
                    args.expected_skips = Some(needs.split(',').map(str::to_owned).collect());
                }
                ("--", _) => is_for_harness = true,
                (_, value) if is_for_harness => args.harness.push((name.to_owned(), value)),
                ("-p" | "--package", Some(package)) => args.packages.push(package),
                // These are passed where needed, and cargo accepts them only once.
                ("--workspace" | "--all-features" | "--no-fail-fast", _) => {}
                (_, value) => args.cargo.push((name.to_owned(), value)),
            }
        }
        if !args.is_full_run() {
            args.tiers = args.tiers.max(Tiers::FirstTwo);
        }
        Ok(args)
    }

    /// Returns whether there are no arguments for cargo or the test binaries.
    pub(super) fn is_full_run(&self) -> bool {
        self.packages.is_empty() && self.cargo.is_empty() && self.harness.is_empty()
    }

    /// Returns whether `-p` is absent or names `package`.
    pub(super) fn selects(&self, package: &str) -> bool {
        self.packages.is_empty() || self.packages.iter().any(|name| name == package)
    }

    /// Returns whether the run builds only the crates that `-p` names.
    pub(super) fn has_packages(&self) -> bool {
        !self.packages.is_empty()
    }

    pub(super) fn profile(&self) -> Profile {
        if self.tiers == Tiers::All { Profile::Thorough } else { Profile::Dev }
    }

    /// Returns whether the user has chosen a profile. Cargo accepts only one.
    fn has_own_profile(&self) -> bool {
        let is_profile =
            |flag: &str| matches!(flag, "-r" | "--release") || flag.starts_with("--profile");
        self.cargo.iter().any(|(flag, _)| is_profile(flag))
    }

    /// Returns the arguments that select packages and features. Every phase uses them, so that all share one build.
    pub(super) fn packages(&self) -> Vec<&str> {
        let mut words = Vec::from_iter(self.packages.iter().flat_map(|package| ["-p", package]));
        if words.is_empty() {
            words.push("--workspace");
        }
        words.push("--all-features");
        words
    }

    /// Returns the arguments that select what to build. `profile_flag` differs between cargo and nextest.
    fn build(&self, profile_flag: &'static str) -> Vec<&str> {
        let mut words = self.packages();
        match self.tiers {
            Tiers::First => {
                words.extend(tiers::FIRST_BINARIES.iter().flat_map(|name| ["--test", name]));
            }
            Tiers::ShortSecond | Tiers::Second | Tiers::FirstTwo => {}
            Tiers::All if self.has_own_profile() => {}
            Tiers::All => words.extend([profile_flag, self.profile().name()]),
        }
        words
    }

    /// Returns the arguments of `cargo test`.
    pub(super) fn for_cargo(&self) -> Vec<&str> {
        let mut words = vec!["--no-fail-fast"];
        words.extend(self.build("--profile"));
        words.extend(self.cargo.iter().flat_map(words_of));
        words.push("--");
        words.extend(self.harness.iter().flat_map(words_of));
        words.extend(self.tiers.for_harness());
        words
    }

    /// Returns the arguments of nextest that select what to build, and those that select what to run. The error is a
    /// flag that only `cargo test` understands.
    pub(super) fn for_nextest(&self) -> std::result::Result<[Vec<String>; 2], &str> {
        let mut build = self.build("--cargo-profile");
        let mut filters = vec!["--"];
        for arg in &self.cargo {
            match arg.0.as_str() {
                "--lib" | "--bin" | "--bins" | "--test" | "--tests" => build.extend(words_of(arg)),
                flag if flag.starts_with('-') => return Err(flag),
                filter => filters.push(filter),
            }
        }
        let emulated = ["--exact", "--ignored", "--include-ignored", "--skip"];
        for arg in &self.harness {
            match arg.0.as_str() {
                "--nocapture" | "--no-capture" => filters.push("--no-capture"),
                flag if flag.starts_with('-') && !emulated.contains(&flag) => return Err(flag),
                _ => filters.extend(words_of(arg)),
            }
        }
        filters.extend((self.tiers == Tiers::All).then_some("--include-ignored"));
        let run = self.tiers.filterset().into_iter().chain(filters.into_iter().map(str::to_owned));
        Ok([build.into_iter().map(str::to_owned).collect(), run.collect()])
    }
}

fn words_of((name, value): &Arg) -> impl Iterator<Item = &str> {
    [name.as_str()].into_iter().chain(value.as_deref())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Args> {
        Args::parse(&Vec::from_iter(text.split_whitespace().map(OsString::from)))
    }

    #[test]
    fn arguments_are_translated_for_cargo() {
        for (given, cargo) in [
            ("--all --no-fail-fast --expect-skips none", "--workspace --all-features --"),
            ("--thorough", "--workspace --all-features --profile thorough -- --include-ignored"),
            ("--thorough --release", "--workspace --all-features --release -- --include-ignored"),
            ("--doc -- --list", "--workspace --all-features --doc -- --list"),
            ("--package=a --test b -- c", "-p a --all-features --test b -- c"),
        ] {
            let found = parse(given).unwrap().for_cargo().join(" ");
            assert_eq!(found, format!("--no-fail-fast {cargo}"), "{given}");
        }
    }

    #[test]
    fn arguments_are_translated_for_nextest() {
        for (given, build, run) in [
            ("--all", "--workspace --all-features", "--"),
            ("-p a --test=b c", "-p a --all-features --test b", "-- c"),
            (
                "-p a --lib b --thorough",
                "-p a --all-features --cargo-profile thorough --lib",
                "-- b --include-ignored",
            ),
            (
                "a -- --exact --skip=b --nocapture",
                "--workspace --all-features",
                "-- a --exact --skip b --no-capture",
            ),
        ] {
            let found = parse(given).unwrap().for_nextest().unwrap().map(|words| words.join(" "));
            assert_eq!(found, [build, run], "{given}");
        }
        for (given, flag) in [("--doc", "--doc"), ("-j 1", "-j"), ("-- --list", "--list")] {
            assert_eq!(parse(given).unwrap().for_nextest(), Err(flag));
        }
    }

    #[test]
    fn a_selection_looks_in_the_first_two_tiers() {
        for (given, tiers) in [
            ("", Tiers::First),
            ("--expect-skips=none", Tiers::First),
            ("--rest-short", Tiers::ShortSecond),
            ("--rest", Tiers::Second),
            ("--all", Tiers::FirstTwo),
            ("-p a", Tiers::FirstTwo),
            ("--rest a_name", Tiers::FirstTwo),
            ("--thorough --all -p a", Tiers::All),
        ] {
            assert_eq!(parse(given).unwrap().tiers, tiers, "{given}");
        }
    }

    #[test]
    fn only_arguments_for_cargo_narrow_the_run() {
        let args = parse("--thorough --expect-skips=root,redis").unwrap();
        assert!(args.is_full_run() && args.selects("a"));
        assert_eq!(args.expected_skips.unwrap(), ["root", "redis"]);
        let args = parse("-p a").unwrap();
        assert!(!args.is_full_run() && args.selects("a") && !args.selects("b"));
        assert!(parse("-p").is_err());
    }
}
