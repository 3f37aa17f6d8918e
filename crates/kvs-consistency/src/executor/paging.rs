//! Reads the pages of a stream from one snapshot.

use std::any::Any;
use std::sync::Arc;

use kvs_core::Value;
use kvs_core::codec::Bytes;
use kvs_core::entity::operation::PAGE_ITEMS_MAX;

use super::entity::Entity;
use crate::registry::{Command, Failure};

/// The page size and snapshot of a stream.
///
/// The first page is short, because the caller may want only one item, and later pages grow. If everything fits in the
/// first page, no snapshot is needed. Otherwise the owner takes a snapshot, and all pages are read from it, including
/// the first one again. Reads with weaker consistency take no snapshot, so each of their pages is consistent only
/// within itself.
pub(crate) struct Paging {
    items: u32,
    snapshot: Option<u64>,
    /// Releases an embedded store's snapshot when the stream ends or is dropped.
    _guard: Option<Arc<dyn Any + Send + Sync>>,
}

impl Paging {
    pub(crate) const FIRST: Self = Self { items: 16, snapshot: None, _guard: None };
    const LONGEST: u32 = 1_024;

    /// Starts with a page of `items` items, clamped to the maximum page size.
    pub(crate) fn of(items: usize) -> Self {
        let items = items.clamp(1, PAGE_ITEMS_MAX as usize);
        Self { items: items as u32, snapshot: None, _guard: None }
    }

    /// Returns the size of the next page.
    pub(crate) fn items(&self) -> u32 {
        self.items
    }

    /// Returns the state for the following, larger page.
    pub(crate) fn longer(self) -> Self {
        Self { items: (4 * self.items).min(Self::LONGEST), ..self }
    }

    /// Runs `query` for one page. `is_last` tells whether a page is the last one.
    pub(crate) async fn read<P: Value>(
        &mut self,
        entity: &Entity,
        query: Command,
        is_last: impl Fn(&P) -> bool,
    ) -> Result<P, Failure> {
        if !entity.options().consistency.is_linearizable() {
            return entity.run(query).await;
        }
        let moment = match self.snapshot {
            Some(moment) => moment,
            None => {
                let page = entity.run(query.clone()).await?;
                if is_last(&page) {
                    return Ok(page);
                }
                let id = entity.run(Command::Hold).await?;
                self._guard = entity.retain_snapshot(id);
                id
            }
        };
        self.snapshot = Some(moment);
        entity.run(Command::At { moment, query: Bytes(query.to_bytes()?) }).await
    }
}
