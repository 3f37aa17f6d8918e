//! A batch of encoded writes for an engine.

use std::ops::Range;

use crate::batch::{Batch, Priority};
use crate::format::envelope::Envelope;
use crate::format::stored_key::{self, RowKind};

/// A shorter run of deletes is no cheaper as a range tombstone.
const RUN_ROWS_MIN: usize = 8;

/// An ordered list of writes to stored rows, which the engine applies atomically.
///
/// All keys and values share one buffer, so a set costs two allocations regardless of its size.
#[derive(Clone, Debug, Default)]
pub struct WriteSet {
    bytes: Vec<u8>,
    writes: Vec<Write>,
    /// The indexes of the writes in each [run of deletes](Self::delete_run).
    runs: Vec<Range<usize>>,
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

/// What a write does to its key, for an engine with range tombstones.
#[cfg(feature = "rocksdb")]
pub(super) enum Mutation<'a> {
    Put(&'a [u8]),
    Delete,
    /// Deletes all rows from the key up to and including this one.
    DeleteThrough(&'a [u8]),
}

impl WriteSet {
    /// Creates an empty set with capacity for `writes` writes totalling `bytes` bytes.
    pub fn with_capacity(writes: usize, bytes: usize) -> Self {
        let (bytes, writes) = (Vec::with_capacity(bytes), Vec::with_capacity(writes));
        Self { bytes, writes, ..Self::default() }
    }

    /// Sets the expiry time of the rows added from now on, in milliseconds since 1970 UTC.
    #[must_use]
    pub fn expiring(self, expires_at_ms: Option<u64>) -> Self {
        Self { expires_at_ms, ..self }
    }

    /// Adds a put of `value`, wrapped in its envelope, or a delete if `value` is `None`.
    pub fn row(
        &mut self,
        kind: RowKind,
        partition: &[u8],
        clustering: &[u8],
        value: Option<&[u8]>,
    ) {
        self.row_behind(&[], kind, partition, clustering, value);
    }

    /// Like [`row`](Self::row), but prepends `prefix` to the stored key.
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

    /// Adds all writes of `batch` to one partition.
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

    /// Marks these writes as freeing disk space, now or later. See [`Batch::making_room`](crate::Batch::making_room).
    #[must_use]
    pub fn making_room(self) -> Self {
        Self { makes_room: true, ..self }
    }

    /// Adds a put of an already encoded key and value, or a delete if `value` is `None`.
    pub fn stored(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.push(
            None,
            |bytes| bytes.extend_from_slice(key),
            value.map(|value| |bytes: &mut Vec<u8>| bytes.extend_from_slice(value)),
        );
    }

    /// Adds deletes of the ascending stored `keys`, which must be of one kind and include every row between the first and
    /// the last. An engine may then replace them with a range tombstone.
    ///
    /// That is cheaper to write, but it slows down reads of that kind, and doesn't trigger a compaction. So it suits rows
    /// that are short-lived and rarely read, such as the entries of a log.
    ///
    /// ```
    /// let mut writes = kvs_core::engine::WriteSet::default();
    /// writes.delete_run((0..100).map(|number| [5, 1, number]));
    /// assert_eq!(writes.len(), 100);
    /// ```
    pub fn delete_run(&mut self, keys: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        let start = self.len();
        keys.into_iter().for_each(|key| self.stored(key.as_ref(), None));
        if self.len() - start >= RUN_ROWS_MIN {
            self.runs.push(start..self.len());
        }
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

    /// Iterates over the writes as stored key and stored value, with `None` for a delete.
    #[expect(clippy::indexing_slicing, reason = "the ranges were taken from this buffer")]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&[u8], Option<&[u8]>)> {
        self.writes.iter().map(|write| {
            (&self.bytes[write.key.clone()], write.value.clone().map(|value| &self.bytes[value]))
        })
    }

    /// Like [`iter`](Self::iter), with one item for each [run of deletes](Self::delete_run).
    #[cfg(feature = "rocksdb")]
    pub(super) fn mutations(&self) -> impl Iterator<Item = (&[u8], Mutation<'_>)> {
        let (mut writes, mut runs) = (self.iter().enumerate(), self.runs.iter().peekable());
        std::iter::from_fn(move || {
            let (index, (key, value)) = writes.next()?;
            let Some(run) = runs.next_if(|run| run.start == index) else {
                return Some((key, value.map_or(Mutation::Delete, Mutation::Put)));
            };
            let (_, (last, _)) = writes.nth(run.len() - 2)?;
            Some((key, Mutation::DeleteThrough(last)))
        })
    }

    /// Returns each write's stored key up to the clustering key, or `None` if it was added as a [stored](Self::stored)
    /// key.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = Option<&[u8]>> {
        let writes = self.writes.iter();
        writes.map(|write| self.bytes.get(write.key.start..write.key.end - write.clustering_len?))
    }

    /// Returns the number of writes.
    pub fn len(&self) -> usize {
        self.writes.len()
    }

    /// Returns whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Returns whether the set only deletes, or is marked as [freeing disk space](Batch::making_room).
    pub fn makes_room(&self) -> bool {
        self.makes_room || self.writes.iter().all(|write| write.value.is_none())
    }

    /// Returns how much of the disk reserve these writes may use.
    pub(crate) fn priority(&self) -> Priority {
        Priority::of(self.makes_room(), self.iter().filter_map(|(_, value)| value))
    }

    /// Returns the total size of the keys and values in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }
}
