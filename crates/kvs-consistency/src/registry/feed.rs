//! The feed commands that the outbox sends.

use kvs_core::codec::Bytes;
use kvs_feed::FeedCommand;
pub(crate) use kvs_feed::FeedPage;

use super::Command;

impl Command {
    /// Returns the command that adds an encoded entry to a feed.
    pub(crate) fn add_to_feed(entry: Bytes) -> Self {
        Self::Feed(FeedCommand::Add { entry })
    }

    /// Returns the query for a [`FeedPage`] with a feed's newest entry.
    pub(crate) fn newest_in_feed() -> Self {
        Self::Feed(FeedCommand::Page { from: None, limit: 1 })
    }
}
