//! The pub/sub requests between nodes. `docs/internals/format.md` describes their encoding.
//!
//! A variant's position is its number on the wire, so add new variants at the end.

use std::collections::BTreeSet;

use kvs::entities::Bytes;
use kvs::internal::binary;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Kind;

const VERSION: u8 = 1;
/// The approximate memory that a queued request or a name needs in addition to its bytes.
pub(super) const OVERHEAD_BYTES: usize = 128;

/// A published message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Message {
    /// [`Kind::Channel`] or [`Kind::Shard`].
    pub(crate) kind: Kind,
    pub(crate) channel: Bytes,
    pub(crate) payload: Bytes,
}

impl Message {
    /// Returns the approximate memory size.
    pub(super) fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.channel.0.len() + self.payload.0.len()
    }
}

/// A request that every node answers for its own subscribers.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Delivers a message, and counts its receivers.
    Publish(Message),
    /// Counts the receivers that a message would have.
    Receivers { kind: Kind, channel: Bytes },
    /// Counts the subscribers of each name.
    Subscribers { kind: Kind, names: Vec<Bytes> },
    /// Lists the names that have subscribers and match `pattern`.
    Names { kind: Kind, pattern: Option<Bytes> },
}

impl Request {
    /// Returns the channel of a request that concerns only its subscribers.
    pub(super) fn channel(&self) -> Option<&[u8]> {
        match self {
            Self::Publish(Message { channel, .. }) | Self::Receivers { channel, .. } => {
                Some(&channel.0)
            }
            Self::Subscribers { .. } | Self::Names { .. } => None,
        }
    }

    /// Returns the approximate memory size.
    pub(super) fn bytes(&self) -> usize {
        let size = |name: &Bytes| OVERHEAD_BYTES + name.0.len();
        match self {
            Self::Publish(message) => message.bytes(),
            Self::Receivers { channel, .. } => size(channel),
            Self::Subscribers { names, .. } => names.iter().map(size).sum(),
            Self::Names { pattern, .. } => pattern.iter().map(size).sum(),
        }
    }
}

/// The response of one node, or of several combined.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Response {
    Count(u64),
    Counts(Vec<u64>),
    Names(BTreeSet<Bytes>),
    /// The names are too many to list, or matching them takes too long.
    TooManyNames,
}

impl Response {
    /// Adds another node's response to the same request.
    pub(super) fn merge(&mut self, other: Self) {
        match (self, other) {
            (Self::Count(sum), Self::Count(count)) => *sum = sum.saturating_add(count),
            (Self::Counts(sums), Self::Counts(counts)) => {
                for (sum, count) in sums.iter_mut().zip(counts) {
                    *sum = sum.saturating_add(count);
                }
            }
            (Self::Names(all), Self::Names(mut names)) => all.append(&mut names),
            (this, Self::TooManyNames) => *this = Self::TooManyNames,
            _ => {}
        }
    }

    /// Returns the number of receivers.
    pub(crate) fn count(&self) -> u64 {
        if let Self::Count(count) = self { *count } else { 0 }
    }
}

/// The requests of one call. Its reply has a [`Response`] for each.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Batch<R> {
    /// The random id of the sender's link.
    pub(super) link: u64,
    /// The number of earlier batches on this link.
    pub(super) number: u64,
    /// If the receiver may have missed messages: the age of the latest loss.
    pub(super) lost_ms_ago: Option<u64>,
    pub(super) requests: Vec<R>,
}

/// Encodes a batch or its responses. A failure yields bytes that [`decode`] rejects.
pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    binary::append(value, vec![VERSION]).unwrap_or_default()
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    match binary::take(bytes.strip_prefix(&[VERSION])?) {
        Ok((value, [])) => Some(value),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable() {
        let name = || Bytes(vec![b'c']);
        let requests = vec![
            Request::Publish(Message {
                kind: Kind::Shard,
                channel: name(),
                payload: Bytes(vec![9]),
            }),
            Request::Receivers { kind: Kind::Channel, channel: name() },
            Request::Subscribers { kind: Kind::Channel, names: vec![name()] },
            Request::Names { kind: Kind::Pattern, pattern: None },
        ];
        let batch = Batch { link: 7, number: 8, lost_ms_ago: Some(5), requests };
        let bytes =
            [1, 7, 8, 1, 5, 4, 0, 2, 1, b'c', 1, 9, 1, 0, 1, b'c', 2, 0, 1, 1, b'c', 3, 1, 0];
        assert_eq!(encode(&batch), bytes);
        assert_eq!(decode(&bytes), Some(batch));
        assert_eq!(decode::<Batch<Request>>(&[&bytes[..], &[0]].concat()), None);

        let responses = vec![
            Response::Count(2),
            Response::Counts(vec![3]),
            Response::Names([name()].into()),
            Response::TooManyNames,
        ];
        assert_eq!(encode(&responses), [1, 4, 0, 2, 1, 1, 3, 2, 1, 1, b'c', 3]);
    }
}
