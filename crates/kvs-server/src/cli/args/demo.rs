//! Arguments of `kvs demo`.

use std::path::PathBuf;

use clap::Args;
use kvs_demo::Query;
#[cfg(feature = "server")]
use kvs_frontend::parse::period::Period;
use kvs_terminal::paths;

#[cfg(feature = "server")]
use crate::serve::Listen;

/// The matches to load and the report to print.
#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    #[command(flatten)]
    pub(crate) query: Query,

    /// JSON, JSON Lines or CSV file of matches, with the fields date, division, home_team, away_team, home_score,
    /// away_score and optionally season [default: the built-in data set]
    #[arg(long, value_name = "PATH", value_parser = paths::parser())]
    pub(crate) file: Option<PathBuf>,

    /// Load the matches into a node that keeps running, with the web console and the Redis port
    #[cfg(feature = "server")]
    #[arg(long, group = "node")]
    pub(crate) serve: bool,

    /// Replay a season on a new node, or on the cluster in --connect, and print the address of a page that shows it
    /// live
    #[cfg(feature = "server")]
    #[arg(long, group = "node", conflicts_with = "team")]
    pub(crate) live: bool,

    /// Time between two results of the live demo [default: 400ms]
    #[cfg(feature = "server")]
    #[arg(long, requires = "live", conflicts_with = "serve", value_name = "TIME")]
    pub(crate) pace: Option<Period>,

    /// Listen address for HTTP, with --serve or --live [default: 127.0.0.1:8343]
    #[cfg(feature = "server")]
    #[arg(long, requires = "node", value_name = "ADDRESS")]
    pub(crate) http_addr: Option<Listen>,

    /// Listen address for the Redis protocol, with --serve [default: 127.0.0.1:6380]
    #[cfg(feature = "server")]
    #[arg(long, requires = "node", conflicts_with = "live", value_name = "ADDRESS")]
    pub(crate) resp_addr: Option<Listen>,
}
