//! Which commands of a connection must keep their order.

use std::slice;

use xxhash_rust::xxh3::xxh3_64;

use crate::call::{Command, Flag};
use crate::wire::Request;

/// The keys that a command uses, which decide the commands that it must wait for.
#[derive(Debug)]
pub(in crate::connection) enum Keys {
    /// Conflicts with every other command.
    All,
    /// Conflicts with every other command, but can be queued behind them as a [job](super::job).
    Ordered,
    /// The hash of a single key. A hash collision only causes an unnecessary wait.
    One(u64),
    /// The hashes of several keys.
    Many(Vec<u64>),
    /// Publishes a message. Conflicts with all commands but other messages, which keep their order anyway.
    Message,
}

impl Keys {
    /// Extracts a request's keys with its command's key specs. A command without keys affects the connection or the
    /// server, so it conflicts with all others. So does a command that reads keys that it doesn't name.
    pub(in crate::connection) fn of(command: Option<&Command>, request: &Request) -> Self {
        if command.is_some_and(|it| it.has(Flag::PubSub) && it.has(Flag::MayReplicate)) {
            return Self::Message;
        }
        let command = command.filter(|command| !command.has(Flag::ReadsOtherKeys));
        let keys = command.into_iter().flat_map(|command| command.keys(request));
        let mut hashes = keys.map(|key| xxh3_64(key));
        match (hashes.next(), hashes.next()) {
            (None, _) => Self::All,
            (Some(one), None) => Self::One(one),
            (Some(one), Some(other)) => {
                Self::Many([one, other].into_iter().chain(hashes).collect())
            }
        }
    }

    /// Orders a command after all earlier ones if it has keys, as databases 1 to 15 do.
    pub(in crate::connection) fn in_order(self) -> Self {
        match self {
            Self::One(_) | Self::Many(_) => Self::All,
            keys => keys,
        }
    }

    fn hashes(&self) -> &[u64] {
        match self {
            Self::All | Self::Ordered | Self::Message => &[],
            Self::One(hash) => slice::from_ref(hash),
            Self::Many(hashes) => hashes,
        }
    }

    pub(super) fn overlap(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Ordered, _) | (_, Self::Ordered) => true,
            (Self::Message, Self::Message) => false,
            (Self::All | Self::Message, _) | (_, Self::All | Self::Message) => true,
            (Self::One(one), Self::One(other)) => one == other,
            _ => self.hashes().iter().any(|hash| other.hashes().contains(hash)),
        }
    }
}
