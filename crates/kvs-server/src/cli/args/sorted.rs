//! Arguments of `kvs sorted`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum SortedCommand {
    /// Add a value; does nothing if it is already in the set
    Insert {
        /// Sorted set name
        #[arg(value_name = "NAME")]
        id: String,
        /// Value of up to 1,000 bytes, or - for stdin
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Remove a value
    Remove {
        /// Sorted set name
        #[arg(value_name = "NAME")]
        id: String,
        /// Value to remove, or - for stdin
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Print all values in ascending order
    Flatten {
        /// Sorted set name
        #[arg(value_name = "NAME")]
        id: String,
        /// Print at most N values
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
        /// Print in descending order
        #[arg(long)]
        descending: bool,
    },
    /// Print the number of values
    Len {
        /// Sorted set name
        #[arg(value_name = "NAME")]
        id: String,
    },
}
