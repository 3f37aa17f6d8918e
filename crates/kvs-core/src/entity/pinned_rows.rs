//! Saves rows in an entity's [`Pins`] before they are replaced, and reads the rows at a pin.

use std::ops::Bound;
use std::sync::Arc;

use async_trait::async_trait;

use super::{header, lay_over};
use crate::batch::Batch;
use crate::dba::{Dba, get_row};
use crate::error::{DbaError, Result};
use crate::key::Key;
use crate::options::CallOptions;
use crate::page::Page;
use crate::pins::{Pins, Retained};
use crate::scan::Scan;
use crate::stream;

/// Saves the row that a write is about to replace. The caller holds the entity's lock.
pub(super) async fn save_row(pins: &Pins, rows: &dyn Dba, name: &[u8], key: &[u8]) {
    if pins.is_pinned(name) && pins.needs(name, key) {
        pins.save(name, key, get_row(rows, name, key, &CallOptions::default()).await);
    }
}

/// Saves the rows that `writes` is about to replace. The caller holds the entity's lock.
pub(super) async fn save(pins: &Pins, rows: &dyn Dba, name: &[u8], writes: &Batch) {
    if pins.is_pinned(name) {
        for op in writes.ops() {
            save_row(pins, rows, name, op.clustering()).await;
        }
    }
}

/// A read-only view of the rows at a pin.
pub(super) struct PinnedRows {
    pub(super) rows: Arc<dyn Dba>,
    pub(super) pins: Arc<Pins>,
    pub(super) id: u64,
    /// Releases the pin with this view, unless the reader holds it separately.
    pub(super) _retained: Option<Retained>,
}

const READ_ONLY: DbaError = DbaError::Unsupported { operation: "writing", on: "to a snapshot" };

#[async_trait]
impl Dba for PinnedRows {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        // Every pin has saved the header.
        let is_saved = *key.clustering() == header::CLUSTERING;
        let found = if is_saved { None } else { self.rows.get_with(key, options).await? };
        // The saved values are checked after the read, so that they cover any write that it saw.
        let at = Bound::Included(key.clustering().to_vec());
        let mut replaced = self.pins.replaced(key.partition(), self.id, &(at.clone(), at))?;
        Ok(replaced.remove(key.clustering()).unwrap_or(found))
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        stream::filled(scan, |scan| async move {
            let page = self.rows.scan_with(name, &scan, options).await?;
            lay_over(page, &scan, |range| self.pins.replaced(name, self.id, range))
        })
        .await
    }

    async fn put_with(&self, _: &Key, _: Vec<u8>, _: &CallOptions) -> Result<()> {
        Err(READ_ONLY)
    }

    async fn delete_with(&self, _: &Key, _: &CallOptions) -> Result<()> {
        Err(READ_ONLY)
    }

    async fn write_with(&self, _: &[u8], _: Batch, _: &CallOptions) -> Result<()> {
        Err(READ_ONLY)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::env::Env;
    use crate::format::stored_key::RowKind;
    use crate::store::Store;

    #[tokio::test]
    async fn each_pin_keeps_its_rows_until_it_is_released() {
        let (env, clock) = Env::manual(0, 7);
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let pins = Arc::new(Pins::new(env.clock));
        let write = async |batch: Batch| {
            save(&pins, &*rows, b"e", &batch).await;
            rows.write(b"e", batch).await.unwrap();
        };
        let read = async |id| {
            let pinned = PinnedRows { rows: rows.clone(), pins: pins.clone(), id, _retained: None };
            let page = pinned.scan(b"e", &Scan::all()).await.ok()?;
            String::from_utf8(page.rows().flat_map(|row| row.value).copied().collect()).ok()
        };
        let mut ids = Vec::new();
        for batch in [
            Batch::new().put("a", "1").put("b", "2"),
            Batch::new().put("a", "3").put("c", "4"),
            Batch::new().delete("b").put("a", "5"),
        ] {
            write(batch).await;
            ids.push(pins.pin(Arc::from(*b"e"), None));
        }
        write(Batch::new().delete("c").put("d", "6")).await;
        for (id, expected) in ids.iter().zip(["12", "324", "54"]) {
            assert_eq!(read(*id).await.unwrap(), expected);
        }

        let _first = pins.retain(ids[0]);
        clock.advance(Duration::from_secs(120));
        drop(pins.retain(ids[1]));
        assert_eq!((read(ids[1]).await, read(ids[2]).await), (None, None));
        assert_eq!(read(ids[0]).await.unwrap(), "12");

        pins.release_all();
        assert_eq!(read(ids[0]).await, None);
    }
}
