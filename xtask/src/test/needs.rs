//! Installs what the selected tests need, and nothing else.

use std::env;
use std::path::PathBuf;

use super::args::Args;
use super::tiers::Tiers;
use crate::cargo::{Metadata, cargo};
use crate::releases;
use crate::setup::servers::{NGINX, SEAWEEDFS};
use crate::setup::{self, libraries, packaging, redis};
use crate::sh::{self, Error, Result};

/// The seed variables of property tests. They default to a fixed seed, so that runs are reproducible.
const SEEDS: [&str; 2] = ["PROPTEST_RNG_SEED", "BOLERO_RANDOM_SEED"];

/// Environment variables for the tests.
pub(super) type Variables = Vec<(&'static str, PathBuf)>;

/// A program or library without which some tests are skipped. The first tier needs none.
struct Tool {
    name: &'static str,
    /// The environment variable that tells the tests where it is.
    variable: &'static str,
    /// The crates whose tests use it.
    packages: &'static [&'static str],
    install: fn(&Metadata) -> Result<PathBuf>,
}

const TOOLS: [Tool; 5] = [
    Tool {
        name: "Redis",
        variable: redis::SERVER_VARIABLE,
        packages: &["kvs-redis", "kvs-server"],
        install: redis::ready,
    },
    Tool {
        name: "the client libraries",
        variable: libraries::DIR_VARIABLE,
        packages: &["kvs-server"],
        install: libraries::ready,
    },
    Tool {
        name: "SeaweedFS",
        variable: SEAWEEDFS.variable,
        packages: &["kvs-server"],
        install: |metadata| SEAWEEDFS.ready(metadata),
    },
    Tool {
        name: "nginx",
        variable: NGINX.variable,
        packages: &["kvs-http"],
        install: |metadata| NGINX.ready(metadata),
    },
    Tool {
        name: "the packaging tools",
        variable: packaging::PATH_VARIABLE,
        packages: &["kvs-server"],
        install: packaging::ready,
    },
];

impl Tool {
    fn is_needed(&self, args: &Args) -> bool {
        args.tiers != Tiers::First && self.packages.iter().any(|package| args.selects(package))
    }
}

/// Installs what the tests need, and returns the variables that tell them where it is.
pub(super) fn install(metadata: &Metadata, args: &Args) -> Result<Variables> {
    if links_rocksdb(args)? {
        // The thorough tests check the build that we ship.
        let build = if args.tiers == Tiers::All { setup::Build::Own } else { setup::Build::Any };
        setup::ready(metadata, build)?;
    }
    let unset = SEEDS.into_iter().filter(|seed| env::var_os(seed).is_none());
    let mut variables: Variables = unset.map(|seed| (seed, "1".into())).collect();
    for Tool { name, variable, install, .. } in TOOLS.iter().filter(|tool| tool.is_needed(args)) {
        match install(metadata) {
            Ok(path) => variables.push((variable, path)),
            Err(Error::Message(why)) => eprintln!("warning: cannot install {name}: {why}"),
            Err(Error::Exit(_)) => eprintln!("warning: cannot install {name}"),
        }
    }
    if args.selects("kvs-server") && args.tiers != Tiers::First {
        setup::shell_tools::ready()?;
    }
    if args.selects("kvs-server") && args.tiers == Tiers::All {
        variables.push((releases::VARIABLE, releases::ready(metadata)?));
        libraries::sidekiq();
        variables.extend(setup::import_sources::ready(metadata)?);
        variables.extend(setup::openapi_generator::ready(metadata)?);
    }
    Ok(variables)
}

fn links_rocksdb(args: &Args) -> Result<bool> {
    let tree = sh::read(cargo(["tree", "--prefix", "none"]).args(args.packages()))?;
    Ok(tree.lines().any(|line| line.starts_with("librocksdb-sys ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_needs_of_the_selected_tests_are_installed() {
        for (given, rocksdb, tools) in [
            ("-p kvs-sort", false, &[][..]),
            ("-p kvs-core", true, &[]),
            ("--expect-skips none", true, &[]),
            ("-p kvs-http -p kvs-core", true, &["nginx"]),
        ] {
            let args = Args::parse(&Vec::from_iter(given.split(' ').map(Into::into))).unwrap();
            let needed = TOOLS.iter().filter(|tool| tool.is_needed(&args)).map(|tool| tool.name);
            assert_eq!(Vec::from_iter(needed), tools, "{given}");
            assert_eq!(links_rocksdb(&args), Ok(rocksdb), "{given}");
        }
    }
}
