//! Deletes large key ranges in batches.

use std::ops::{Bound, RangeBounds};

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{Order, Range, Result};
use tokio::sync::Mutex;
use tokio::task::yield_now;

/// The limits of one batch, in rows and bytes.
const ROWS: usize = 4_096;
const BYTES: usize = 4 << 20;

/// Deletes a large range in steps. A step resumes where the last one ended, as a scan from the start of the range would
/// step over all tombstones so far.
#[derive(Default)]
pub(crate) struct Removal {
    /// The last key that was deleted.
    last: Mutex<Option<Vec<u8>>>,
}

impl Removal {
    /// Deletes some rows of a range. Returns `false` if the whole range is empty.
    pub(crate) async fn step(&self, raw: &StoredRows, range: Range) -> Result<bool> {
        let mut last = self.last.lock().await;
        if let Some(key) = last.take_if(|key| range.contains(key)) {
            *last = delete_page(raw, (Bound::Excluded(key), range.1.clone())).await?;
            if last.is_some() {
                return Ok(true);
            }
        }
        let Some(key) = delete_page(raw, range).await? else { return Ok(false) };
        *last = Some(key);
        Ok(true)
    }
}

/// Deletes the first rows of a range, and returns the last of their keys.
pub(crate) async fn delete_page(raw: &StoredRows, range: Range) -> Result<Option<Vec<u8>>> {
    let mut found = raw.scan_once(range, Order::Ascending, ROWS, BYTES).await?;
    let mut deletes = WriteSet::default();
    found.iter().for_each(|row| deletes.stored(&row.key, None));
    raw.write(deletes).await?;
    if !found.is_empty() {
        // Neither call has to wait, so a loop over many pages would keep the thread from the node's other tasks.
        yield_now().await;
    }
    Ok(found.pop().map(|row| row.key))
}

#[cfg(test)]
mod tests {
    use kvs_core::Store;

    use super::*;

    #[tokio::test]
    async fn steps_resume_and_miss_no_row() {
        let (raw, removal) = (Store::memory().raw(), Removal::default());
        let key = |n: usize| [&[6][..], &n.to_be_bytes()].concat();
        let put = async |keys: std::ops::Range<usize>| {
            let mut writes = WriteSet::default();
            keys.for_each(|n| writes.stored(&key(n), Some(b"")));
            raw.write(writes).await.unwrap();
        };
        let range = || (Bound::Included(vec![6]), Bound::Excluded(vec![7]));
        put(0..2 * ROWS).await;
        assert!(removal.step(&raw, range()).await.unwrap());
        put(0..1).await;
        assert!(removal.step(&raw, range()).await.unwrap());
        assert!(raw.get(key(0)).await.unwrap().is_some(), "the step resumed after this key");
        assert!(removal.step(&raw, range()).await.unwrap());
        assert_eq!(raw.get(key(0)).await.unwrap(), None);
        assert!(!removal.step(&raw, range()).await.unwrap());
    }
}
