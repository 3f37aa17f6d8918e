//! A skip scan over the head rows of partitions.

use std::ops::{Bound, ControlFlow};

use super::StoredRows;
use crate::error::Result;
use crate::format::envelope::Envelope;
use crate::format::{stored_key, typed};
use crate::heads::{HEAD_BYTES, Heads};
use crate::options::CallOptions;
use crate::page::StoredRow;
use crate::scan::{Order, Range, is_empty, prefix_end};

/// The maximum number of partitions visited for one page, including those without a head row.
const VISITS_MAX: usize = 4_096;

impl StoredRows {
    /// Returns up to `limit` rows of `range` whose clustering key is empty. One seek skips a partition's other rows.
    /// `prefix_len` is the length of a prefix, such as a bucket number, that a higher layer puts before each stored
    /// key.
    pub async fn heads(&self, range: Range, prefix_len: usize, limit: usize) -> Result<Heads> {
        let options = CallOptions::default();
        let scan = self.store.run("names", &options, move |engine, wait| {
            let mut heads = Heads::default();
            let (mut visits, mut last) = (0, Vec::new());
            let mut rest = Some(range.clone());
            while let Some(range) = rest.take().filter(|range| !is_empty(range)) {
                engine.scan(&range, Order::Ascending, wait, &mut |key, value| {
                    if heads.rows.len() >= limit || visits >= VISITS_MAX {
                        heads.next = Some(std::mem::take(&mut last));
                        return ControlFlow::Break(());
                    }
                    visits += 1;
                    let inner = key.get(prefix_len..).unwrap_or_default();
                    let length = stored_key::partition_length(inner).unwrap_or(inner.len());
                    let partition = key.get(..prefix_len + length).unwrap_or(key);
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
                    heads.rows.push(StoredRow { key: key.to_vec(), value: truncate(value) });
                    ControlFlow::Continue(())
                })?;
            }
            Ok(heads)
        });
        scan.await
    }
}

/// Cuts a stored value to [`HEAD_BYTES`]. An entity's shapes are left out first, because its type name follows them.
fn truncate(stored: &[u8]) -> Vec<u8> {
    let parts = match Envelope::decode(stored) {
        Ok(Envelope { payload, .. }) if typed::shapes(payload).is_some() => {
            let (envelope, _) = stored.split_at(stored.len() - payload.len());
            let [expiring, plain] = typed::around_shapes(payload);
            [envelope, expiring, plain]
        }
        _ => [stored, &[], &[]],
    };
    let mut head = Vec::new();
    for part in parts {
        head.extend_from_slice(part.get(..HEAD_BYTES - head.len()).unwrap_or(part));
    }
    head
}
