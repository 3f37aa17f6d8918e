//! Timeline commands.

use kvs_core::codec::Bytes;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{Access, Context, Operation, Output};
use kvs_core::limits::at_most;
use kvs_core::{DbaError, Result};
use serde::{Deserialize, Serialize};

use super::{FOLLOWS_MAX, Header, TimelineCursor, follow, following, mark, marker, unfollow};

/// A command or query on a timeline's follow set or read marker. See the [module](super) for an example.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TimelineCommand {
    /// Returns the followed feeds as a sorted list of [`Bytes`].
    Following,
    /// Returns the read marker as an optional [`TimelineCursor`].
    Marker,
    /// Follows feeds. Returns the number of new ones (`u64`).
    Follow {
        /// The names of the feeds, which don't have to exist.
        feeds: Vec<Bytes>,
    },
    /// Unfollows feeds. Returns the number that were followed (`u64`).
    Unfollow {
        /// The names of the feeds.
        feeds: Vec<Bytes>,
    },
    /// Moves the read marker forward. Returns whether it moved.
    Mark {
        /// The position of the newest entry that was read.
        cursor: TimelineCursor,
    },
}

impl Operation for TimelineCommand {
    const TYPE: &'static str = super::TYPE;
    const LAYOUT: Option<RowLayout> = Some(Header::LAYOUT);
    type Error = DbaError;

    fn access(&self) -> Access {
        match self {
            Self::Following => Access::ReadSnapshot,
            Self::Marker => Access::ReadRow,
            Self::Follow { .. } | Self::Unfollow { .. } | Self::Mark { .. } => Access::Write,
        }
    }

    async fn apply(self, context: Context<'_>) -> Result<Output> {
        if let Self::Follow { feeds } | Self::Unfollow { feeds } = &self {
            at_most("feeds at once", feeds.len(), FOLLOWS_MAX)?;
        }
        let rows = &context.into_rows();
        Ok(match self {
            Self::Following => Output::new(following(rows).await?),
            Self::Marker => Output::new(marker(rows).await?),
            Self::Follow { feeds } => Output::new(follow(rows, feeds.into_iter().collect()).await?),
            Self::Unfollow { feeds } => {
                Output::new(unfollow(rows, feeds.into_iter().collect()).await?)
            }
            Self::Mark { cursor } => Output::new(mark(rows, cursor).await?),
        })
    }
}
