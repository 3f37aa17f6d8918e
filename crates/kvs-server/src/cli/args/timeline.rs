//! Arguments of `kvs timeline`.

use clap::{Args, Subcommand};
use kvs::timeline::TimelineCursor;
use kvs_frontend::types::timeline::COUNT_DEFAULT;

#[derive(Debug, Subcommand)]
pub(crate) enum TimelineCommand {
    /// Follow feeds and print how many are new; a timeline follows up to 4,000
    Follow {
        /// Timeline name
        name: String,
        /// Feed names; the feeds don't have to exist
        #[arg(required = true, value_name = "FEED")]
        feeds: Vec<String>,
    },
    /// Unfollow feeds and print how many were followed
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
    /// Print entries of the followed feeds, newest first: cursor, feed, entry ID, time, key, revision and value
    Page {
        /// Timeline name
        name: String,
        #[command(flatten)]
        page: PageArgs,
    },
    /// Like page, for the given feeds instead of a stored timeline
    Merge {
        /// Feed names
        #[arg(required = true, value_name = "FEED")]
        feeds: Vec<String>,
        #[command(flatten)]
        page: PageArgs,
    },
    /// Move the read marker forward to CURSOR; it never moves back
    Mark {
        /// Timeline name
        name: String,
        /// Cursor of the newest entry that was read
        #[arg(required_unless_present = "all")]
        cursor: Option<TimelineCursor>,
        /// Mark all entries as read
        #[arg(long, conflicts_with = "cursor")]
        all: bool,
    },
    /// Print the read marker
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
    /// Continue after the entry with this cursor
    #[arg(long)]
    pub(crate) cursor: Option<TimelineCursor>,
}
