//! The payload of a log entry: the writes of a batch of commands.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::entity::changelog;
use kvs_core::internal::binary;
use kvs_core::internal::two_phase;
use kvs_core::limits;
use kvs_core::store::Priority;
use kvs_core::{Batch, DbaError, Op, Result};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::log::entry::Payload;

const WHAT: &str = "writes of an entry";
const LENGTH: &str = "bytes of a command's writes";
const VERSION: u8 = 1;
/// The tag of writes to several entities.
const GROUP: u8 = 2;
/// The tag of a flush, which deletes all rows of the bucket.
const FLUSH: u8 = 3;
/// The tag of a copy of writes to records, which changes no entity.
const RECORDS: u8 = 4;
/// The bit in a tag that says that the payload ends with a stamp.
const STAMPED: u8 = 0x40;
/// The bit in a tag that marks writes which reclaim space.
const MAKES_ROOM: u8 = 0x80;
/// The approximate size of an entry, excluding its writes.
const OVERHEAD: usize = 128;
/// The most that the encoding adds to a row, or to an entity's name.
const LENGTHS_BYTES_MAX: usize = 12;

/// The maximum size of one command's writes, including its stored result. It is less than the frame size.
pub const WRITES_BYTES_MAX: usize = 24 << 20;

/// The writes of one entry, encoded once for disk and all peers. Cheap to clone.
///
/// ```text
/// ┌────┬─────────────────────────────────────────────────────────────┐
/// │ 01 │ postcard: entity's name, rows (clustering, optional value)… │
/// ├────┼─────────────────────────────────────────────────────────────┤
/// │ 02 │ for each of several entities: length, and the same postcard │
/// ├────┼─────────────────────────────────────────────────────────────┤
/// │ 03 │ a flush: removes all rows of the bucket, then writes as 02  │
/// ├────┼─────────────────────────────────────────────────────────────┤
/// │ 04 │ as 01, for a partition of records; only a backup reads it   │
/// └────┴─────────────────────────────────────────────────────────────┘
/// ```
///
/// The bit `80` of the tag marks writes that reclaim space. With the bit `40`, the last 8 bytes are the time of the entry.
///
/// Command ids and results are ordinary rows of the entity, so they need no field here. A replica that applies the
/// writes also learns which commands were applied.
#[derive(Clone, Debug)]
pub struct Writes {
    bytes: Arc<[u8]>,
    /// Only the owner knows the exact priority. The tag tells other replicas whether the writes may use the reserve at all.
    priority: Priority,
}

impl PartialEq for Writes {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Writes {}

/// The rows that a command wrote, by clustering key; `None` for a deleted row.
pub(crate) type Written = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// Version 1.
#[derive(Serialize)]
struct Fields<'a> {
    #[serde(with = "bytes")]
    entity: &'a [u8],
    rows: Vec<Row<'a>>,
}

#[derive(Serialize, Deserialize)]
struct Row<'a>(#[serde(with = "bytes", borrow)] &'a [u8], #[serde(borrow)] Option<Value<'a>>);

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Value<'a>(#[serde(with = "bytes", borrow)] &'a [u8]);

mod bytes {
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(bytes)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<&'de [u8], D::Error> {
        <&[u8]>::deserialize(from)
    }
}

impl Writes {
    /// Encodes the writes of a command on `entity`.
    pub fn new(entity: &[u8], writes: &Batch) -> Result<Self> {
        Self::encode_one(VERSION, entity, rows_of(writes), writes.priority())
    }

    /// Encodes the writes of a command on several entities.
    pub fn group(writes: &[(Arc<[u8]>, Batch)]) -> Result<Self> {
        let lowest = writes.iter().map(|(_, writes)| writes.priority()).min();
        let parts = writes.iter().map(|(entity, writes)| (&**entity, rows_of(writes)));
        Self::encode_group(GROUP, parts, lowest.unwrap_or(Priority::Freeing))
    }

    /// Encodes the merged writes of a batch, by entity.
    pub(crate) fn of_rows(rows: &BTreeMap<Arc<[u8]>, Written>, priority: Priority) -> Result<Self> {
        let parts = rows.iter().map(|(entity, rows)| {
            (&**entity, rows.iter().map(|(key, value)| Row(key, value.as_deref().map(Value))))
        });
        match (parts.len(), parts.clone().next()) {
            (1, Some((entity, rows))) => Self::encode_one(VERSION, entity, rows, priority),
            _ => Self::encode_group(GROUP, parts, priority),
        }
    }

    /// Returns an upper bound on the encoded size of a command's writes, or 0 if there are none.
    ///
    /// # Errors
    /// The writes exceed a limit, so they can't be encoded.
    pub(crate) fn size_bound(writes: &[(Arc<[u8]>, Batch)]) -> Result<usize> {
        let mut size = 0;
        for (entity, writes) in writes {
            writes.ops().iter().filter_map(Op::value).try_for_each(limits::check_value)?;
            size += entity.len() + writes.bytes() + (writes.len() + 1) * LENGTHS_BYTES_MAX;
        }
        limits::at_most(LENGTH, size, WRITES_BYTES_MAX)?;
        Ok(size)
    }

    fn encode_one<'a>(
        tag: u8,
        entity: &'a [u8],
        rows: impl Iterator<Item = Row<'a>>,
        priority: Priority,
    ) -> Result<Self> {
        let mut bytes = Vec::with_capacity(256);
        bytes.push(tag);
        Self::of(write(entity, rows, bytes)?, priority)
    }

    fn encode_group<'a>(
        tag: u8,
        parts: impl Iterator<Item = (&'a [u8], impl Iterator<Item = Row<'a>>)>,
        priority: Priority,
    ) -> Result<Self> {
        let (mut bytes, mut part) = (vec![tag], Vec::new());
        for (entity, rows) in parts {
            part.clear();
            part = write(entity, rows, part)?;
            limits::at_most(LENGTH, bytes.len() + part.len(), WRITES_BYTES_MAX)?;
            bytes = binary::append(&Value(&part), bytes)
                .map_err(|error| DbaError::encode(WHAT, error))?;
        }
        Self::of(bytes, priority)
    }

    /// Returns a flush, which deletes all rows of the bucket. It has no [parts](Self::parts).
    pub(crate) fn flush() -> Self {
        Self { bytes: [FLUSH].into(), priority: Priority::Vital }
    }

    /// Returns a flush that leaves only these rows in the bucket.
    pub(crate) fn flush_to(writes: &[(Arc<[u8]>, Batch)]) -> Result<Self> {
        let parts = writes.iter().map(|(entity, writes)| (&**entity, rows_of(writes)));
        Self::encode_group(FLUSH, parts, Priority::Vital)
    }

    /// Returns whether all earlier rows of the bucket are deleted.
    #[doc(hidden)]
    pub fn is_flush(&self) -> bool {
        split(&self.bytes).0 == FLUSH
    }

    /// Encodes a copy of writes to the records of `partition`.
    pub(crate) fn of_records(partition: &[u8], writes: &Batch) -> Result<Self> {
        let mut copy = Self::encode_one(RECORDS, partition, rows_of(writes), writes.priority())?;
        copy.tag();
        Ok(copy)
    }

    /// Returns the writes if this is such a copy. It has no [parts](Self::parts).
    #[doc(hidden)]
    pub fn records(&self) -> Option<Part<'_>> {
        let (tag, body, _) = split(&self.bytes);
        (tag == RECORDS).then_some(Part(body))
    }

    /// Adds the time of the entry, if there is one.
    pub(crate) fn stamped(self, stamp_ms: Option<u64>) -> Self {
        let (Some(stamp_ms), Some(tag)) = (stamp_ms, self.bytes.first()) else { return self };
        let bytes = [&[tag | STAMPED], split(&self.bytes).1, &stamp_ms.to_be_bytes()].concat();
        Self { bytes: bytes.into(), ..self }
    }

    /// Returns the time of the entry.
    pub(crate) fn stamp_ms(&self) -> Option<u64> {
        split(&self.bytes).2
    }

    fn of(bytes: Vec<u8>, priority: Priority) -> Result<Self> {
        limits::at_most(LENGTH, bytes.len(), WRITES_BYTES_MAX)?;
        Ok(Self { bytes: bytes.into(), priority })
    }

    /// Returns the encoded bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns whether a nearly full disk should accept these writes.
    pub(crate) fn makes_room(&self) -> bool {
        self.priority > Priority::Data
    }

    /// Returns how much of the disk reserve these writes may use.
    pub(crate) fn priority(&self) -> Priority {
        self.priority
    }

    /// Records in the tag whether the writes reclaim space, for the other replicas. Call it before the first clone.
    pub(crate) fn tag(&mut self) {
        if self.makes_room()
            && let Some([tag @ (VERSION | GROUP | RECORDS), ..]) = Arc::get_mut(&mut self.bytes)
        {
            *tag |= MAKES_ROOM;
        }
    }

    /// Validates and wraps untrusted bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        validate(bytes)?;
        let makes_room =
            bytes.first().is_some_and(|tag| tag & MAKES_ROOM != 0 || tag & !STAMPED == FLUSH);
        let priority = if makes_room { Priority::Freeing } else { Priority::Data };
        Ok(Self { bytes: bytes.into(), priority })
    }

    /// Iterates over the writes to each entity.
    pub fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        let (is_group, mut rest) = match split(&self.bytes) {
            (RECORDS, ..) => (false, [].as_slice()),
            (tag, body, _) => (tag != VERSION, body),
        };
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let whole = std::mem::take(&mut rest);
            if !is_group {
                return Some(Part(whole));
            }
            // The bytes were encoded locally or validated, so this can't fail.
            let (Value(part), remaining) = take(whole).ok()?;
            rest = remaining;
            Some(Part(part))
        })
    }

    /// Returns the entity's name. For writes to several entities, use [`parts`](Self::parts).
    ///
    /// # Errors
    /// The writes don't belong to exactly one entity.
    pub fn entity(&self) -> Result<&[u8]> {
        self.only_part()?.entity()
    }

    /// Calls `each` with every row in order: its clustering key, and its value or `None` for a delete.
    ///
    /// # Errors
    /// The writes don't belong to exactly one entity.
    pub fn for_each<'a>(&'a self, each: impl FnMut(&'a [u8], Option<&'a [u8]>)) -> Result<()> {
        self.only_part()?.for_each(each)
    }

    fn only_part(&self) -> Result<Part<'_>> {
        let mut parts = self.parts();
        match (parts.next(), parts.next()) {
            (Some(part), None) => Ok(part),
            _ => Err(DbaError::decode(WHAT, "they don't belong to exactly one entity")),
        }
    }

    /// Returns the writes to this entity, if there are any.
    pub(crate) fn to(&self, entity: &[u8]) -> Option<Part<'_>> {
        self.parts().find(|part| part.entity().is_ok_and(|name| name == entity))
    }
}

/// The writes to one entity.
#[derive(Clone, Copy, Debug)]
pub struct Part<'a>(&'a [u8]);

impl<'a> Part<'a> {
    /// Returns the entity's name.
    pub fn entity(self) -> Result<&'a [u8]> {
        Ok(self.split()?.0)
    }

    /// Returns whether these writes to `name` have an intent or a decision. Other buckets rely on those, so no power failure may undo
    /// them.
    pub(crate) fn needs_sync(self, name: &[u8]) -> bool {
        let mut is_found = false;
        changelog::is_name(name)
            && (self.for_each(|key, _| is_found |= two_phase::Row::is_key(name, key)).is_err()
                || is_found)
    }

    /// Returns the entity's name and the encoded rows.
    fn split(self) -> Result<(&'a [u8], &'a [u8])> {
        take(self.0)
    }

    /// Calls `each` with every row in order: its clustering key, and its value or `None` for a delete.
    pub fn for_each(self, mut each: impl FnMut(&'a [u8], Option<&'a [u8]>)) -> Result<()> {
        let (count, mut rest): (usize, _) = take(self.split()?.1)?;
        for _ in 0..count {
            let (Row(clustering, value), left) = take(rest)?;
            each(clustering, value.map(|value| value.0));
            rest = left;
        }
        Ok(())
    }
}

impl Payload for Writes {
    fn size(&self) -> usize {
        self.bytes.len() + OVERHEAD
    }
}

impl Serialize for Writes {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&self.bytes)
    }
}

impl<'de> Deserialize<'de> for Writes {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let bytes = <&[u8]>::deserialize(from)?;
        Self::from_bytes(bytes).map_err(D::Error::custom)
    }
}

/// Decodes the first value, and returns it with the remaining bytes.
fn take<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, &'a [u8])> {
    binary::take(bytes).map_err(|error| DbaError::decode(WHAT, error))
}

fn rows_of(writes: &Batch) -> impl Iterator<Item = Row<'_>> {
    writes.ops().iter().map(|op| Row(op.clustering(), op.value().map(Value)))
}

/// Appends the encoded writes of one entity to `to`.
fn write<'a>(
    entity: &'a [u8],
    rows: impl Iterator<Item = Row<'a>>,
    to: Vec<u8>,
) -> Result<Vec<u8>> {
    let writes = Fields { entity, rows: rows.collect() };
    for Row(_, value) in &writes.rows {
        limits::check_value(value.as_ref().map_or(&[], |value| value.0))?;
    }
    binary::append(&writes, to).map_err(|error| DbaError::encode(WHAT, error))
}

/// Splits a payload into its tag without flags, its body and its stamp. The tag is invalid if the payload is too short.
fn split(bytes: &[u8]) -> (u8, &[u8], Option<u64>) {
    let (tag, rest) = bytes.split_first().unwrap_or((&0, &[]));
    match rest.split_last_chunk() {
        Some((body, stamp)) if tag & STAMPED != 0 => {
            (tag & !(MAKES_ROOM | STAMPED), body, Some(u64::from_be_bytes(*stamp)))
        }
        _ => (tag & !MAKES_ROOM, rest, None),
    }
}

/// Validates the encoding, and rejects trailing bytes.
fn validate(bytes: &[u8]) -> Result<()> {
    match split(bytes) {
        (VERSION | RECORDS, body, _) => validate_part(body),
        (FLUSH, ..) if bytes.first().is_some_and(|tag| tag & MAKES_ROOM != 0) => {
            Err(DbaError::decode(WHAT, "a flush has an unknown flag"))
        }
        (0 | GROUP, [], _) => Err(DbaError::decode(WHAT, "it is empty")),
        (GROUP | FLUSH, mut rest, _) => {
            while !rest.is_empty() {
                let (Value(part), remaining) = take(rest)?;
                validate_part(part)?;
                rest = remaining;
            }
            Ok(())
        }
        (version, ..) => {
            let problem = format!("unknown version {version}, this release knows {RECORDS}");
            Err(DbaError::decode(WHAT, problem))
        }
    }
}

fn validate_part(body: &[u8]) -> Result<()> {
    let (entity, rows) = Part(body).split()?;
    limits::check_partition(entity)?;
    let (count, mut rest): (usize, _) = take(rows)?;
    for _ in 0..count {
        let (Row(clustering, value), left) = take(rest)?;
        limits::check_clustering(clustering)?;
        limits::check_value(value.as_ref().map_or(&[], |value| value.0))?;
        rest = left;
    }
    if !rest.is_empty() {
        return Err(DbaError::decode(WHAT, format!("{} bytes are left over", rest.len())));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A replica would reject such an entry, and with it all later ones.
    #[test]
    fn writes_that_replicas_would_reject_are_not_encoded() {
        let batch = Batch::new().put("a", vec![0; limits::VALUE_BYTES_MAX + 1]);
        assert!(matches!(Writes::new(b"e", &batch), Err(DbaError::Limit(_))));
    }

    #[test]
    fn the_format_is_stable_and_strict() {
        let batch = Batch::new().put("a", "1").delete("b");
        let written = Writes::new(b"e", &batch).unwrap();
        let expected = [1, 1, b'e', 2, 1, b'a', 1, 1, b'1', 1, b'b', 0];
        assert_eq!(written.as_bytes(), expected);
        assert_eq!(Writes::from_bytes(&expected).unwrap(), written);
        assert!(written.to(b"f").is_none());
        let part = written.to(b"e").unwrap();
        let mut rows = Vec::new();
        let each = |key: &[u8], value: Option<&[u8]>| rows.push((key.to_vec(), value.is_some()));
        part.for_each(each).unwrap();
        assert_eq!(rows, [(b"a".to_vec(), true), (b"b".to_vec(), false)]);

        for cut in 0..expected.len() {
            assert!(Writes::from_bytes(&expected[..cut]).is_err(), "{cut}");
        }
        assert!(Writes::from_bytes(&[&expected[..], &[0]].concat()).is_err());
        assert!(Writes::from_bytes(&[3, 1, b'e', 0]).is_err());
        assert!(Writes::from_bytes(&[1, 0, 0]).is_err(), "an entity has a name");
    }

    #[test]
    fn the_tag_tells_replicas_that_writes_reclaim_space() {
        let (put, delete) = (Batch::new().put("a", "1"), Batch::new().delete("a"));
        let group = |other: &Batch| {
            Writes::group(&[(Arc::from(*b"e"), delete.clone()), (Arc::from(*b"f"), other.clone())])
        };
        for (writes, tag) in [
            (Writes::new(b"e", &put), 0x01),
            (Writes::new(b"e", &delete), 0x81),
            (group(&put), 0x02),
            (group(&delete), 0x82),
        ] {
            let mut writes = writes.unwrap();
            let untagged = Writes::from_bytes(writes.as_bytes()).unwrap();
            writes.tag();
            let read = Writes::from_bytes(writes.as_bytes()).unwrap();
            assert_eq!(read.as_bytes(), [&[tag], &untagged.as_bytes()[1..]].concat());
            assert_eq!((untagged.makes_room(), read.makes_room()), (false, tag > 0x80));
            assert!(read.parts().map(|part| part.0).eq(untagged.parts().map(|part| part.0)));
        }
        assert!(Writes::from_bytes(&[0x82]).is_err() && Writes::from_bytes(&[0x83]).is_err());
    }

    #[test]
    fn a_stamp_follows_any_kind_of_writes() {
        let batch = Batch::new().put("a", "1");
        let (part, stamp) = ([1, b'e', 1, 1, b'a', 1, 1, b'1'], [0, 0, 0, 0, 0, 0, 1, 2]);
        for (writes, start, entities) in [
            (Writes::new(b"e", &batch), &[0x41][..], 1),
            (Writes::flush_to(&[(Arc::from(*b"e"), batch.clone())]), &[0x43, 8], 1),
            (Writes::of_records(b"e", &batch), &[0x44], 0),
        ] {
            let bytes = [start, &part, &stamp].concat();
            assert_eq!(writes.unwrap().stamped(Some(258)).as_bytes(), bytes);
            let read = Writes::from_bytes(&bytes).unwrap();
            assert_eq!((read.stamp_ms(), read.parts().count()), (Some(258), entities));
            assert!(read.parts().chain(read.records()).map(|it| it.0).eq([part]));
            assert!(Writes::from_bytes(&bytes[..8]).is_err());
        }
    }

    #[test]
    fn a_flush_is_one_byte() {
        assert_eq!(Writes::flush().as_bytes(), [3]);
        let read = Writes::from_bytes(&[3]).unwrap();
        assert!(read.is_flush() && read.parts().next().is_none());
        assert!(Writes::from_bytes(&[3, 0]).is_err());
    }

    #[test]
    fn a_multi_entity_entry_splits_into_parts() {
        let writes = [
            (b"e".as_slice().into(), Batch::new().put("a", "1")),
            (b"f".as_slice().into(), Batch::new().delete("b")),
        ];
        let written = Writes::group(&writes).unwrap();
        let expected = [2, 8, 1, b'e', 1, 1, b'a', 1, 1, b'1', 6, 1, b'f', 1, 1, b'b', 0];
        assert_eq!(written.as_bytes(), expected);
        assert_eq!(Writes::from_bytes(&expected).unwrap(), written);
        let entities: Vec<_> = written.parts().map(|part| part.entity().unwrap()).collect();
        assert_eq!(entities, [b"e", b"f"]);
        let mut rows = Vec::new();
        let each = |key: &[u8], value: Option<&[u8]>| rows.push((key.to_vec(), value.is_some()));
        written.to(b"f").unwrap().for_each(each).unwrap();
        assert_eq!(rows, [(b"b".to_vec(), false)]);
        // A cut between two entities is a valid, shorter encoding.
        for cut in (0..expected.len()).filter(|cut| *cut != 10) {
            assert!(Writes::from_bytes(&expected[..cut]).is_err(), "{cut}");
        }
        assert!(Writes::from_bytes(&[&expected[..], &[0]].concat()).is_err());
    }
}
