//! Keyspace notifications: their setting, and their delivery to this node's subscribers.
//!
//! Each node follows the [key events](kvs::internal::key_events) of the whole ring. It names the channels itself, because the number of a
//! database and the right to a key depend on the subscriber.

use std::fmt;
use std::sync::Arc;

use kvs::Database;
use kvs::entities::Bytes;
use kvs::internal::key_events::Page;
use kvs::internal::{MovePhase, RedisSettings};
use kvs_frontend::access::may_read;
use kvs_frontend::access::users::{User, Users};

use super::client_info::ClientInfo;
use super::pubsub::{Broker, Kind, Message};

/// The letters of `notify-keyspace-events`. A letter's position is its stored bit.
pub(crate) const LETTERS: &str = "g$lshzxetdnKEm";
/// The classes that the letter `A` stands for.
const ALL: &str = "g$lshzxetd";
/// The classes of the events of writes.
const WRITES: &str = "g$lshztdn";

/// A value of `notify-keyspace-events`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flags(pub(crate) u16);

impl Flags {
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let letters = str::from_utf8(text).ok()?.replace('A', ALL);
        letters
            .chars()
            .try_fold(0, |bits, letter| Some(bits | 1 << LETTERS.find(letter)?))
            .map(Self)
    }

    pub(crate) fn has(self, letter: char) -> bool {
        LETTERS.find(letter).is_some_and(|bit| self.0 & 1 << bit != 0)
    }

    /// Returns whether events of any of these `classes` are published.
    pub(crate) fn publishes(self, classes: &str) -> bool {
        self.0 != 0 && (self.has('K') || self.has('E')) && classes.chars().any(|it| self.has(it))
    }

    /// Returns whether any write causes an event.
    pub(crate) fn publishes_writes(self) -> bool {
        self.publishes(WRITES)
    }

    /// Returns the letters of the enabled classes of writes.
    pub(crate) fn write_classes(self) -> String {
        WRITES.chars().filter(|it| self.has(*it)).collect()
    }
}

impl fmt::Display for Flags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            &String::from_iter(LETTERS.chars().filter(|it| self.has(*it))).replace(ALL, "A"),
        )
    }
}

/// Delivers events to the subscribers of this node, and disconnects them if any are missing.
pub(crate) fn deliver(page: Page, settings: RedisSettings, broker: &Broker, users: &Users) {
    let (flags, database_0) = (Flags(settings.notifications), settings.database);
    let user_of = |client: &ClientInfo| -> Option<Arc<User>> {
        users.current(client.activity().user.as_ref()?)
    };
    for (Bytes(name), event) in page.events.into_iter().take_while(|_| broker.subscribers() > 0) {
        let event = match event.split_once(':') {
            Some((class, _)) if !flags.publishes(class) => continue,
            Some((_, event)) => event,
            None => &*event,
        };
        let ((database, key), event) = (Database::split(&name), event.to_ascii_lowercase());
        // A key that has yet to move already belongs to its new database.
        let is_moving = database.is_zero() && settings.phase != MovePhase::Idle;
        let database = if is_moving { database_0 } else { database };
        let forms =
            [('K', "keyspace", key, event.as_bytes()), ('E', "keyevent", event.as_bytes(), key)];
        for (_, form, suffix, payload) in
            forms.into_iter().filter(|it| flags.has(it.0) && !key.is_empty())
        {
            // A client's own database 0 has both numbers, and a pattern that matches both gets only the first.
            let messages = [Database::ZERO, database].map(|number| Message {
                kind: Kind::Channel,
                channel: Bytes([format!("__{form}@{number}__:").as_bytes(), suffix].concat()),
                payload: Bytes(payload.to_vec()),
            });
            broker.deliver_first(&messages, |index, client| {
                user_of(client).is_some_and(|user| {
                    let has_number = if index == 0 {
                        user.home_or(database_0) == database
                    } else {
                        !database.is_zero()
                    };
                    has_number && may_read(&user, database, key)
                })
            });
        }
    }
    if page.gap.is_some() {
        report_gap(broker);
    }
}

/// Disconnects the subscribers of this node, because they may have missed an event.
pub(crate) fn report_gap(broker: &Broker) {
    broker.disconnect_subscribers_of(b"__key");
}
