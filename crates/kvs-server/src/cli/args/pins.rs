//! Arguments of `kvs dump pin` and `kvs dump unpin`.

use clap::Args;
use kvs_frontend::parse::period::Period;
use kvs_transfer::location::Location;

use super::backups::location_parser;
use crate::s3_flags::S3Args;

/// The arguments that name one scheduled backup.
#[derive(Debug, Args)]
pub(crate) struct ScheduledArchiveArgs {
    /// A scheduled backup, as `kvs dump list` shows it: a file, or s3://BUCKET/KEY
    #[arg(value_name = "ARCHIVE", value_parser = location_parser())]
    pub(crate) location: Location,
    #[command(flatten)]
    pub(crate) s3: S3Args,
}

#[derive(Debug, Args)]
pub(crate) struct PinArgs {
    /// Let the pin expire after this time, e.g. 30d [default: never]
    #[arg(long = "for", value_name = "DURATION")]
    pub(crate) period: Option<Period>,
    #[command(flatten)]
    pub(crate) archive: ScheduledArchiveArgs,
}
