//! Directories of files that take the place of others: what only those knew is left to a cleanup.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use kvs_consistency::Executor;
use kvs_core::entity::header;
use kvs_core::file::{Files, Orphans};
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{BoxStream, Result, RowKind, RowRef, StoredRow, stream};

use super::living::is_header;

/// Notes of chunks in a page.
const NOTES: usize = 1_000;

/// How many notes were added to directories, by their names.
pub(super) type Noted = Arc<Mutex<BTreeMap<Vec<u8>, u64>>>;

/// The same pages, on their way to where `entities` are, with notes in each directory of the chunks that only the one
/// before it knew. So these are in memory for one directory at a time.
pub(super) fn with_orphans(
    pages: BoxStream<'static, Vec<StoredRow>>,
    entities: Executor,
) -> (BoxStream<'static, Vec<StoredRow>>, Noted) {
    let noted = Noted::default();
    let incoming = Incoming {
        pages,
        entities,
        rest: Vec::new(),
        directory: None,
        orphaned: None,
        noted: noted.clone(),
    };
    let pages: BoxStream<'static, Vec<StoredRow>> =
        stream::pages(incoming, |mut incoming: Incoming| {
            Box::pin(async move {
                let page = incoming.next().await?;
                Ok(page.map_or_else(|| (Vec::new(), None), |page| (vec![page], Some(incoming))))
            })
        });
    (pages, noted)
}

struct Incoming {
    pages: BoxStream<'static, Vec<StoredRow>>,
    entities: Executor,
    /// Rows that come behind a directory.
    rest: Vec<StoredRow>,
    /// The directory whose rows come.
    directory: Option<Directory>,
    /// The one before, while its notes come.
    orphaned: Option<Directory>,
    noted: Noted,
}

struct Directory {
    /// The stored key of its header, with which those of its other rows begin.
    header: Vec<u8>,
    orphans: Orphans,
}

impl Incoming {
    /// The next page; `None` behind the last one.
    async fn next(&mut self) -> Result<Option<Vec<StoredRow>>> {
        if let Some(directory) = self.orphaned.take_if(|it| !it.orphans.is_empty()) {
            return self.notes(directory).map(Some);
        }
        let mut rows = std::mem::take(&mut self.rest);
        if rows.is_empty() {
            rows = match stream::next(&mut self.pages).await.transpose()? {
                Some(page) => page,
                None => match self.directory.take_if(|it| !it.orphans.is_empty()) {
                    Some(directory) => return self.notes(directory).map(Some),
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
                let orphans = before(&self.entities, &row.key).await?;
                self.directory = Some(Directory { header: row.key.clone(), orphans });
            }
        }
        self.rest = end.map(|end| rows.split_off(end)).unwrap_or_default();
        Ok(Some(rows))
    }

    /// A page of notes; the directory comes again if there are more.
    fn notes(&mut self, mut directory: Directory) -> Result<Vec<StoredRow>> {
        let mut notes = Vec::new();
        while notes.len() < NOTES
            && let Some((clustering, value)) = directory.orphans.next_note()?
        {
            let key = [directory.header.as_slice(), &clustering].concat();
            notes.push(StoredRow { key, value: Envelope::new(&value).encode() });
        }
        let name = stored_key::decode(&directory.header)?.1.partition().to_vec();
        let mut noted = self.noted.lock().unwrap_or_else(PoisonError::into_inner);
        *noted.entry(name).or_default() += notes.len() as u64;
        drop(noted);
        self.orphaned = Some(directory);
        Ok(notes)
    }
}

/// What the directory knows that has this header's key, and is there.
async fn before(entities: &Executor, header: &[u8]) -> Result<Orphans> {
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

/// Whether the value of a header is that of a directory.
pub(super) fn is_directory(value: &[u8]) -> bool {
    header::read::<()>(value, b"", Files::TYPE).is_ok()
}
