//! The commands by which each type is cleared and cleaned up.

use kvs_core::codec::Raw;
use kvs_feed::Feed;
use kvs_sort::table::Table;
use kvs_sort::{Leaderboard, SortedSet};

use super::{Command, FeedCommand, HashCommand, LeaderboardCommand, SortedCommand, TableCommand};

/// How an entity of a type that clears in constant time is emptied.
pub(crate) struct Lifecycle {
    /// Removes all items, and is answered with their number.
    pub(crate) clear: Command,
    /// Deletes some rows of removed items, and is answered with their number and whether there are more.
    pub(crate) cleanup: Command,
}

impl Lifecycle {
    /// That of the type `kind`; `None` for types that are removed in another way.
    pub(crate) fn of(kind: &str) -> Option<Self> {
        let [clear, cleanup] = match kind {
            Feed::<Raw>::TYPE => [FeedCommand::Clear, FeedCommand::Cleanup].map(Command::Feed),
            SortedSet::<()>::TYPE => {
                [SortedCommand::Clear, SortedCommand::Cleanup].map(Command::Sorted)
            }
            Leaderboard::<()>::TYPE => {
                [LeaderboardCommand::Clear, LeaderboardCommand::Cleanup].map(Command::Leaderboard)
            }
            Table::TYPE => [TableCommand::Clear, TableCommand::Cleanup].map(Command::Table),
            _ => return None,
        };
        Some(Self { clear, cleanup })
    }
}

impl Command {
    /// Whether it may leave rows for the garbage collector, now or later.
    pub(crate) fn leaves_garbage(&self) -> bool {
        matches!(
            self,
            Self::Feed(
                FeedCommand::Remove { .. } | FeedCommand::RemoveAfter { .. } | FeedCommand::Clear
            ) | Self::Sorted(SortedCommand::Clear)
                | Self::Leaderboard(LeaderboardCommand::Clear)
                | Self::Table(TableCommand::Clear | TableCommand::DropIndex { .. })
                | Self::Hash(HashCommand::Expire { .. })
        )
    }
}
