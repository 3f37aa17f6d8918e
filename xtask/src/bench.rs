//! `cargo xtask bench`: builds the benchmarks and runs one suite.

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

use clap::ValueEnum;

use crate::cargo::{Metadata, Profile, cargo};
use crate::releases;
use crate::setup::{self, conda, libraries, redis};
use crate::sh::{self, Error, Result};

/// The release in the baseline columns of `peers`, unless `--baseline` names a binary.
const BASELINE: &str = "058947e";
/// The benchmarks start servers from the `kvs` binary in their own directory, so both are built together.
const TARGETS: [&str; 8] =
    ["-p", "kvs-bench", "-p", "kvs-server", "--bin", "kvs-bench", "--bin", "kvs"];

/// A benchmark suite.
#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub(crate) enum Suite {
    /// Commands and HTTP calls on one node and on three, compared with Valkey, Kvrocks and an earlier release.
    Peers,
    /// The embedded store on each backend, compared with the raw engine.
    Embedded,
    /// Records on three nodes, compared with etcd and Redis if they are installed.
    Cluster,
    /// Feeds on three nodes, compared with etcd and Redis if they are installed.
    Entities,
    /// Job queues and the memory budget.
    Server,
    /// The same as `peers --rows scale`: one server with 1, 10 and 50 million keys.
    Scale,
    /// The rows of `peers` with scores and ranks, leagues, and live readers of a board.
    Boards,
    /// Server-sent events, timelines and retention, compared with Redis if it is installed.
    Live,
    /// A hot key, replacing and merging large rankings, and thousands of closings.
    MatchDay,
    /// Transactions across buckets, compared with the same work in one bucket and with an earlier release.
    Transactions,
    /// Rebalancing to a third node, compared with copying the same rows into raw RocksDB.
    Move,
    /// The cost of a continuous backup and of encryption, the speed of a replay, and moving to a standby.
    Shipping,
    /// Full-text search, compared with plain tantivy.
    Search,
    /// How evenly the ring places buckets, and how much data moves when nodes join or leave.
    RingPlacement,
}

/// Builds `kvs-bench`, installs what the suite needs, and runs the suite with `args`.
pub(crate) fn run(suite: Suite, args: &[OsString]) -> Result {
    let metadata = Metadata::load()?;
    let bench = metadata.program(Profile::Dist, "kvs-bench");
    // A binary that is too old refuses these arguments.
    let probe = ["transactions"];
    // The benchmark links the store, so every change to the store would otherwise rebuild it.
    let is_reused = !values(args, "--kvs").is_empty()
        && sh::ask(Command::new(&bench).args(probe).arg("--help")).is_some();
    if !is_reused {
        setup::ready(&metadata, setup::Build::Own)?;
        sh::run(cargo(["build", "--profile", Profile::Dist.name()]).args(TARGETS))?;
    }
    let mut command = Command::new(bench);
    command.args(suite.to_possible_value().as_ref().map(|it| it.get_name())).args(args);
    if args.iter().any(|arg| arg == "--help" || arg == "-h") {
        return sh::hand_over_to(&mut command);
    }
    if matches!(suite, Suite::Peers | Suite::Server | Suite::Scale | Suite::MatchDay)
        || (suite == Suite::Boards && selects(args, "--parts", "ranks"))
    {
        command.env("PATH", path_with_peers(&metadata, args)?);
    }
    if matches!(suite, Suite::Peers | Suite::Server) && selects(args, "--rows", "bullmq") {
        command.env(libraries::DIR_VARIABLE, libraries::ready(&metadata)?);
    }
    if suite == Suite::Peers && needs_baseline(args) {
        setup::ready(&metadata, setup::Build::Own)?;
        let baseline = releases::build(&metadata, BASELINE, Profile::Dist, &TARGETS)?;
        command.arg("--baseline").arg(baseline).args(["--baseline-profile", Profile::Dist.name()]);
    }
    if matches!(suite, Suite::Shipping | Suite::Transactions)
        && let Some(commit) = baseline_release(args)
    {
        setup::ready(&metadata, setup::Build::Own)?;
        // The last `--baseline` counts.
        command.arg("--baseline").arg(releases::build(&metadata, commit, Profile::Dist, &TARGETS)?);
    }
    sh::hand_over_to(&mut command)
}

/// Installs the selected servers that are missing, and returns a `PATH` that has them. Warns if an installation fails.
fn path_with_peers(metadata: &Metadata, args: &[OsString]) -> Result<OsString> {
    let mut path: Vec<_> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    let peers = [("valkey", "valkey-server"), ("kvrocks", "kvrocks"), ("redis", "redis-server")];
    for (column, binary) in peers {
        if !selects(args, "--columns", column) || setup::find(binary).is_some() {
            continue;
        }
        let installed = match column {
            "redis" => redis::ready(metadata),
            _ => conda::ready(metadata, binary, binary),
        };
        match installed {
            Ok(server) => path.extend(server.parent().map(Path::to_path_buf)),
            Err(Error::Message(why)) => eprintln!("warning: {why}"),
            Err(error) => return Err(error),
        }
    }
    env::join_paths(path).map_err(|e| Error::Message(format!("PATH can't be extended: {e}")))
}

/// Returns whether `--columns` names a baseline column whose binary `--baseline` doesn't give.
fn needs_baseline(args: &[OsString]) -> bool {
    let is_named = !values(args, "--columns").is_empty() && selects(args, "--columns", "baseline");
    is_named && values(args, "--baseline").is_empty()
}

/// Returns the commit that `--baseline` gives in place of a binary.
fn baseline_release(args: &[OsString]) -> Option<&str> {
    let given = values(args, "--baseline").pop();
    given.filter(|given| given.len() >= 7 && given.bytes().all(|it| it.is_ascii_hexdigit()))
}

/// Returns whether the list `flag` has an item that starts with `prefix`. An absent flag selects everything.
fn selects(args: &[OsString], flag: &str, prefix: &str) -> bool {
    let lists = values(args, flag);
    let mut items = lists.iter().flat_map(|list| list.split(','));
    lists.is_empty() || items.any(|item| item.starts_with(prefix))
}

/// Returns the values of `flag`, given as `--flag value` or `--flag=value`.
fn values<'a>(args: &'a [OsString], flag: &str) -> Vec<&'a str> {
    let words = args.iter().filter_map(|arg| arg.to_str()).flat_map(|arg| arg.splitn(2, '='));
    let pairs = words.clone().zip(words.skip(1));
    pairs.filter(|(name, _)| *name == flag).map(|(_, value)| value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_baseline_is_needed_only_for_its_columns() {
        for (line, expected) in [
            ("--rows get", false),
            ("--columns baseline-one --baseline kvs", false),
            ("--columns one,baseline-one", true),
            ("--columns one --columns=baseline-three", true),
            ("--columns=one,three --kvs baseline/kvs", false),
        ] {
            let args: Vec<_> = line.split(' ').map(OsString::from).collect();
            assert_eq!(needs_baseline(&args), expected, "{line}");
        }
    }

    #[test]
    fn only_a_commit_is_built() {
        for (line, expected) in [
            ("--only put", None),
            ("--baseline old/kvs", None),
            ("--only put --baseline 7b23f22", Some("7b23f22")),
        ] {
            let args: Vec<_> = line.split(' ').map(OsString::from).collect();
            assert_eq!(baseline_release(&args), expected, "{line}");
        }
    }
}
