//! Arguments of `kvs sorted`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum SortedCommand {
    /// Adds VALUE; nothing changes if it is there
    Insert {
        /// The sorted set
        id: String,
        /// Up to 1,000 bytes; - for the standard input
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Removes VALUE
    Remove {
        /// The sorted set
        id: String,
        /// The value; - for the standard input
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Prints all values in order
    Flatten {
        /// The sorted set
        id: String,
        /// Prints no more than this many
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
        /// From the highest down
        #[arg(long)]
        descending: bool,
    },
    /// Prints how many values there are
    Len {
        /// The sorted set
        id: String,
    },
}
