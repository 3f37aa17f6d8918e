//! Arguments of `kvs dump save`, `list` and `verify`, and those that name an archive.

use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use kvs_frontend::parse::period::Period;
use kvs_transfer::location::Location;

use crate::s3_flags::{KeyArgs, S3Args};

/// The arguments that name one archive.
#[derive(Debug, Args)]
pub(crate) struct ArchiveArgs {
    /// The archive: a file, a FIFO, `-` for stdin or stdout, or s3://BUCKET/KEY
    #[arg(value_parser = location_parser())]
    pub(crate) location: Location,
    #[command(flatten)]
    pub(crate) s3: S3Args,
    #[command(flatten)]
    pub(crate) keys: KeyArgs,
}

#[derive(Debug, Args)]
pub(crate) struct SaveArgs {
    #[command(flatten)]
    pub(crate) archive: ArchiveArgs,
    /// Don't block writes on a cluster that cannot take snapshots; its backup is then not point-in-time
    #[arg(long)]
    pub(crate) online: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ListBackupsArgs {
    /// A directory, or s3://BUCKET/PREFIX
    #[arg(value_parser = location_parser())]
    pub(crate) location: Location,
    #[command(flatten)]
    pub(crate) s3: S3Args,
    #[command(flatten)]
    pub(crate) keys: KeyArgs,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// An archive (a file, a FIFO, `-` for stdin, or s3://BUCKET/KEY), or the directory or s3://BUCKET/PREFIX of a
    /// continuous backup
    #[arg(value_parser = location_parser())]
    pub(crate) location: Location,
    /// Check only this cluster's continuous backup; `kvs dump list` shows the ids [default: all clusters]
    #[cfg(feature = "server")]
    #[arg(long, value_name = "ID")]
    pub(crate) cluster: Option<String>,
    /// Accept an unresolved fork, and apply --max-age to the side that has this chain. Both sides are still read
    #[cfg(feature = "server")]
    #[arg(long, value_name = "N")]
    pub(crate) chain: Option<u64>,
    /// Fail if the newest time that can be restored is older than this, e.g. 5m or 26h
    #[arg(long, value_name = "DURATION")]
    pub(crate) max_age: Option<Period>,
    #[command(flatten)]
    pub(crate) s3: S3Args,
    #[command(flatten)]
    pub(crate) keys: KeyArgs,
}

pub(super) fn location_parser() -> impl TypedValueParser<Value = Location> {
    PathBufValueParser::new().try_map(Location::parse)
}
