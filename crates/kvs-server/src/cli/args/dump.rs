//! Arguments of `kvs dump`.

use std::path::PathBuf;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum DumpCommand {
    /// Saves the whole store to the zip file PATH
    ///
    /// The backup is point-in-time, and writes continue. Only a cluster that can't take snapshots (it has older nodes, or
    /// the backend fs or leveldb) refuses writes until the backup is done.
    Save {
        /// Replaced, if it is there, once the new one is whole
        path: PathBuf,
        /// Never refuses writes. A cluster that can't take snapshots is then not saved at one point in time
        #[arg(long)]
        online: bool,
    },
    /// Loads the zip file PATH, over what is in the store
    Load {
        /// Checked whole before anything is loaded
        path: PathBuf,
    },
}
