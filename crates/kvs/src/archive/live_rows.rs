//! Leaving out what has ended by the time it is loaded: it would take the place of what is there, and then be absent.

use std::sync::Arc;

use kvs_core::env::Clock;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{BoxStream, Result, RowKind, StoredRow, stream};

/// The rows of an archive that are there for readers at this time. An entity that has ended is left out with all of its
/// rows, and so are rows without an entity, as some are left behind.
pub(super) fn living(
    pages: BoxStream<'static, Vec<StoredRow>>,
    clock: Arc<dyn Clock>,
) -> BoxStream<'static, Vec<StoredRow>> {
    let rows = Living::new(clock);
    stream::pages((pages, rows), |(mut pages, mut rows)| {
        Box::pin(async move {
            let Some(page) = stream::next(&mut pages).await.transpose()? else {
                return Ok((Vec::new(), None));
            };
            let mut living = Vec::with_capacity(page.len());
            for row in page {
                if rows.has(&row)? {
                    living.push(row);
                }
            }
            Ok((vec![living], Some((pages, rows))))
        })
    })
}

/// Tells live rows from expired ones and from those without an entity.
pub(super) struct Living {
    clock: Arc<dyn Clock>,
    /// The stored key of the last header, if its entity has not ended. It is what the keys of the other rows begin with.
    entity: Option<Vec<u8>>,
}

impl Living {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, entity: None }
    }

    /// Whether a row is live. The header of an entity must come before its other rows.
    pub(super) fn has(&mut self, row: &StoredRow) -> Result<bool> {
        let is_over = Envelope::decode(&row.value)?.is_expired(|| self.clock.now_ms());
        if RowKind::of(&row.key)? != RowKind::Entity {
            return Ok(!is_over);
        }
        if is_header(&row.key) {
            self.entity = (!is_over).then(|| row.key.clone());
        }
        Ok(self.entity.as_ref().is_some_and(|header| row.key.starts_with(header)))
    }
}

/// Whether the stored key of a row of an entity is that of its header.
pub(super) fn is_header(key: &[u8]) -> bool {
    stored_key::partition_length(key) == Some(key.len())
}
