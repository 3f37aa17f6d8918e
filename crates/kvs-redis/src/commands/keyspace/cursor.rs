//! The `SCAN` cursor.
//!
//! Clients treat a cursor as a number, some as a 53-bit one, and may send it to another node or after a restart.
//!
//! ```text
//! ┌───────────────────┬─────────────────────────┬───┐
//! │ bucket: 16 bits   │ token: 36 bits          │ 1 │
//! ├───────────────────┼─────────────────────────┼───┤
//! │ bucket: 16 bits   │ key hash: 36 bits       │ 0 │
//! └───────────────────┴─────────────────────────┴───┘
//! ```
//!
//! A scan reads each bucket once, in name order. A name doesn't fit into a cursor, so the node
//! [remembers](crate::state::Cursors) it under a token.
//!
//! A node that doesn't know a token starts that bucket again, in hash order, which needs no state. Such a cursor stands for
//! the keys of its bucket with an equal or higher hash, and all keys of later buckets. Keys are not stored in hash order, so
//! each reply rereads the whole bucket. To bound that cost, a reply grows with the bucket, so that about [`READS`] replies
//! cover a bucket of any size.
//!
//! Either way, a key that exists throughout the scan is never missed.

use std::collections::BTreeSet;

use kvs::EntityName;
use kvs::entities::Place;
use kvs::limits::PARTITION_BYTES_MAX;
use kvs_frontend::access::names_from;
use xxhash_rust::xxh3::xxh3_64;

use crate::call::Call;
use crate::commands::util::collect::REPLY_BYTES_MAX;
use crate::state::TOKEN_BITS;
use crate::wire::ErrorReply;

const HASH_BITS: u32 = TOKEN_BITS + 1;
const HASH_MAX: u64 = (1 << HASH_BITS) - 1;
/// The number of key names per read.
const PAGE: u32 = 4_096;
/// The approximate number of times that a full scan reads a large bucket.
const READS: usize = 100;
/// The cap on that growth: this many keys of maximum length fit in one reply.
const REPLY_KEYS_MAX: usize = REPLY_BYTES_MAX / PARTITION_BYTES_MAX;

/// A scan position. The default is the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    bucket: u32,
    hash: u64,
}

impl Cursor {
    fn from_number(number: u64) -> Self {
        let bucket = u32::try_from(number >> HASH_BITS).unwrap_or_default();
        Self { bucket, hash: number & HASH_MAX }
    }

    /// Encodes the cursor; only the start encodes to 0. Returns `None` if the bucket number exceeds 16 bits.
    pub(crate) fn number(self) -> Option<u64> {
        let bucket = u16::try_from(self.bucket).ok()?;
        Some((u64::from(bucket) << HASH_BITS) | self.hash)
    }

    /// Reads the next keys that start with `prefix`, from one bucket. Returns about `wanted` keys, and the next cursor unless
    /// the scan is complete.
    pub(crate) async fn read(
        self,
        call: &Call,
        prefix: &[u8],
        wanted: usize,
    ) -> Result<(Vec<EntityName>, Option<Self>), ErrorReply> {
        let (Self { bucket, hash }, cursors) = (self, &call.server.caches.cursors);
        let has_token = hash & 1 == 1;
        let position = match hash {
            0 => Ok(Place::part(bucket)),
            _ if has_token => cursors.take(hash >> 1, call.database, bucket).ok_or(0),
            _ => Err(hash),
        };
        let position = match position {
            Ok(position) => position,
            Err(hash) => {
                return Self { bucket, hash }.read_by_hash(call, prefix, wanted).await;
            }
        };
        let limit = u32::try_from(wanted.min(REPLY_KEYS_MAX)).unwrap_or(PAGE);
        let page = names_from(call.entities(), &call.user, prefix, position, limit).await?;
        let next = page.next.map(|next| match next.after.is_empty() {
            true => Self { bucket: next.part, hash: 0 },
            false => {
                Self { bucket: next.part, hash: (cursors.remember(call.database, next) << 1) | 1 }
            }
        });
        Ok((page.names, next))
    }

    /// Like [`read`](Self::read), in hash order. Returns more than `wanted` keys from a large bucket.
    async fn read_by_hash(
        self,
        call: &Call,
        prefix: &[u8],
        wanted: usize,
    ) -> Result<(Vec<EntityName>, Option<Self>), ErrorReply> {
        let Self { mut bucket, hash } = self;
        let mut position = Place::part(bucket);
        let mut lowest = LowestHashes::new(hash, wanted);
        let next = loop {
            let page = names_from(call.entities(), &call.user, prefix, position, PAGE).await?;
            if page.part != bucket {
                bucket = page.part;
                lowest = LowestHashes::new(0, wanted);
            }
            page.names.into_iter().for_each(|name| lowest.offer(name));
            match page.next {
                Some(next) if next.part == bucket => position = next,
                next => break next.map(|next| Self { bucket: next.part, hash: 0 }),
            }
        };
        let next = lowest.end.map(|hash| Self { bucket, hash }).or(next);
        Ok((lowest.names.into_iter().map(|(_, name)| name).collect(), next))
    }
}

/// Selects the keys of a bucket with the lowest hashes at or above `from`.
struct LowestHashes {
    from: u64,
    /// Keys with this hash or a higher one are left for the next reply.
    end: Option<u64>,
    wanted: usize,
    /// The number of keys read from the bucket so far.
    seen: usize,
    names: BTreeSet<(u64, EntityName)>,
}

impl LowestHashes {
    fn new(from: u64, wanted: usize) -> Self {
        Self { from, end: None, wanted, seen: 0, names: BTreeSet::new() }
    }

    fn offer(&mut self, name: EntityName) {
        self.seen += 1;
        let hash = xxh3_64(&name.name) & HASH_MAX & !1;
        if hash < self.from || self.end.is_some_and(|end| hash >= end) {
            return;
        }
        self.names.insert((hash, name));
        let limit = self.wanted.max((self.seen / READS).min(REPLY_KEYS_MAX));
        // Keys with equal hashes must stay in one reply, or the cursor could never advance past them.
        let first = self.names.first().map(|(hash, _)| *hash);
        if self.names.len() > limit
            && let Some((last, _)) = self.names.last().filter(|(last, _)| Some(*last) != first)
        {
            let last = *last;
            while self.names.last().is_some_and(|(hash, _)| *hash >= last) {
                self.names.pop_last();
            }
            self.end = Some(last);
        }
    }
}

/// Parses a cursor argument.
pub(crate) fn parse(word: &[u8]) -> Result<Cursor, ErrorReply> {
    let number = std::str::from_utf8(word).ok().and_then(|text| text.parse().ok());
    number.map(Cursor::from_number).ok_or_else(|| ErrorReply::new("ERR invalid cursor"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_bucket_is_read_no_more_often_than_a_small_one() {
        for count in [1_000, 20_000] {
            let names = || (0..count).map(|n| n.to_string().into_bytes());
            let (mut found, mut from, mut reads) = (BTreeSet::new(), Some(0), 0);
            while let Some(hash) = from {
                let mut lowest = LowestHashes::new(hash, 10);
                names().for_each(|name| {
                    lowest.offer(EntityName { name, kind: "register".to_owned() });
                });
                (from, reads) = (lowest.end, reads + 1);
                for (_, EntityName { name, .. }) in lowest.names {
                    assert!(found.insert(name), "a key was returned twice");
                }
            }
            assert_eq!(found, BTreeSet::from_iter(names()));
            assert!(reads < 2 * READS, "{count} names were read {reads} times");
        }
    }
}
