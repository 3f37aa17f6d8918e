//! Event ids: the positions of all feeds of a subscription, as text. `docs/internals/format.md` describes the bytes.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kvs_core::DbaError;
use kvs_core::internal::binary;
use kvs_feed::FeedPosition;
use xxhash_rust::xxh3::xxh3_64;

const VERSION: u8 = 1;

/// Stands for a feed's name in an id. Feeds with the same tag are told apart by their order.
pub(super) type Tag = [u8; 3];

pub(super) fn tag(feed: &[u8]) -> Tag {
    let [a, b, c, ..] = xxh3_64(feed).to_le_bytes();
    [a, b, c]
}

/// The point from which a [`Subscription`](super::Subscription) resumes, at any node.
///
/// Its text form is safe in URLs and headers, and has about 15 characters per feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventId(pub(super) Vec<(Tag, FeedPosition)>);

impl EventId {
    /// Returns the position of each of the sorted `feeds`, or `None` for one that the id doesn't have.
    pub(super) fn positions(&self, feeds: &[Vec<u8>]) -> Vec<Option<FeedPosition>> {
        let mut by_tag = HashMap::<Tag, VecDeque<FeedPosition>>::new();
        for (tag, position) in &self.0 {
            by_tag.entry(*tag).or_default().push_back(*position);
        }
        feeds.iter().map(|feed| by_tag.get_mut(&tag(feed))?.pop_front()).collect()
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = Vec::with_capacity(8 + 16 * self.0.len());
        let bytes = binary::append(&(VERSION, &self.0), bytes).or(Err(fmt::Error))?;
        f.write_str(&URL_SAFE_NO_PAD.encode(bytes))
    }
}

impl FromStr for EventId {
    type Err = DbaError;

    fn from_str(text: &str) -> Result<Self, DbaError> {
        let bytes = URL_SAFE_NO_PAD.decode(text).unwrap_or_default();
        match binary::take(&bytes) {
            Ok(((VERSION, positions), [])) => Ok(Self(positions)),
            _ => Err(DbaError::decode("event id", "it isn't an id that a stream has sent")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(text: &str) -> FeedPosition {
        text.parse().unwrap()
    }

    #[test]
    fn the_format_is_stable() {
        let id = EventId(vec![(*b"abc", position("9f3-7-1-0"))]);
        assert_eq!(id.to_string(), "AQFhYmPzEwcBAA");
        assert_eq!("AQFhYmPzEwcBAA".parse::<EventId>().unwrap(), id);
        assert_eq!(tag(b""), [0xC2, 0x94, 0xD3]);
        for text in ["", "7", "AQFhYmPzEwcB", "AQFhYmPzEwcBAAA", "AgFhYmPzEwcBAA", "Af____8P", "é"]
        {
            assert!(text.parse::<EventId>().is_err(), "{text}");
        }
    }

    #[test]
    fn feeds_with_the_same_tag_keep_their_order() {
        let (first, second) = (position("1-1-0-0"), position("2-2-0-0"));
        let id = EventId(vec![(tag(b"a"), first), (tag(b"gone"), first), (tag(b"a"), second)]);
        let feeds = ["a", "new", "a"].map(Vec::from);
        assert_eq!(id.positions(&feeds), [Some(first), None, Some(second)]);
    }
}
