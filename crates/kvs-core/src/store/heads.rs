//! The first rows of partitions, without a look at the others.

use std::ops::{Bound, ControlFlow};

use super::StoredRows;
use crate::error::Result;
use crate::format::stored_key;
use crate::heads::{HEAD_BYTES, Heads};
use crate::options::CallOptions;
use crate::page::StoredRow;
use crate::scan::{Order, Range, is_empty, prefix_end};

/// How many partitions are looked at for one page, those without a first row among them.
const LOOKS_MAX: usize = 4_096;

impl StoredRows {
    /// The rows of `range` whose clustering key is empty, at most `limit` of them. The other rows of a
    /// partition are skipped in one step. `front` bytes of each key are another layer's, and stand before
    /// the stored key of the row.
    pub async fn heads(&self, range: Range, front: usize, limit: usize) -> Result<Heads> {
        let options = CallOptions::default();
        let scan = self.store.run("names", &options, move |engine, wait| {
            let mut heads = Heads::default();
            let (mut looks, mut last) = (0, Vec::new());
            let mut rest = Some(range.clone());
            while let Some(range) = rest.take().filter(|range| !is_empty(range)) {
                engine.scan(&range, Order::Ascending, wait, &mut |key, value| {
                    if heads.rows.len() >= limit || looks >= LOOKS_MAX {
                        heads.next = Some(std::mem::take(&mut last));
                        return ControlFlow::Break(());
                    }
                    looks += 1;
                    let inner = key.get(front..).unwrap_or_default();
                    let length = stored_key::partition_length(inner).unwrap_or(inner.len());
                    let partition = key.get(..front + length).unwrap_or(key);
                    last.clear();
                    last.extend_from_slice(partition);
                    if partition.len() < key.len() {
                        if heads.rows.last().is_none_or(|row| row.key != partition) {
                            heads.headless.push(partition.to_vec());
                        }
                        let next = prefix_end(partition);
                        rest = next.map(|next| (Bound::Included(next), range.1.clone()));
                        return ControlFlow::Break(());
                    }
                    let value = value.get(..HEAD_BYTES).unwrap_or(value).to_vec();
                    heads.rows.push(StoredRow { key: key.to_vec(), value });
                    ControlFlow::Continue(())
                })?;
            }
            Ok(heads)
        });
        scan.await
    }
}
