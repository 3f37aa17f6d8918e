//! Arguments of `kvs dump save` and `kvs dump list`.

use clap::Args;

use crate::common::location::{ArchiveArgs, Location, S3Args};

#[derive(Debug, Args)]
pub(crate) struct SaveArgs {
    #[command(flatten)]
    pub(crate) archive: ArchiveArgs,
    /// Never refuse writes. On a cluster that cannot take snapshots, the backup is then not point-in-time
    #[arg(long)]
    pub(crate) online: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ListBackupsArgs {
    /// A directory, or s3://BUCKET/PREFIX
    #[arg(value_parser = Location::parser())]
    pub(crate) location: Location,
    #[command(flatten)]
    pub(crate) s3: S3Args,
}
