//! Arguments of `kvs demo`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::demo::season::Season;
use crate::common::paths;

/// The matches to load and the report to print.
#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// Team to show matches and rank for [default: the league leader]
    #[arg(long)]
    pub(crate) team: Option<String>,

    /// Division to show the table for [default: the team's division, or English Premier League]
    #[arg(long)]
    pub(crate) division: Option<String>,

    /// Season to show, e.g. 2015/16, 2015-16 or 2015 [default: the latest, or 2015/16]
    #[arg(long)]
    pub(crate) season: Option<Season>,

    /// JSON, JSON Lines or CSV file of matches, with the fields date, division, home_team, away_team, home_score,
    /// away_score and optionally season [default: the built-in data set]
    #[arg(long, value_name = "PATH", value_parser = paths::parser())]
    pub(crate) file: Option<PathBuf>,
}
