//! Marks the chunks of directories that a restore replaces as garbage, so that a cleanup deletes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_consistency::Executor;
use kvs_core::entity::header;
use kvs_core::file::{Files, Orphans};
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{BoxStream, Result, RowKind, RowRef, StoredRow, stream};
use parking_lot::Mutex;

use super::live_rows::is_header;

/// The number of garbage markers per page.
const MARKERS_PER_PAGE: usize = 1_000;

/// The number of garbage markers added to each directory, by name.
pub(super) type MarkerCounts = Arc<Mutex<BTreeMap<Vec<u8>, u64>>>;

/// Passes `pages` through, and appends to each directory a garbage marker for each chunk that only the existing
/// directory in `entities` refers to. Keeps one directory's chunk list in memory at a time.
pub(super) fn with_orphans(
    pages: BoxStream<'static, Vec<StoredRow>>,
    entities: Executor,
) -> (BoxStream<'static, Vec<StoredRow>>, MarkerCounts) {
    let marker_counts = MarkerCounts::default();
    let incoming = Incoming {
        pages,
        entities,
        rest: Vec::new(),
        directory: None,
        orphaned: None,
        marker_counts: marker_counts.clone(),
    };
    let pages: BoxStream<'static, Vec<StoredRow>> =
        stream::pages(incoming, |mut incoming: Incoming| {
            Box::pin(async move {
                let page = incoming.next().await?;
                Ok(page.map_or_else(|| (Vec::new(), None), |page| (vec![page], Some(incoming))))
            })
        });
    (pages, marker_counts)
}

struct Incoming {
    pages: BoxStream<'static, Vec<StoredRow>>,
    entities: Executor,
    /// The rest of a page that was split at the end of a directory.
    rest: Vec<StoredRow>,
    /// The directory whose rows are passing through.
    directory: Option<Directory>,
    /// The previous directory, while its markers are being emitted.
    orphaned: Option<Directory>,
    marker_counts: MarkerCounts,
}

struct Directory {
    /// The stored key of its header, which is the prefix of its other keys.
    header: Vec<u8>,
    orphans: Orphans,
}

impl Incoming {
    /// Returns the next page, or `None` at the end.
    async fn next(&mut self) -> Result<Option<Vec<StoredRow>>> {
        if let Some(directory) = self.orphaned.take_if(|it| !it.orphans.is_empty()) {
            return self.markers(directory).map(Some);
        }
        let mut rows = std::mem::take(&mut self.rest);
        if rows.is_empty() {
            rows = match stream::next(&mut self.pages).await.transpose()? {
                Some(page) => page,
                None => match self.directory.take_if(|it| !it.orphans.is_empty()) {
                    Some(directory) => return self.markers(directory).map(Some),
                    None => return Ok(None),
                },
            };
        }
        let mut end = None;
        for (n, row) in rows.iter().enumerate() {
            if let Some(directory) = self.directory.take_if(|it| !row.key.starts_with(&it.header))
                && !directory.orphans.is_empty()
            {
                self.orphaned = Some(directory);
                end = Some(n);
                break;
            }
            let value = Envelope::decode(&row.value)?.payload;
            if let Some(Directory { header, orphans }) = &mut self.directory {
                let clustering = row.key.get(header.len()..).unwrap_or_default();
                orphans.adopt(RowRef { clustering, value });
            } else if row.key.first() == Some(&(RowKind::Entity as u8))
                && is_header(&row.key)
                && is_directory(value)
            {
                let orphans = existing_chunks(&self.entities, &row.key).await?;
                self.directory = Some(Directory { header: row.key.clone(), orphans });
            }
        }
        self.rest = end.map(|end| rows.split_off(end)).unwrap_or_default();
        Ok(Some(rows))
    }

    /// Returns a page of markers, and keeps the directory for the next call in case it has more.
    fn markers(&mut self, mut directory: Directory) -> Result<Vec<StoredRow>> {
        let mut markers = Vec::new();
        while markers.len() < MARKERS_PER_PAGE
            && let Some((clustering, value)) = directory.orphans.next_note()?
        {
            let key = [directory.header.as_slice(), &clustering].concat();
            markers.push(StoredRow { key, value: Envelope::new(&value).encode() });
        }
        let name = stored_key::decode(&directory.header)?.1.partition().to_vec();
        let mut marker_counts = self.marker_counts.lock();
        *marker_counts.entry(name).or_default() += markers.len() as u64;
        drop(marker_counts);
        self.orphaned = Some(directory);
        Ok(markers)
    }
}

/// Returns the chunks of the existing directory with this header key, if there is one.
async fn existing_chunks(entities: &Executor, header: &[u8]) -> Result<Orphans> {
    let mut orphans = Orphans::default();
    let mut pages = entities.rows_of(stored_key::decode(header)?.1.partition());
    let mut is_first = true;
    while let Some(page) = stream::next(&mut pages).await.transpose()? {
        if std::mem::take(&mut is_first)
            && page.first().is_none_or(|(_, header)| !is_directory(header))
        {
            break;
        }
        for (clustering, value) in &page {
            orphans.lose(RowRef { clustering, value });
        }
    }
    Ok(orphans)
}

/// Returns whether a header value is that of a directory.
pub(super) fn is_directory(value: &[u8]) -> bool {
    header::read::<()>(value, b"", Files::TYPE).is_ok()
}
