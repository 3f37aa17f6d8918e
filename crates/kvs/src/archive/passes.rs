//! Splits a restore into two passes over the archive, so that boards are loaded last.
//!
//! A board announces its overdue closings as soon as it is loaded. If its feed were loaded later, that would overwrite them.

use std::sync::Arc;

use futures_util::TryStreamExt;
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

/// Returns all rows but those of such boards, and then the rest.
pub(super) fn boards_last(
    archive: &ArchiveReader,
    progress: impl FnMut(Progress) + Send + 'static,
) -> [BoxStream<'static, Vec<StoredRow>>; 2] {
    let (total, shared) = (Some(archive.rows()), Arc::new(Mutex::new((0, progress))));
    [false, true].map(|wants_boards| -> BoxStream<'static, _> {
        // The stored key of the last board's header, which is the prefix of its other keys.
        let (shared, mut board) = (shared.clone(), None::<Vec<u8>>);
        Box::pin(archive.clone().pages(|_| {}).map_ok(move |mut rows| {
            rows.retain(|row| {
                if announces(row) {
                    board = Some(row.key.clone());
                }
                board.as_ref().is_some_and(|it| row.key.starts_with(it)) == wants_boards
            });
            let (done, progress) = &mut *shared.lock();
            *done += rows.len() as u64;
            progress(Progress { rows: *done, total });
            rows
        }))
    })
}
