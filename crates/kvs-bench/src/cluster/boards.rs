//! The `boards` suite: the rows of `peers` with scores and ranks.

use clap::Args;

use super::comparison::{self, Options, Row};
use crate::Result;

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Also measures ranks among tied scores.
    #[arg(long)]
    ties: bool,
    /// Accepted for compatibility: `--members` applies to three nodes too.
    #[arg(long = "cluster-members", hide = true)]
    _cluster_members: Option<u64>,
    /// Accepted for compatibility.
    #[arg(long = "quick", hide = true)]
    _quick: bool,
    #[command(flatten)]
    options: Options,
}

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    let mut rows = vec![Row::LeaderboardSet, Row::Zadd, Row::LeaderboardRank, Row::Rank];
    rows.extend(settings.ties.then_some(Row::RankTies));
    comparison::run(&settings.options, &rows)
}
