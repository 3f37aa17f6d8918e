//! Arguments of `kvs feed`.

use clap::Subcommand;

use super::IdArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum FeedCommand {
    /// Append VALUE to a feed and print its entry ID (EID)
    Add {
        /// Feed name
        id: String,
        /// Value of up to 16,383 KiB, or - for stdin
        #[arg(allow_hyphen_values = true)]
        value: String,
        #[command(flatten)]
        once: IdArgs,
    },
    /// Print all entries with their IDs, newest first
    All {
        /// Feed name
        id: String,
        /// Start at this entry
        #[arg(long, value_name = "EID")]
        from: Option<u64>,
        /// Print at most N entries
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
    },
    /// Print new entries as they are added, until Ctrl-C
    Watch {
        /// Feed name
        id: String,
        /// Start with the entries newer than EID; 0 starts with the oldest
        #[arg(long, value_name = "EID")]
        after: Option<u64>,
    },
    /// Print the entry EID
    Get {
        /// Feed name
        id: String,
        /// Entry ID
        eid: u64,
    },
    /// Print the newest entry
    Head {
        /// Feed name
        id: String,
    },
    /// Print the next entry older than EID
    Next {
        /// Feed name
        id: String,
        /// Entry ID
        eid: u64,
    },
    /// Print the next entry newer than EID
    Prev {
        /// Feed name
        id: String,
        /// Entry ID
        eid: u64,
    },
    /// Print the number of entries
    Len {
        /// Feed name
        id: String,
    },
    /// Remove the entry EID
    Remove {
        /// Feed name
        id: String,
        /// Entry ID
        eid: u64,
    },
    /// Remove all entries older than EID and print the number removed
    RemoveAfter {
        /// Feed name
        id: String,
        /// Entry ID
        eid: u64,
    },
    /// Remove all entries and print the number removed
    Clear {
        /// Feed name
        id: String,
    },
    /// Garbage-collect the rows of removed entries and print the number deleted
    Cleanup {
        /// Feed name
        id: String,
    },
}
