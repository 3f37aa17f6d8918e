//! What type-independent code needs to know about boards and their feeds of closings.

use kvs_collections::register::RegisterCommand;
use kvs_core::CommandId;
use kvs_core::codec::Bytes;
use kvs_core::entity::outbox::Outgoing;
use kvs_feed::{EntryRef, FeedCommand};
pub(crate) use kvs_feed::{FeedItem, FeedPage};
use kvs_sort::board::{BoardCommand, BoardRefusal, closings_feed};

use super::{Command, Failure};

impl Command {
    /// Returns the command that reads a register.
    pub(crate) fn get_value() -> Self {
        Self::Register(RegisterCommand::Get)
    }

    /// Returns the command that adds an encoded entry to a feed.
    pub(crate) fn add_to_feed(entry: Bytes) -> Self {
        Self::Feed(FeedCommand::Add { entry })
    }

    /// Returns the command that adds the `outgoing` entry of the entity `name`. In a shared feed, its id is also its key.
    pub(crate) fn deliver(name: &[u8], outgoing: &Outgoing) -> Self {
        let entry = outgoing.entry.clone();
        if outgoing.feed.0 == closings_feed(name) {
            return Self::add_to_feed(entry);
        }
        Self::Feed(FeedCommand::AddWith {
            entries: vec![(Some(key_of(outgoing)), entry)],
            if_head: None,
        })
    }

    /// Returns the query for the optional [`FeedItem`] that [`deliver`](Self::deliver) has added to a shared feed.
    pub(crate) fn find_in_feed(outgoing: &Outgoing) -> Self {
        Self::Feed(FeedCommand::Item { target: EntryRef::Key(key_of(outgoing)) })
    }

    /// Returns whether the command only advances an outbox.
    pub(crate) fn is_outbox(&self) -> bool {
        matches!(self, Self::Board(BoardCommand::Outbox(_)))
    }

    /// Returns whether the command is a write that a call sends to many boards.
    pub(crate) fn is_for_many(&self) -> bool {
        matches!(
            self.untyped(),
            Self::Board(BoardCommand::SubmitUnranked { .. } | BoardCommand::Correct { .. })
        )
    }

    /// Returns the test for the refusals that an idempotency key stores. A call to many boards can be retried once a missing board
    /// is declared.
    pub(crate) fn final_refusals(&self) -> fn(&Failure) -> bool {
        match self.is_for_many() {
            true => {
                |failure| !matches!(failure, Failure::Refused(it) if it.decode() == Some(BoardRefusal::NotDeclared))
            }
            false => |_| true,
        }
    }

    /// Returns the feed to which the entity `name` will write once this command has declared it.
    pub(crate) fn declared_feed(&self, name: &[u8]) -> Option<Vec<u8>> {
        let Self::Board(BoardCommand::Declare { rules }) = self else { return None };
        rules.has_closings().then(|| rules.closings_feed(name))
    }

    /// Returns the query for a [`FeedPage`] with a feed's newest entry.
    pub(crate) fn newest_in_feed() -> Self {
        Self::Feed(FeedCommand::Page { from: None, limit: 1 })
    }
}

fn key_of(outgoing: &Outgoing) -> String {
    CommandId::from_bytes(outgoing.id).to_string()
}
