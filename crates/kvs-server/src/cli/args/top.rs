//! The flags of `kvs top`.

use clap::Args;
use clap::builder::RangedU64ValueParser;
use kvs_frontend::parse::period::Period;
use kvs_frontend::status::top::KEYS_MAX;

#[derive(Debug, Args)]
pub(crate) struct TopArgs {
    /// Number of keys in each list, up to 1000
    #[arg(long, short = 'n', default_value_t = 10, value_name = "N")]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(1..=KEYS_MAX as u64))]
    pub(crate) limit: usize,
    /// Time between refreshes on a terminal
    #[arg(long, default_value = "2s", value_name = "TIME")]
    pub(crate) interval: Period,
    /// Print one report and exit, even on a terminal
    #[arg(long)]
    pub(crate) once: bool,
}
