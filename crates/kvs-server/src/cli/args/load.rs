//! Arguments of `kvs load`.

use std::path::PathBuf;

use clap::Args;

use crate::common::paths;
use crate::common::period::Period;

/// What to load, and how.
#[derive(Debug, Args)]
pub(crate) struct LoadArgs {
    /// Matches to load, as JSON, JSON Lines or CSV with the fields date, division, home_team,
    /// away_team, home_score, away_score and, if need be, season [default: those in this program]
    #[arg(long, value_name = "PATH", value_parser = paths::parser())]
    pub(crate) file: Option<PathBuf>,
    /// How many connections load at once
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) clients: u16,
    /// How long to try for each record, as in 60s or 500ms
    #[arg(long, value_name = "TIME", default_value = "60s")]
    pub(crate) patience: Period,
    /// Reads every record back afterwards and compares
    #[arg(long)]
    pub(crate) verify: bool,
    /// Writes the keys of acknowledged records to this file, one a line, as they come
    #[arg(long, value_name = "FILE", value_parser = paths::parser())]
    pub(crate) acknowledged: Option<PathBuf>,
}
