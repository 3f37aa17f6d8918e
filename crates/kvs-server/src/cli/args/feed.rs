//! Arguments of `kvs feed`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum FeedCommand {
    /// Adds VALUE as the newest entry and prints its number
    Add {
        /// The feed
        id: String,
        /// Up to 16,383 KiB; - for the standard input
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Prints all entries, newest first, each with its number
    All {
        /// The feed
        id: String,
        /// Begins with this entry
        #[arg(long, value_name = "EID")]
        from: Option<u64>,
        /// Prints no more than this many
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
    },
    /// Prints each new entry as it comes, until Ctrl-C
    Watch {
        /// The feed
        id: String,
        /// Begins with the entries newer than this one; 0 for all
        #[arg(long, value_name = "EID")]
        after: Option<u64>,
    },
    /// Prints the entry EID
    Get {
        /// The feed
        id: String,
        /// The entry's number
        eid: u64,
    },
    /// Prints the newest entry
    Head {
        /// The feed
        id: String,
    },
    /// Prints the next older entry after EID
    Next {
        /// The feed
        id: String,
        /// An entry's number
        eid: u64,
    },
    /// Prints the next newer entry before EID
    Prev {
        /// The feed
        id: String,
        /// An entry's number
        eid: u64,
    },
    /// Prints how many entries there are
    Len {
        /// The feed
        id: String,
    },
    /// Removes the entry EID
    Remove {
        /// The feed
        id: String,
        /// The entry's number
        eid: u64,
    },
    /// Removes all entries older than EID and prints how many
    RemoveAfter {
        /// The feed
        id: String,
        /// An entry's number
        eid: u64,
    },
    /// Removes all entries and prints how many
    Clear {
        /// The feed
        id: String,
    },
    /// Deletes what removed entries left behind and prints how many
    Cleanup {
        /// The feed
        id: String,
    },
}
