//! Arguments of `kvs timeline`.

use clap::{Args, Subcommand};
use kvs::timeline::TimelineCursor;
use kvs_frontend::types::timeline::COUNT_DEFAULT;

#[derive(Debug, Subcommand)]
pub(crate) enum TimelineCommand {
    /// Follow feeds and print how many were added; a timeline can follow up to 4,000
    Follow {
        /// Timeline name
        name: String,
        /// Feed names; the feeds don't have to exist
        #[arg(required = true, value_name = "FEED")]
        feeds: Vec<String>,
    },
    /// Unfollow feeds and print how many were removed
    Unfollow {
        /// Timeline name
        name: String,
        /// Feed names
        #[arg(required = true, value_name = "FEED")]
        feeds: Vec<String>,
    },
    /// Print the followed feeds, sorted by name
    Following {
        /// Timeline name
        name: String,
    },
    /// Print a page of entries from the followed feeds, newest first
    ///
    /// Each line has the cursor, feed, entry ID, time, key, revision and value of an entry.
    Page {
        /// Timeline name
        name: String,
        #[command(flatten)]
        page: PageArgs,
    },
    /// Print a page of entries from the given feeds, newest first, without storing a timeline
    ///
    /// Each line has the cursor, feed, entry ID, time, key, revision and value of an entry.
    Merge {
        /// Feed names
        #[arg(required = true, value_name = "FEED")]
        feeds: Vec<String>,
        #[command(flatten)]
        page: PageArgs,
    },
    /// Mark the entries up to CURSOR as read; the read marker never moves back
    Mark {
        /// Timeline name
        name: String,
        /// Cursor of the newest entry that was read; required unless --all is given
        #[arg(required_unless_present = "all")]
        cursor: Option<TimelineCursor>,
        /// Mark all entries as read
        #[arg(long, conflicts_with = "cursor")]
        all: bool,
    },
    /// Print the read marker, which is the cursor of the newest entry that was read
    Marker {
        /// Timeline name
        name: String,
    },
    /// Print the number of entries newer than the read marker; 1000 means 1,000 or more
    Unread {
        /// Timeline name
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PageArgs {
    /// Print at most N entries
    #[arg(long, visible_alias = "count", value_name = "N", default_value_t = COUNT_DEFAULT)]
    pub(crate) limit: usize,
    /// Print the next page: pass the cursor of the last entry on the previous page
    #[arg(long)]
    pub(crate) cursor: Option<TimelineCursor>,
}
