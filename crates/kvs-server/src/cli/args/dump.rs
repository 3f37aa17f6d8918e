//! Arguments of `kvs dump`.

use clap::Subcommand;

use super::{ArchiveArgs, ListBackupsArgs, RestoreArgs, SaveArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum DumpCommand {
    /// Back up the whole store, with all databases, to a zip archive in a file, a pipe or S3
    ///
    /// The backup is a point-in-time snapshot, and writes continue. A cluster that uses the fs or leveldb backend
    /// cannot take snapshots. It refuses writes until the backup is done, unless you add --online.
    ///
    /// An existing archive is replaced only when the new one is complete. For a pipe or S3, the archive is first written
    /// to TMPDIR. S3 credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
    Save(SaveArgs),
    /// List the archives in a directory or under an S3 prefix, oldest first
    List(ListBackupsArgs),
    /// Show a cluster's backup schedule, its last successful backup and its last failure; needs --connect
    #[cfg(feature = "server")]
    Status,
    /// Verify an archive, and then restore all or part of it
    ///
    /// Restored keys overwrite those with the same names, and other data stays unless you add --replace. An archive from a
    /// pipe or S3 is first copied to TMPDIR. If a restore is interrupted, run it again.
    Load(RestoreArgs),
    /// Read a whole archive, check it for damage, and show what it holds; needs no store
    Verify(ArchiveArgs),
    /// Make a cluster writable again after an interrupted `kvs dump load --replace`, keeping the partly restored data
    Abort,
}
