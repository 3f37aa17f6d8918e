//! Arguments of `kvs file`.

use std::path::PathBuf;

use clap::Subcommand;

use crate::common::paths;

#[derive(Debug, Subcommand)]
pub(crate) enum FileCommand {
    /// Stores PATH as the file NAME, in place of the one that is there
    Put {
        /// The directory in the store
        dir: String,
        /// The file in the store
        name: String,
        /// Where to read the bytes; - for the standard input
        path: PathBuf,
    },
    /// Adds the bytes of PATH to the end of the file NAME
    Append {
        /// The directory in the store
        dir: String,
        /// The file in the store
        name: String,
        /// Where to read the bytes; - for the standard input
        path: PathBuf,
    },
    /// Writes the bytes of the file NAME, as they are
    Get {
        /// The directory in the store
        dir: String,
        /// The file in the store
        name: String,
        /// Where to, instead of the standard output
        #[arg(short, long, value_name = "PATH", value_parser = paths::parser())]
        output: Option<PathBuf>,
    },
    /// Prints the names and sizes of files
    Ls {
        /// The directory in the store
        dir: String,
        /// Only names that begin with this
        #[arg(default_value = "")]
        prefix: String,
    },
    /// Prints what is known of a file
    Stat {
        /// The directory in the store
        dir: String,
        /// The file in the store
        name: String,
    },
    /// Removes a file and its bytes
    Rm {
        /// The directory in the store
        dir: String,
        /// The file in the store
        name: String,
    },
    /// Deletes what replaced files and broken uploads left behind
    Cleanup {
        /// The directory in the store
        dir: String,
    },
}
