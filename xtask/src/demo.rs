//! `cargo xtask demo` and `cargo xtask try`: build and run the demo from a fresh checkout.

use std::ffi::{OsStr, OsString};
use std::process::Command;

use clap::ValueEnum;

use crate::backend::Backend;
use crate::cargo::{Metadata, Profile};
use crate::setup;
use crate::sh::{self, Error, Result};

/// The flags of the small `kvs-demo` binary. Any other flag needs `kvs`.
const SMALL_FLAGS: [&str; 8] =
    ["--team", "--division", "--season", "--data-dir", "--durability", "--json", "--help", "-h"];

/// Selects the small binary.
pub(crate) const SMALL: [&str; 2] = ["-p", "kvs-demo"];

const NOTICE: &str = "\
The demo runs on fjall, which is pure Rust. The first run takes under 3 minutes on two cores.
With --backend rocksdb it runs on RocksDB.";

/// Selects a server without C++, whose dependencies the tests reuse.
pub(crate) const SERVER: [&str; 4] = [
    "-pkvs-server",
    "-pxtask",
    "--no-default-features",
    "--features=fjall,search,server,like-tests",
];

const BEFORE_SERVER_BUILD: &str = "\
This server needs no C++. Its first build takes about 8 minutes on two cores.";

/// Starts a server with the demo's data.
pub(crate) fn serve(args: Vec<OsString>) -> Result {
    run(["--serve".into()].into_iter().chain(args).collect())
}

/// Builds the smallest binary that has the requested backend and flags, and runs its demo.
pub(crate) fn run(args: Vec<OsString>) -> Result {
    let (backend, args) = split(args)?;
    let metadata = Metadata::load()?;
    let kvs = |packages: &[&str]| -> Result<Command> {
        let mut kvs = Command::new(metadata.build(Profile::Dev, "kvs", packages)?);
        kvs.arg("demo");
        Ok(kvs)
    };
    let mut demo = if backend == Some(Backend::Rocksdb) {
        setup::ready(&metadata, setup::Build::Any)?;
        kvs(&["-p", "kvs-server"])?
    } else if args.iter().any(|arg| arg == "--serve" || arg == "--live") {
        eprintln!("{BEFORE_SERVER_BUILD}");
        kvs(&SERVER)?
    } else if needs_command_line(&args) {
        kvs(&["-p", "kvs-server", "--no-default-features", "--features", "fjall"])?
    } else {
        if backend.is_none() {
            eprintln!("{NOTICE}");
        }
        Command::new(metadata.build(Profile::Dev, "kvs-demo", &SMALL)?)
    };
    let backend = backend.unwrap_or(Backend::Fjall).name();
    sh::hand_over_to(demo.args(["--backend", backend]).args(args))
}

/// Returns whether `args` have a flag that the small binary lacks.
fn needs_command_line(args: &[OsString]) -> bool {
    args.iter().map(|arg| arg.to_string_lossy()).any(|arg| {
        let name = arg.split('=').next().unwrap_or_default();
        name.starts_with('-') && !SMALL_FLAGS.contains(&name)
    })
}

fn parse(name: &OsStr) -> Result<Backend> {
    let known = name.to_str().and_then(|name| Backend::from_str(name, false).ok());
    known.ok_or_else(|| {
        let name = name.display();
        Error::Message(format!("--backend {name}: the demo supports rocksdb and fjall"))
    })
}

/// Extracts `--backend` from any position, and returns the other arguments without a separating `--`.
fn split(args: Vec<OsString>) -> Result<(Option<Backend>, Vec<OsString>)> {
    let mut backend = None;
    let mut rest = Vec::new();
    let mut args = args.into_iter();
    while let Some(arg) = args.next() {
        if arg == "--backend" {
            let name = args.next().ok_or_else(|| "--backend needs a value".to_owned())?;
            backend = Some(parse(&name)?);
        } else if let Some(name) = arg.to_str().and_then(|arg| arg.strip_prefix("--backend=")) {
            backend = Some(parse(name.as_ref())?);
        } else if arg != "--" {
            rest.push(arg);
        }
    }
    Ok((backend, rest))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::cargo::cargo;

    #[test]
    fn the_backend_is_found_anywhere_and_the_rest_passes_through() {
        let (fjall, rocksdb) = (Some(Backend::Fjall), Some(Backend::Rocksdb));
        let cases: &[(&str, Option<Backend>, &str)] = &[
            ("", None, ""),
            ("--json --team Leeds", None, "--json --team Leeds"),
            ("--backend fjall", fjall, ""),
            ("--backend=fjall --json", fjall, "--json"),
            ("--season 2024 --backend fjall --json", fjall, "--season 2024 --json"),
            ("--file a.zip --backend=rocksdb", rocksdb, "--file a.zip"),
            ("--backend fjall -- --data-dir d", fjall, "--data-dir d"),
        ];
        for (given, backend, rest) in cases {
            let words = |text: &str| text.split_whitespace().map(OsString::from).collect();
            assert_eq!(split(words(given)), Ok((*backend, words(rest))), "{given}");
        }
    }

    #[test]
    fn only_other_flags_need_the_command_line() {
        for (given, expected) in [
            ("", false),
            ("--json --team Leeds --season=2015", false),
            ("--team Leeds --file a.csv", true),
            ("--db=1", true),
        ] {
            let args: Vec<_> = given.split_whitespace().map(OsString::from).collect();
            assert_eq!(needs_command_line(&args), expected, "{given}");
        }
    }

    #[test]
    fn the_tests_reuse_the_dependencies_of_the_server() {
        let trees = |selection: &[&str]| {
            let tree = ["tree", "--prefix=none", "--format={p} {f}"];
            sh::read(cargo(tree).args(selection)).unwrap().replace(" (*)", "")
        };
        let of_tests = trees(&["--workspace", "--all-features"]);
        let selected = trees(&[&SERVER[..], &["--edges=normal,build"]].concat());
        // The second tree is that of xtask, which is selected but not compiled.
        let (of_server, _) = selected.split_once("\nxtask ").unwrap();
        let third_party = of_server.lines().filter(|line| !line.starts_with("kvs"));
        let differs = |line: &&str| of_tests.lines().all(|other| other != *line);
        let differing = BTreeSet::from_iter(third_party.filter(differs));
        assert!(
            differing.is_empty(),
            "add the crates that change these features to `like-tests`: {differing:#?}"
        );
    }

    #[test]
    fn an_unknown_backend_is_named() {
        for (given, named) in [
            (vec!["--backend", "sled"], "--backend sled"),
            (vec!["--backend=sled"], "--backend sled"),
            (vec!["--json", "--backend"], "needs a value"),
        ] {
            let refused = split(given.into_iter().map(OsString::from).collect());
            assert!(matches!(&refused, Err(Error::Message(m)) if m.contains(named)), "{refused:?}");
        }
    }
}
