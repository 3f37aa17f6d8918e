//! Arguments of `kvs load`.

use std::path::PathBuf;

use clap::Args;
use kvs_frontend::parse::period::Period;
use kvs_terminal::paths;

/// The matches to load and the retry policy.
#[derive(Debug, Args)]
pub(crate) struct LoadArgs {
    /// JSON, JSON Lines or CSV file of matches, with the fields date, division, home_team, away_team, home_score,
    /// away_score and optionally season [default: the built-in data set]
    #[arg(long, value_name = "PATH", value_parser = paths::parser())]
    pub(crate) file: Option<PathBuf>,
    /// Number of concurrent connections
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) clients: u16,
    /// How long to retry each record, e.g. 60s or 500ms
    #[arg(long, value_name = "TIME", default_value = "60s")]
    pub(crate) patience: Period,
    /// Read every record back after loading and compare it
    #[arg(long)]
    pub(crate) verify: bool,
    /// Write the key of each acknowledged record to this file, one per line, during the load
    #[arg(long, value_name = "FILE", value_parser = paths::parser())]
    pub(crate) acknowledged: Option<PathBuf>,
}
