//! Arguments of `kvs demo`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::demo::season::Season;
use crate::common::paths;

/// Which matches to load, and what to show of them.
#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// Whose matches and rank to show [default: who leads the table]
    #[arg(long)]
    pub(crate) team: Option<String>,

    /// Whose table to show [default: the team's, or English Premier League]
    #[arg(long)]
    pub(crate) division: Option<String>,

    /// Which season's, as in 2015/16, 2015-16 or 2015 [default: the newest, or 2015/16]
    #[arg(long)]
    pub(crate) season: Option<Season>,

    /// Matches to load, as JSON, JSON Lines or CSV with the fields date, division, home_team,
    /// away_team, home_score, away_score and, if need be, season [default: those in this program]
    #[arg(long, value_name = "PATH", value_parser = paths::parser())]
    pub(crate) file: Option<PathBuf>,
}
