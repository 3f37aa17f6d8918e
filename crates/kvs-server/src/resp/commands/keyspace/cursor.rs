//! Where a `SCAN` goes on.
//!
//! Clients take a cursor for a number, some of them for one of 53 bits, and may show it to another node, or after a
//! restart. So it stands for itself, and no node remembers any:
//!
//! ```text
//! ┌───────────────────┬─────────────────────────┐
//! │ the part: 16 bits │ hash of a name: 37 bits │
//! └───────────────────┴─────────────────────────┘
//! ```
//!
//! All names of that part whose hash is as high or higher are yet to come, and all of the parts behind it. A name
//! keeps its part and its hash, so none is left out that is there all the while. The price is that a part is read
//! again for each answer that doesn't take in all of it, as names are stored in another order. So an answer takes in a
//! good share of it: [`READS`] answers do, whatever there is.

use std::collections::BTreeSet;

use kvs::EntityName;
use kvs::entities::{Executor, Place};
use kvs::limits::PARTITION_BYTES_MAX;
use xxhash_rust::xxh3::xxh3_64;

use crate::resp::commands::ErrorReply;
use crate::resp::commands::util::collect::REPLY_BYTES_MAX;

const HASH_BITS: u32 = 37;
const HASH_MAX: u64 = (1 << HASH_BITS) - 1;
/// How many names are asked for at a time.
const PAGE: u32 = 4_096;
/// About how often a part is read until all its names are given.
const READS: usize = 100;
/// Most names that are given for that: as long as they may be, they have room in an answer.
const SHARE_MAX: usize = REPLY_BYTES_MAX / PARTITION_BYTES_MAX;

/// Where to go on; by default at the beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    part: u32,
    hash: u64,
}

impl Cursor {
    /// The cursor with this number.
    fn from_number(number: u64) -> Self {
        let part = u32::try_from(number >> HASH_BITS).unwrap_or_default();
        Self { part, hash: number & HASH_MAX }
    }

    /// Its number, which is 0 at the beginning only; `None` if there can be no such part.
    pub(crate) fn number(self) -> Option<u64> {
        let part = u16::try_from(self.part).ok()?;
        Some((u64::from(part) << HASH_BITS) | self.hash)
    }

    /// The next names that begin with `prefix`, all of one part: in the order of their hashes, and about as many as are
    /// `wanted`, or a good share of the part if that is more. And where to go on, if there may be more.
    pub(crate) async fn read(
        self,
        entities: &Executor,
        prefix: &[u8],
        wanted: usize,
    ) -> Result<(Vec<EntityName>, Option<Self>), ErrorReply> {
        let Self { mut part, hash } = self;
        let mut place = Place::part(part);
        let mut lowest = Lowest::new(hash, wanted);
        let next = loop {
            let page = entities.names_from(prefix, place, PAGE).await?;
            if page.part != part {
                part = page.part;
                lowest = Lowest::new(0, wanted);
            }
            page.names.into_iter().for_each(|name| lowest.look_at(name));
            match page.next {
                Some(next) if next.part == part => place = next,
                next => break next.map(|next| Self { part: next.part, hash: 0 }),
            }
        };
        let next = lowest.end.map(|hash| Self { part, hash }).or(next);
        Ok((lowest.names.into_iter().map(|(_, name)| name).collect(), next))
    }
}

/// Of the names of a part, those with the lowest hashes from one on.
struct Lowest {
    from: u64,
    /// Names with this hash or a higher one are left for later.
    end: Option<u64>,
    wanted: usize,
    /// How many names the part has, as far as it was read.
    seen: usize,
    names: BTreeSet<(u64, EntityName)>,
}

impl Lowest {
    fn new(from: u64, wanted: usize) -> Self {
        Self { from, end: None, wanted, seen: 0, names: BTreeSet::new() }
    }

    fn look_at(&mut self, name: EntityName) {
        self.seen += 1;
        let hash = xxh3_64(&name.name) & HASH_MAX;
        if hash < self.from || self.end.is_some_and(|end| hash >= end) {
            return;
        }
        self.names.insert((hash, name));
        let most = self.wanted.max((self.seen / READS).min(SHARE_MAX));
        // Those with the same hash stay together, or nobody would ever get beyond them.
        let first = self.names.first().map(|(hash, _)| *hash);
        if self.names.len() > most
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

/// The cursor that a client gave.
pub(crate) fn read(word: &[u8]) -> Result<Cursor, ErrorReply> {
    let number = std::str::from_utf8(word).ok().and_then(|text| text.parse().ok());
    number.map(Cursor::from_number).ok_or_else(|| ErrorReply::new("ERR invalid cursor"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_part_is_read_no_more_often_than_a_small_one() {
        for count in [1_000, 20_000] {
            let names = || (0..count).map(|n| n.to_string().into_bytes());
            let (mut found, mut from, mut reads) = (BTreeSet::new(), Some(0), 0);
            while let Some(hash) = from {
                let mut lowest = Lowest::new(hash, 10);
                names().for_each(|name| {
                    lowest.look_at(EntityName { name, kind: "register".to_owned() });
                });
                (from, reads) = (lowest.end, reads + 1);
                for (_, EntityName { name, .. }) in lowest.names {
                    assert!(found.insert(name), "given twice");
                }
            }
            assert_eq!(found, BTreeSet::from_iter(names()));
            assert!(reads < 2 * READS, "{count} names were read {reads} times");
        }
    }
}
