//! The buffer of a command's uncommitted writes.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::header;
use crate::batch::{Batch, Op};

/// A row's value, or `None` for a delete.
pub(super) type Row = Option<Vec<u8>>;
/// Rows by clustering key.
pub(super) type Rows = BTreeMap<Vec<u8>, Row>;

/// The largest batch that is searched linearly. A score on a board with five periods fits.
const FEW: usize = 32;

/// The writes of a command that has not been submitted.
pub(super) enum WriteBuffer {
    /// One small or strictly sorted batch, which is passed on unchanged.
    Once(Batch),
    /// Any other writes, with whether they all free space, whether a row was both put and deleted, and whether they
    /// [keep the due time](Batch::keeping_due_time).
    Rows { rows: Rows, makes_room: bool, is_folded: bool, keeps_due_time: bool },
}

impl Default for WriteBuffer {
    fn default() -> Self {
        Self::Once(Batch::new())
    }
}

impl WriteBuffer {
    /// Creates a buffer with these uncommitted rows.
    pub(super) fn over(rows: Rows) -> Self {
        Self::Rows { rows, makes_room: false, is_folded: true, keeps_due_time: false }
    }

    pub(super) fn is_empty(&self) -> bool {
        match self {
            Self::Once(batch) => batch.is_empty(),
            Self::Rows { rows, .. } => rows.is_empty(),
        }
    }

    /// Returns the buffered write to a row: `None` if there is none, and `Some(None)` for a delete.
    pub(super) fn get(&self, clustering: &[u8]) -> Option<Option<&[u8]>> {
        match self {
            Self::Once(batch) => {
                let written = candidates(batch, clustering, |key| key == clustering)
                    .iter()
                    .rfind(|op| op.clustering() == clustering);
                written.map(Op::value)
            }
            Self::Rows { rows, .. } => rows.get(clustering).map(Option::as_deref),
        }
    }

    /// Adds the operations of `batch`.
    pub(super) fn write(&mut self, batch: Batch) {
        self.write_with(batch, |_, _| {});
    }

    /// Like [`write`](Self::write), and passes each key to `replaced`, with the buffered write that it replaces. The first
    /// batch may be left out of that.
    pub(super) fn write_with(&mut self, batch: Batch, replaced: impl FnMut(&[u8], Option<Row>)) {
        if batch.is_empty() {
            return;
        }
        let is_sorted = || batch.ops().is_sorted_by(|a, b| a.clustering() < b.clustering());
        if self.is_empty() && (batch.len() <= FEW || is_sorted()) {
            *self = Self::Once(batch);
            return;
        }
        let is_first = self.is_empty();
        // Only the header has the due time, so the reply to an idempotency key doesn't change it.
        let kept_due_time = self.keeps_due_time()
            && batch.ops().iter().all(|op| *op.clustering() != header::CLUSTERING);
        let (rows, makes_room, is_folded) = self.parts();
        *makes_room = batch.makes_room() && (is_first || *makes_room);
        *is_folded |= fold(rows, batch, replaced);
        if let Self::Rows { keeps_due_time, .. } = self {
            *keeps_due_time = kept_due_time;
        }
    }

    fn keeps_due_time(&self) -> bool {
        match self {
            Self::Once(batch) => batch.keeps_due_time(),
            Self::Rows { keeps_due_time, .. } => *keeps_due_time,
        }
    }

    /// Returns the buffered keys that start with `prefix`, without it.
    pub(super) fn under(&self, prefix: &[u8]) -> BTreeSet<Vec<u8>> {
        let suffix = |key: &[u8]| key.strip_prefix(prefix).map(<[u8]>::to_vec);
        match self {
            Self::Once(batch) => {
                let ops = candidates(batch, prefix, |key| key.starts_with(prefix));
                ops.iter().filter_map(|op| suffix(op.clustering())).collect()
            }
            Self::Rows { rows, .. } => {
                let from = rows.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
                from.map_while(|(key, _)| suffix(key)).collect()
            }
        }
    }

    /// Returns all writes by row.
    pub(super) fn rows(&mut self) -> &mut Rows {
        self.parts().0
    }

    /// Converts the buffer into one batch.
    pub(super) fn into_batch(self) -> Batch {
        let keeps_due_time = self.keeps_due_time();
        let (rows, makes_room, is_folded) = match self {
            Self::Once(batch) => return batch,
            Self::Rows { rows, makes_room, is_folded, .. } => (rows, makes_room, is_folded),
        };
        let mut batch = Batch::new();
        batch.extend(rows.into_iter().map(|(clustering, value)| match value {
            Some(value) => Op::Put { clustering, value },
            None => Op::Delete { clustering },
        }));
        let batch = if is_folded { batch.folded() } else { batch };
        let batch = if keeps_due_time { batch.keeping_due_time() } else { batch };
        if makes_room { batch.making_room() } else { batch }
    }

    fn parts(&mut self) -> (&mut Rows, &mut bool, &mut bool) {
        loop {
            match self {
                Self::Rows { rows, makes_room, is_folded, keeps_due_time } => {
                    // The caller may change the header.
                    *keeps_due_time = false;
                    return (rows, makes_room, is_folded);
                }
                Self::Once(batch) => {
                    let (makes_room, mut rows) = (batch.makes_room(), Rows::new());
                    let is_folded = fold(&mut rows, std::mem::take(batch), |_, _| {});
                    *self = Self::Rows { rows, makes_room, is_folded, keeps_due_time: false };
                }
            }
        }
    }
}

/// Narrows a large, sorted `batch` to the run of matching keys that begins at `first`. A small one may be in any order.
fn candidates<'a>(batch: &'a Batch, first: &[u8], matches: impl Fn(&[u8]) -> bool) -> &'a [Op] {
    let ops = batch.ops();
    if ops.len() <= FEW {
        return ops;
    }
    let (_, ops) = ops.split_at(ops.partition_point(|op| op.clustering() < first));
    ops.split_at(ops.partition_point(|op| matches(op.clustering()))).0
}

/// Adds `batch` to `rows`, and returns whether that makes them [folded](Batch::folded). Writing a row again in the same way, as
/// each command does with its header, doesn't: the last write then inserts or removes the row exactly if the first one did.
fn fold(rows: &mut Rows, batch: Batch, mut replaced: impl FnMut(&[u8], Option<Row>)) -> bool {
    let mut is_folded = batch.is_folded();
    for (clustering, value) in batch.into_iter().map(row) {
        match rows.entry(clustering) {
            Entry::Vacant(entry) => {
                replaced(entry.key(), None);
                entry.insert(value);
            }
            Entry::Occupied(mut entry) => {
                is_folded |= entry.get().is_some() != value.is_some();
                let before = entry.insert(value);
                replaced(entry.key(), Some(before));
            }
        }
    }
    is_folded
}

fn row(op: Op) -> (Vec<u8>, Row) {
    match op {
        Op::Put { clustering, value } => (clustering, Some(value)),
        Op::Delete { clustering } => (clustering, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_batch_is_searched_in_any_order() {
        for step in [1, 7] {
            let key = |n: u16| [n * step % 100 / 10, n * step % 10].map(|digit| digit as u8);
            let mut buffer = WriteBuffer::default();
            buffer.write((0..100).map(key).fold(Batch::new(), |batch, key| batch.put(key, key)));
            assert_eq!(matches!(buffer, WriteBuffer::Once(_)), step == 1);
            assert!((0..100).map(key).all(|key| buffer.get(&key) == Some(Some(&key))));
            assert_eq!([buffer.get(&[4]), buffer.get(&[10])], [None, None]);
            assert_eq!(buffer.under(&[4]), (0..10).map(|n| vec![n]).collect());
        }
    }

    #[test]
    fn a_batch_keeps_the_due_time_unless_another_writes_the_header() {
        let header = Batch::new().put(header::CLUSTERING, "1");
        let (marked, row) = (header.clone().keeping_due_time(), Batch::new().put([0x10], "2"));
        assert!(!marked.clone().put(header::CLUSTERING, "2").keeps_due_time());
        for (batches, expected) in [
            (vec![&marked], true),
            (vec![&marked, &row, &row], true),
            (vec![&header, &marked], false),
            (vec![&marked, &row, &header, &row], false),
        ] {
            let mut buffer = WriteBuffer::default();
            batches.iter().for_each(|batch| buffer.write(Batch::clone(batch)));
            assert_eq!(buffer.into_batch().keeps_due_time(), expected, "{batches:?}");
        }
    }

    #[test]
    fn only_a_row_that_is_both_put_and_deleted_folds_a_batch() {
        let (put, delete) = (Batch::new().put("a", "1"), Batch::new().delete("a"));
        for (first, second, is_folded) in
            [(&put, &put, false), (&put, &delete, true), (&delete, &put, true)]
        {
            let mut buffer = WriteBuffer::default();
            buffer.write(first.clone());
            buffer.write(second.clone());
            assert_eq!(buffer.into_batch().is_folded(), is_folded);
        }
    }
}
