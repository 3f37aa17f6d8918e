//! Encodes the payloads of `DUMP`, in encodings that Redis 7.0 and all later versions read.

use std::collections::BTreeMap;

use kvs::Raw;
use kvs::collections::stream::{PendingEntry, StreamEntry, StreamId, StreamItem};
use kvs::entities::Bytes;

use super::format::{CHECKSUM, ENTRIES_READ_UNKNOWN, ENTRY_SAME_FIELDS, types};

/// The RDB version of Redis 7.0.
const VERSION: u16 = 10;
/// The number of entries in a stream node, as in Redis.
const NODE_ENTRIES: usize = 100;

pub fn string(value: &[u8]) -> Vec<u8> {
    let mut out = Encoder(vec![types::STRING]);
    out.string(value);
    out.finish()
}

pub fn list(elements: &[Vec<u8>]) -> Vec<u8> {
    collection(types::LIST, elements, |out, element| out.string(element))
}

pub fn set(members: &[Vec<u8>]) -> Vec<u8> {
    collection(types::SET, members, |out, member| out.string(member))
}

pub fn hash(fields: &[(Vec<u8>, Raw)]) -> Vec<u8> {
    collection(types::HASH, fields, |out, (field, Raw(value))| {
        out.string(field);
        out.string(value);
    })
}

pub fn zset(members: &[(Vec<u8>, f64)]) -> Vec<u8> {
    collection(types::ZSET, members, |out, (member, score)| {
        out.string(member);
        out.0.extend(score.to_le_bytes());
    })
}

fn collection<T>(code: u8, items: &[T], write: impl Fn(&mut Encoder, &T)) -> Vec<u8> {
    let mut out = Encoder(vec![code]);
    out.each(items.iter(), write);
    out.finish()
}

/// A consumer group, collected from the items of a stream.
struct Group<'a> {
    name: &'a Bytes,
    last_delivered_id: StreamId,
    entries_read: Option<u64>,
    pending: Vec<&'a PendingEntry>,
    /// The seen time and the pending ids of each consumer.
    consumers: BTreeMap<&'a [u8], (u64, Vec<StreamId>)>,
}

/// Encodes the items of a stream's dump. The `stream` module shows the layout.
pub fn stream(items: &[StreamItem]) -> Vec<u8> {
    let zero = StreamId { ms: 0, seq: 0 };
    let (mut entries, mut groups, mut counters) =
        (Vec::new(), Vec::<Group<'_>>::new(), (zero, zero, 0));
    for item in items {
        match (item, groups.last_mut()) {
            (StreamItem::Entry(entry), _) => entries.push(entry),
            (StreamItem::Counters { last_id, entries_added, max_deleted_id }, _) => {
                counters = (*last_id, *max_deleted_id, *entries_added);
            }
            (StreamItem::Group { name, last_delivered_id, entries_read }, _) => {
                groups.push(Group {
                    name,
                    last_delivered_id: *last_delivered_id,
                    entries_read: *entries_read,
                    pending: Vec::new(),
                    consumers: BTreeMap::new(),
                })
            }
            (StreamItem::Consumer { name, seen_ms, .. }, Some(group)) => {
                group.consumers.entry(&name.0).or_default().0 = *seen_ms;
            }
            (StreamItem::Pending { entry, .. }, Some(group)) => {
                group.pending.push(entry);
                group.consumers.entry(&entry.consumer.0).or_default().1.push(entry.id);
            }
            _ => {}
        }
    }
    let (last_id, max_deleted_id, entries_added) = counters;
    let mut out = Encoder(vec![types::STREAM_2]);
    out.each(entries.chunks(NODE_ENTRIES), Encoder::node);
    out.number(entries.len() as u64);
    for id in [last_id, entries.first().map_or(zero, |first| first.id), max_deleted_id] {
        out.id(id);
    }
    out.number(entries_added);
    out.each(groups.iter(), Encoder::group);
    out.finish()
}

struct Encoder(Vec<u8>);

impl Encoder {
    fn number(&mut self, number: u64) {
        match number {
            0..0x40 => self.0.push(number as u8),
            0x40..0x4000 => self.0.extend((number as u16 | 0x4000).to_be_bytes()),
            0x4000..0x1_0000_0000 => self.tagged(0x80, &(number as u32).to_be_bytes()),
            _ => self.tagged(0x81, &number.to_be_bytes()),
        }
    }

    fn tagged(&mut self, tag: u8, bytes: &[u8]) {
        self.0.push(tag);
        self.0.extend_from_slice(bytes);
    }

    /// Writes a string. Like Redis, this stores a 32-bit decimal number as an integer.
    fn string(&mut self, bytes: &[u8]) {
        let number = str::from_utf8(bytes).ok().and_then(|text| text.parse::<i32>().ok());
        match number.filter(|number| number.to_string().as_bytes() == bytes) {
            Some(number @ -0x80..0x80) => self.tagged(0xC0, &(number as i8).to_le_bytes()),
            Some(number @ -0x8000..0x8000) => self.tagged(0xC1, &(number as i16).to_le_bytes()),
            Some(number) => self.tagged(0xC2, &number.to_le_bytes()),
            None => {
                self.number(bytes.len() as u64);
                self.0.extend_from_slice(bytes);
            }
        }
    }

    /// Writes the number of items, and then the items.
    fn each<T>(&mut self, items: impl ExactSizeIterator<Item = T>, write: impl Fn(&mut Self, T)) {
        self.number(items.len() as u64);
        items.for_each(|item| write(self, item));
    }

    fn id(&mut self, id: StreamId) {
        self.number(id.ms);
        self.number(id.seq);
    }

    fn raw_id(&mut self, id: StreamId) {
        self.0.extend([id.ms.to_be_bytes(), id.seq.to_be_bytes()].as_flattened());
    }

    fn node(&mut self, entries: &[&StreamEntry]) {
        let Some(first) = entries.first() else { return };
        let names = || first.fields.iter().map(|(name, _)| name);
        let mut items = Listpack::default();
        for count in [entries.len(), 0, first.fields.len()] {
            items.integer(count as u64);
        }
        names().for_each(|name| items.string(name));
        items.integer(0);
        for StreamEntry { id, fields } in entries {
            let (has_names, count) =
                (fields.iter().map(|(name, _)| name).ne(names()), fields.len() as u64);
            items.integer(if has_names { 0 } else { ENTRY_SAME_FIELDS });
            items.integer(id.ms.wrapping_sub(first.id.ms));
            items.integer(id.seq.wrapping_sub(first.id.seq));
            if has_names {
                items.integer(count);
            }
            for (name, value) in fields {
                if has_names {
                    items.string(name);
                }
                items.string(value);
            }
            items.integer(if has_names { 4 + 2 * count } else { 3 + count });
        }
        self.number(16);
        self.raw_id(first.id);
        self.string(&items.finish());
    }

    fn group(&mut self, group: &Group<'_>) {
        self.string(&group.name.0);
        self.id(group.last_delivered_id);
        self.number(group.entries_read.unwrap_or(ENTRIES_READ_UNKNOWN));
        self.each(group.pending.iter(), |out, entry| {
            out.raw_id(entry.id);
            out.0.extend(entry.delivered_ms.to_le_bytes());
            out.number(entry.deliveries);
        });
        self.each(group.consumers.iter(), |out, (name, (seen_ms, ids))| {
            out.string(name);
            out.0.extend(seen_ms.to_le_bytes());
            out.each(ids.iter().copied(), Self::raw_id);
        });
    }

    fn finish(mut self) -> Vec<u8> {
        self.0.extend(VERSION.to_le_bytes());
        let checksum = CHECKSUM.checksum(&self.0);
        self.0.extend(checksum.to_le_bytes());
        self.0
    }
}

#[derive(Default)]
pub(super) struct Listpack {
    items: Vec<u8>,
    count: usize,
}

impl Listpack {
    /// Adds an integer, whose bits are read as a signed one.
    pub(super) fn integer(&mut self, number: u64) {
        match number {
            0..0x80 => self.item(&[number as u8], &[]),
            _ => self.item(&[0xF4], &number.to_le_bytes()),
        }
    }

    pub(super) fn string(&mut self, Bytes(bytes): &Bytes) {
        let [a, b, c, d] = (bytes.len() as u32).to_le_bytes();
        match bytes.len() {
            0..0x40 => self.item(&[0x80 | a], bytes),
            0x40..0x1000 => self.item(&[0xE0 | b, a], bytes),
            _ => self.item(&[0xF0, a, b, c, d], bytes),
        }
    }

    fn item(&mut self, encoding: &[u8], data: &[u8]) {
        self.items.extend_from_slice(encoding);
        self.items.extend_from_slice(data);
        // The size follows in groups of 7 bits. The thresholds are those of Redis 7.0.
        let size = encoding.len() + data.len();
        let top =
            [128, 16_383, 2_097_151, 268_435_455].iter().filter(|from| size >= **from).count();
        for group in (0..=top).rev() {
            let bits = (size >> (7 * group)) as u8 & 0x7F;
            self.items.push(if group == top { bits } else { bits | 0x80 });
        }
        self.count += 1;
    }

    pub(super) fn finish(self) -> Vec<u8> {
        let (size, count) = (self.items.len() as u32 + 7, self.count.min(0xFFFF) as u16);
        [&size.to_le_bytes()[..], &count.to_le_bytes(), &self.items, &[0xFF]].concat()
    }
}
