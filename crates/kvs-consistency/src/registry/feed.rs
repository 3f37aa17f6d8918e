//! The feed commands that the outbox sends.

use kvs_core::codec::Bytes;
use kvs_feed::FeedCommand;
pub(crate) use kvs_feed::FeedPage;
use kvs_sort::board::{BoardCommand, closings_feed};

use super::Command;

impl Command {
    /// Returns the command that adds an encoded entry to a feed.
    pub(crate) fn add_to_feed(entry: Bytes) -> Self {
        Self::Feed(FeedCommand::Add { entry })
    }

    /// Returns the feed to which the entity `name` will write once this command has declared it.
    pub(crate) fn declared_feed(&self, name: &[u8]) -> Option<Vec<u8>> {
        let Self::Board(BoardCommand::Declare { rules }) = self else { return None };
        rules.has_closings().then(|| closings_feed(name))
    }

    /// Returns the query for a [`FeedPage`] with a feed's newest entry.
    pub(crate) fn newest_in_feed() -> Self {
        Self::Feed(FeedCommand::Page { from: None, limit: 1 })
    }
}
