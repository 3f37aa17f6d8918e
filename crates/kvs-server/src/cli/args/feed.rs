//! Arguments of `kvs feed`.

use clap::{ArgGroup, Args, Subcommand};
use kvs::{Eid, EntryRef, FeedPosition};
use kvs_frontend::parse::period::Period;
use kvs_frontend::parse::time::Time;

use super::IdArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum FeedCommand {
    /// Append VALUE to a feed and print its entry ID (EID)
    Add {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        /// Value of up to 16,383 KiB, or - for stdin
        #[arg(allow_hyphen_values = true)]
        value: String,
        /// Key of the new entry. If an entry already has this key, print its ID and change nothing
        #[arg(long)]
        key: Option<String>,
        /// Fail unless EID is the last ID that the feed has assigned; 0 for a new feed
        #[arg(long, value_name = "EID")]
        if_head: Option<u64>,
        #[command(flatten)]
        once: IdArgs,
    },
    /// Replace the value of the entry with KEY, or append an entry if none has that key; print its ID and revision
    Put {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        /// Key of up to 512 bytes
        key: String,
        /// Value, or - for stdin
        #[arg(allow_hyphen_values = true)]
        value: String,
        #[command(flatten)]
        once: IdArgs,
    },
    /// Replace the value of an existing entry; print its ID and revision
    Edit {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        /// Entry ID, or its key with --key
        entry: String,
        /// Value, or - for stdin
        #[arg(allow_hyphen_values = true)]
        value: String,
        /// Treat ENTRY as a key instead of an entry ID
        #[arg(long)]
        key: bool,
        #[command(flatten)]
        once: IdArgs,
    },
    /// Print all entries with their IDs, newest first
    All {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        /// Start at this entry
        #[arg(long, value_name = "EID")]
        from: Option<u64>,
        /// Print at most N entries
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
        /// Only entries added at or after TIME: 2026-05-30, 2026-05-30T19:00:00Z, Unix milliseconds, or @ and Unix seconds
        #[arg(long, value_name = "TIME")]
        since: Option<Time>,
        /// Only entries added before TIME
        #[arg(long, value_name = "TIME")]
        until: Option<Time>,
        /// Print the oldest entry first
        #[arg(long)]
        oldest_first: bool,
        /// Also print each entry's time, key and revision
        #[arg(long, short)]
        long: bool,
    },
    /// Print new entries as they are added, until Ctrl-C; needs --connect
    Watch {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        /// Start with the entries newer than EID; 0 starts with the oldest
        #[arg(long, value_name = "EID")]
        after: Option<u64>,
    },
    /// Print adds, edits, removals and trims as they happen, until Ctrl-C; needs --connect
    ///
    /// Each change has a position. Pass the last one to --after to resume without a gap.
    #[command(group = ArgGroup::new("start"))]
    Changes {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        /// Resume after the change with this position
        #[arg(long, value_name = "POSITION", group = "start")]
        after: Option<FeedPosition>,
        /// Start with the N newest entries
        #[arg(long, value_name = "N", group = "start")]
        last: Option<u64>,
        /// Start with all entries
        #[arg(long, group = "start")]
        all: bool,
    },
    /// Print an entry
    Get {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        #[command(flatten)]
        entry: EntryArgs,
        /// Also print the entry's time, key and revision
        #[arg(long, short)]
        long: bool,
    },
    /// Print the newest entry
    Head {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
    },
    /// Print the next entry older than EID
    Next {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        /// Entry ID
        eid: u64,
    },
    /// Print the next entry newer than EID
    Prev {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        /// Entry ID
        eid: u64,
    },
    /// Print the number of entries
    Len {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
    },
    /// Print a feed's length, last assigned ID (head), retention, and the position of its latest change
    Info {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
    },
    /// Limit the number or age of the entries, and print how many this removes
    ///
    /// The new limits replace the old ones, so a limit that you omit is lifted.
    #[command(group = ArgGroup::new("limits").required(true).multiple(true))]
    Retain {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        /// Keep only the N newest entries
        #[arg(long, value_name = "N", group = "limits")]
        max_entries: Option<u64>,
        /// Keep each entry for this long, e.g. 90m or 7d
        #[arg(long, value_name = "TIME", group = "limits")]
        max_age: Option<Period>,
        /// Lift both limits, and keep all entries from now on
        #[arg(long, group = "limits", conflicts_with_all = ["max_entries", "max_age"])]
        all: bool,
    },
    /// Remove an entry
    Remove {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        #[command(flatten)]
        entry: EntryArgs,
        #[command(flatten)]
        once: IdArgs,
    },
    /// Remove all entries older than EID and print the number removed
    RemoveAfter {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
        /// Entry ID
        eid: u64,
    },
    /// Remove all entries and print the number removed
    Clear {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
    },
    /// Garbage-collect removed entries and print the number deleted
    Cleanup {
        /// Feed name
        #[arg(value_name = "NAME")]
        id: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct EntryArgs {
    /// Entry ID; required unless --key is given
    #[arg(required_unless_present = "key", conflicts_with = "key")]
    eid: Option<u64>,
    /// Select the entry by its key instead of EID
    #[arg(long)]
    key: Option<String>,
}

impl From<EntryArgs> for EntryRef {
    fn from(EntryArgs { eid, key }: EntryArgs) -> Self {
        eid.map_or_else(|| key.unwrap_or_default().into(), |eid| Eid(eid).into())
    }
}
