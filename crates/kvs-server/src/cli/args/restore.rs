//! Arguments of `kvs dump load`.

use clap::Args;

use super::ArchiveArgs;

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    pub(crate) archive: ArchiveArgs,
    /// Restore a continuous backup as of TIME: `latest`, 2026-05-30T19:00:00Z, Unix milliseconds, or @ and Unix
    /// seconds. LOCATION is then the directory or S3 prefix that the cluster has in --backup-to
    #[cfg(feature = "server")]
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<super::UntilArg>,
    /// The cluster's id from `kvs dump list`, if the location has the backups of several clusters
    #[cfg(feature = "server")]
    #[arg(long, value_name = "ID", requires = "until")]
    pub(crate) cluster: Option<String>,
    /// A chain from `kvs dump list`, to choose its side of a fork
    #[cfg(feature = "server")]
    #[arg(long, value_name = "N", requires = "until")]
    pub(crate) chain: Option<u64>,
    /// Restore only this key, in the database of --db. For the search index X, pass search/X
    #[arg(long, conflicts_with = "prefix")]
    pub(crate) name: Option<String>,
    /// Restore only the keys that start with this prefix, in the database of --db
    #[arg(long)]
    pub(crate) prefix: Option<String>,
    /// DANGER: first delete all current data, or the part that --name or --prefix selects; confirm with
    /// --delete-current-data
    #[arg(long)]
    pub(crate) replace: bool,
    /// Confirm that --replace may delete data that is not in the archive
    #[arg(long, requires = "replace")]
    pub(crate) delete_current_data: bool,
    /// Load the whole archive on top of the current data. Keys that the archive lacks stay, so a later transaction may
    /// be undone only in part
    #[arg(long, conflicts_with = "replace")]
    pub(crate) merge: bool,
    /// Replace the cluster's users with the archive's, which brings back removed users and old passwords. Without
    /// this flag, only a cluster that has never had users gets the archive's
    #[arg(long, conflicts_with = "keep_users")]
    pub(crate) replace_users: bool,
    /// Don't restore the archive's users, even into a cluster that has never had users
    #[arg(long)]
    pub(crate) keep_users: bool,
}

impl RestoreArgs {
    /// Returns whether only a part of the archive is restored.
    pub(crate) fn is_partial(&self) -> bool {
        self.name.is_some() || self.prefix.is_some()
    }
}
