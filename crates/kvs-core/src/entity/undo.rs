//! The undo log that lets the commands of a transaction share one write buffer.

use super::write_buffer::{Row, WriteBuffer};
use crate::batch::Batch;

/// How the writes between two [marks](super::Scope::mark) have changed a scope's buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Marked {
    /// The change in the number of buffered rows.
    pub rows: isize,
    /// The change in the size of their keys and values.
    pub bytes: isize,
    /// Whether all the writes [free disk space](Batch::makes_room).
    pub makes_room: bool,
}

/// The writes since the last mark, if there are any.
#[derive(Default)]
pub(super) struct UndoLog(Option<Unmarked>);

struct Unmarked {
    change: Marked,
    /// The written keys, each with the buffered write that it has replaced. `None` if the buffer was empty at the mark.
    replaced: Option<Vec<(Vec<u8>, Option<Row>)>>,
}

impl UndoLog {
    /// Adds `batch` to `buffer`.
    pub(super) fn write(&mut self, buffer: &mut WriteBuffer, batch: Batch) {
        if batch.is_empty() {
            return;
        }
        let Unmarked { change, replaced } = self.0.get_or_insert_with(|| Unmarked {
            change: Marked { rows: 0, bytes: 0, makes_room: true },
            replaced: (!buffer.is_empty()).then(Vec::new),
        });
        change.rows += batch.len() as isize;
        change.bytes += batch.bytes() as isize;
        change.makes_room &= batch.makes_room();
        buffer.write_with(batch, |key, before| {
            if let Some(value) = &before {
                change.rows -= 1;
                change.bytes -= (key.len() + value.as_ref().map_or(0, Vec::len)) as isize;
            }
            if let Some(replaced) = replaced {
                replaced.push((key.to_vec(), before));
            }
        });
    }

    pub(super) fn has_writes(&self) -> bool {
        self.0.is_some()
    }

    /// Keeps the writes, and returns their effect.
    pub(super) fn mark(&mut self) -> Option<Marked> {
        self.0.take().map(|unmarked| unmarked.change)
    }

    /// Removes the writes from `buffer`. Returns whether there were any.
    pub(super) fn undo(&mut self, buffer: &mut WriteBuffer) -> bool {
        let Some(Unmarked { replaced, .. }) = self.0.take() else { return false };
        let Some(replaced) = replaced else {
            *buffer = WriteBuffer::default();
            return true;
        };
        let rows = buffer.rows();
        for (key, before) in replaced.into_iter().rev() {
            match before {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn only_marked_writes_remain_and_are_counted(
            commands in prop::collection::vec(
                (prop::collection::vec((0..12_u8, prop::option::of(0..4_usize)), 0..12), any::<bool>()),
                0..6,
            ),
        ) {
            let (mut log, mut buffer) = (UndoLog::default(), WriteBuffer::default());
            let (mut expected, mut counted) = (BTreeMap::new(), (0_isize, 0_isize));
            for (ops, is_kept) in commands {
                let mut written = BTreeMap::new();
                for (key, length) in ops {
                    let value = length.map(|length| vec![7_u8; length]);
                    log.write(&mut buffer, match value.clone() {
                        Some(value) => Batch::new().put([key], value),
                        None => Batch::new().delete([key]),
                    });
                    written.insert(vec![key], value);
                }
                if !is_kept {
                    assert_eq!(log.undo(&mut buffer), !written.is_empty());
                } else if let Some(marked) = log.mark() {
                    counted = (counted.0 + marked.rows, counted.1 + marked.bytes);
                    expected.extend(written);
                }
            }
            assert_eq!(*buffer.rows(), expected);
            let batch = buffer.into_batch();
            assert_eq!(counted, (batch.len() as isize, batch.bytes() as isize));
        }
    }
}
