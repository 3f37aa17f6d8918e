//! Splits a restore into two passes over the archive, so that boards are loaded last.
//!
//! On a cluster, a board announces its overdue closings as soon as it is loaded. If its feed were loaded later, that would
//! overwrite them.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::stream::once;
use futures_util::{StreamExt, TryStreamExt};
use kvs_core::format::envelope::Envelope;
use kvs_core::{BoxStream, RowKind, StoredRow};
use kvs_sort::internal::due_ms;
use parking_lot::Mutex;

use super::Progress;
use super::live_rows::is_header;
use super::read::ArchiveReader;

/// Returns whether this is the header of a board that has a closing to announce, or will have one without a write.
pub(super) fn announces(row: &StoredRow) -> bool {
    row.key.first() == Some(&(RowKind::Entity as u8))
        && is_header(&row.key)
        && Envelope::decode(&row.value).is_ok_and(|it| due_ms(it.payload).is_some())
}

/// Recognizes the rows of such boards. It has the stored key of the last one's header, which is the prefix of its other keys.
#[derive(Default)]
struct BoardRows(Option<Vec<u8>>);

impl BoardRows {
    fn includes(&mut self, row: &StoredRow) -> bool {
        if announces(row) {
            self.0 = Some(row.key.clone());
        }
        self.0.as_ref().is_some_and(|header| row.key.starts_with(header))
    }
}

/// What the first pass leaves to the second.
struct Deferred<P> {
    /// The indexes of the parts that have such rows.
    parts: BTreeSet<usize>,
    rows: u64,
    progress: P,
}

/// Returns all rows but those of such boards, and then the rest. Read the streams in that order.
pub(super) fn boards_last(
    archive: ArchiveReader,
    progress: impl FnMut(Progress) + Send + 'static,
) -> Vec<BoxStream<'static, Vec<StoredRow>>> {
    let total = archive.rows();
    let shared = Arc::new(Mutex::new(Deferred { parts: BTreeSet::new(), rows: 0, progress }));

    let (deferred, mut boards, mut part, mut done) = (shared.clone(), BoardRows::default(), 0, 0);
    let first = archive.clone().pages(|_| {}).map_ok(move |mut rows| {
        let (mut deferred, count) = (deferred.lock(), rows.len());
        rows.retain(|row| !boards.includes(row));
        deferred.parts.extend((rows.len() < count).then_some(part));
        deferred.rows += (count - rows.len()) as u64;
        (part, done) = (part + 1, done + rows.len() as u64);
        (deferred.progress)(Progress { rows: done, total: Some(total) });
        rows
    });

    let (deferred, mut boards) = (shared.clone(), BoardRows::default());
    let parts = once(async move { archive.with_parts(&deferred.lock().parts).pages(|_| {}) });
    let second = parts.flatten().map_ok(move |mut rows| {
        let mut deferred = shared.lock();
        rows.retain(|row| boards.includes(row));
        deferred.rows = deferred.rows.saturating_sub(rows.len() as u64);
        let done = total.saturating_sub(deferred.rows);
        (deferred.progress)(Progress { rows: done, total: Some(total) });
        rows
    });
    vec![Box::pin(first), Box::pin(second)]
}
