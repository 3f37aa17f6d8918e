//! Arguments of `kvs dump save` and `kvs dump list`, and those that name an archive.

use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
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

pub(super) fn location_parser() -> impl TypedValueParser<Value = Location> {
    PathBufValueParser::new().try_map(Location::parse)
}
