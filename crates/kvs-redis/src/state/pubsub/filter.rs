//! A summary of a node's subscriptions, from which other nodes know the messages that it doesn't need.

use kvs::entities::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Kind;

/// A node with more channels and patterns than this gets all messages.
pub(super) const NAMES_MAX: usize = 100_000;
/// A pattern counts as its literal prefix, up to this length.
const PREFIX_BYTES_MAX: usize = 32;

/// Matches all channels that have a subscriber, and a few others.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Filter {
    /// The hashes of the channels and shard channels, in order.
    channels: Vec<u32>,
    /// The prefixes of the patterns, in order. None starts with another.
    prefixes: Vec<Bytes>,
}

impl Filter {
    pub(super) fn new<'a>(subscriptions: impl Iterator<Item = (Kind, &'a [u8])>) -> Self {
        let (mut channels, mut prefixes) = (Vec::new(), Vec::new());
        for (kind, name) in subscriptions {
            if kind == Kind::Pattern {
                let literal = name.iter().copied().take_while(|byte| !br"*?[\".contains(byte));
                prefixes.push(Bytes(literal.take(PREFIX_BYTES_MAX).collect()));
            } else {
                channels.push(xxh3_64(name) as u32);
            }
        }
        channels.sort_unstable();
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.0.starts_with(&earlier.0));
        Self { channels, prefixes }
    }

    pub(super) fn matches(&self, channel: &[u8]) -> bool {
        let (before, _) =
            self.prefixes.split_at(self.prefixes.partition_point(|it| *it.0 <= *channel));
        before.last().is_some_and(|prefix| channel.starts_with(&prefix.0))
            || self.channels.binary_search(&(xxh3_64(channel) as u32)).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::pubsub::wire::encode;

    #[test]
    fn channels_and_prefixes_match() {
        let patterns = ["match:*", "match:1:*", "u[12]"].map(|it| (Kind::Pattern, it.as_bytes()));
        let filter = Filter::new(patterns.into_iter().chain([(Kind::Shard, &b"news"[..])]));
        let matches = |channel: &str| filter.matches(channel.as_bytes());
        assert!(["match:", "match:1:goals", "match:2", "u1", "news"].into_iter().all(matches));
        assert!(!["", "match", "newsroom", "v"].into_iter().any(matches));
    }

    #[test]
    fn the_format_is_stable() {
        let filter = Filter::new([(Kind::Channel, &b""[..]), (Kind::Pattern, b"a*")].into_iter());
        assert_eq!(encode(&filter), [1, 1, 0xC2, 0xA9, 0xCE, 0xC6, 0x03, 1, 1, b'a']);
    }
}
