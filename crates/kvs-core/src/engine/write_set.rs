//! Writes on their way to an engine.

use std::ops::Range;

use crate::batch::Batch;
use crate::format::envelope::Envelope;
use crate::format::stored_key::{self, RowKind};

/// Writes of stored rows, in order; the engine applies all or none.
///
/// Keys and values lie one after another in one buffer: a batch costs two allocations, however many
/// rows it has.
#[derive(Clone, Debug, Default)]
pub struct WriteSet {
    bytes: Vec<u8>,
    writes: Vec<Write>,
    makes_room: bool,
    expires_at_ms: Option<u64>,
}

#[derive(Clone, Debug)]
struct Write {
    key: Range<usize>,
    value: Option<Range<usize>>,
    /// The length of the clustering key at the end of `key`; unknown for a stored key.
    clustering_len: Option<usize>,
}

impl WriteSet {
    /// An empty set with room for `writes` writes of `bytes` bytes together.
    pub fn with_capacity(writes: usize, bytes: usize) -> Self {
        let (bytes, writes) = (Vec::with_capacity(bytes), Vec::with_capacity(writes));
        Self { bytes, writes, ..Self::default() }
    }

    /// The same, and the rows that it sets from now on end at this time, in milliseconds since 1970 UTC.
    #[must_use]
    pub fn expiring(self, expires_at_ms: Option<u64>) -> Self {
        Self { expires_at_ms, ..self }
    }

    /// Adds: set a row to a value, in its envelope; `None` removes the row.
    pub fn row(
        &mut self,
        kind: RowKind,
        partition: &[u8],
        clustering: &[u8],
        value: Option<&[u8]>,
    ) {
        self.row_behind(&[], kind, partition, clustering, value);
    }

    /// The same with `prefix` before the row's stored key.
    pub fn row_behind(
        &mut self,
        prefix: &[u8],
        kind: RowKind,
        partition: &[u8],
        clustering: &[u8],
        value: Option<&[u8]>,
    ) {
        let value = value.map(|value| self.envelope(kind, clustering, value));
        self.push(
            Some(clustering.len()),
            |bytes| {
                bytes.extend_from_slice(prefix);
                stored_key::encode_into(bytes, kind, partition, clustering);
            },
            value.map(|value| move |bytes: &mut Vec<u8>| value.encode_into(bytes)),
        );
    }

    /// Adds all of `batch`, to rows of one partition.
    pub fn batch(&mut self, kind: RowKind, partition: &[u8], batch: &Batch) {
        self.makes_room = batch.makes_room() && (self.is_empty() || self.makes_room());
        let prefix = stored_key::encode(kind, partition, &[]);
        for op in batch.ops() {
            let key = |bytes: &mut Vec<u8>| {
                bytes.extend_from_slice(&prefix);
                bytes.extend_from_slice(op.clustering());
            };
            let value = op.value().map(|value| self.envelope(kind, op.clustering(), value));
            let value = value.map(|value| move |bytes: &mut Vec<u8>| value.encode_into(bytes));
            self.push(Some(op.clustering().len()), key, value);
        }
    }

    fn envelope<'a>(&self, kind: RowKind, clustering: &[u8], payload: &'a [u8]) -> Envelope<'a> {
        match kind {
            RowKind::Entity => Envelope::of_entity(clustering, payload),
            _ => Envelope { expires_at_ms: self.expires_at_ms, payload },
        }
    }

    /// Says that these writes make room, or let some be made later; see
    /// [`Batch::making_room`](crate::Batch::making_room).
    #[must_use]
    pub fn making_room(self) -> Self {
        Self { makes_room: true, ..self }
    }

    /// Adds: set a stored key to a stored value, both as they are; `None` removes the key.
    pub fn stored(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.push(
            None,
            |bytes| bytes.extend_from_slice(key),
            value.map(|value| |bytes: &mut Vec<u8>| bytes.extend_from_slice(value)),
        );
    }

    fn push(
        &mut self,
        clustering_len: Option<usize>,
        key: impl FnOnce(&mut Vec<u8>),
        value: Option<impl FnOnce(&mut Vec<u8>)>,
    ) {
        let start = self.bytes.len();
        key(&mut self.bytes);
        let middle = self.bytes.len();
        let value = value.map(|value| {
            value(&mut self.bytes);
            middle..self.bytes.len()
        });
        self.writes.push(Write { key: start..middle, value, clustering_len });
    }

    /// The writes: stored key, and stored value or `None` for a removal.
    #[expect(clippy::indexing_slicing, reason = "the ranges were measured in this very buffer")]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&[u8], Option<&[u8]>)> {
        self.writes.iter().map(|write| {
            (&self.bytes[write.key.clone()], write.value.clone().map(|value| &self.bytes[value]))
        })
    }

    /// For each write, its stored key up to the clustering key; `None` if it was added as a [stored](Self::stored) key.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = Option<&[u8]>> {
        let writes = self.writes.iter();
        writes.map(|write| self.bytes.get(write.key.start..write.key.end - write.clustering_len?))
    }

    /// How many writes there are.
    pub fn len(&self) -> usize {
        self.writes.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Whether it takes no more room, or [makes some](Batch::making_room).
    pub fn makes_room(&self) -> bool {
        self.makes_room || self.writes.iter().all(|write| write.value.is_none())
    }

    /// Bytes of all keys and values together.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }
}
