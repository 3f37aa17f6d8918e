//! Arguments of `kvs file`.

use std::path::PathBuf;

use clap::Subcommand;
use kvs_terminal::paths;

#[derive(Debug, Subcommand)]
pub(crate) enum FileCommand {
    /// Upload PATH as the file NAME, replacing any existing file
    Put {
        /// Directory in the store
        dir: String,
        /// File name in that directory
        name: String,
        /// Local file to read, or - for stdin
        path: PathBuf,
    },
    /// Append the contents of PATH to the existing file NAME
    Append {
        /// Directory in the store
        dir: String,
        /// File name in that directory
        name: String,
        /// Local file to read, or - for stdin
        path: PathBuf,
    },
    /// Download the file NAME
    Get {
        /// Directory in the store
        dir: String,
        /// File name in that directory
        name: String,
        /// Write to this path instead of stdout
        #[arg(short, long, value_name = "PATH", value_parser = paths::parser())]
        output: Option<PathBuf>,
    },
    /// List the size in bytes and the name of each file
    Ls {
        /// Directory in the store
        dir: String,
        /// List only names with this prefix
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
    },
    /// Print a file's size, and when it was created and modified
    Stat {
        /// Directory in the store
        dir: String,
        /// File name in that directory
        name: String,
    },
    /// Delete a file
    Rm {
        /// Directory in the store
        dir: String,
        /// File name in that directory
        name: String,
    },
    /// Garbage-collect the chunks of replaced files and aborted uploads
    Cleanup {
        /// Directory in the store
        dir: String,
    },
}
