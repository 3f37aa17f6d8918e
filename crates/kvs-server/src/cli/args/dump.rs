//! Arguments of `kvs dump`.

use std::path::PathBuf;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum DumpCommand {
    /// Back up the whole store, with all databases, to the zip file PATH
    ///
    /// The backup is a point-in-time snapshot, and writes continue. A cluster that cannot take snapshots (it has older
    /// nodes, or uses the fs or leveldb backend) refuses writes until the backup is done.
    Save {
        /// File to write; an existing file is replaced only when the new one is complete
        path: PathBuf,
        /// Never refuse writes. On a cluster that cannot take snapshots, the backup is then not point-in-time
        #[arg(long)]
        online: bool,
    },
    /// Restore the zip file PATH on top of the store's current contents
    Load {
        /// File to read; it is verified in full before anything is loaded
        path: PathBuf,
    },
}
