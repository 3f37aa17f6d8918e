//! Batches that copy or delete all rows of an entity, except its stored command results.

use std::ops::Bound;

use super::{changelog, header, history};
use crate::batch::Batch;
use crate::dba::Dba;
use crate::error::Result;
use crate::key::Key;
use crate::limits::{BATCH_BYTES_MAX, at_most, transaction_ops_max};
use crate::page::RowRef;
use crate::scan::Scan;

/// Returns the batch that deletes the entity `name`.
///
/// # Errors
/// [`Limit`](crate::DbaError::Limit) if the entity doesn't fit in one transaction.
pub async fn removed(dba: &dyn Dba, name: &[u8]) -> Result<Batch> {
    each(dba, name, Batch::new().delete(header::CLUSTERING), |batch, row| {
        batch.delete(row.clustering)
    })
    .await
}

/// Returns the batch that recreates the entity `name` under an unused name, or `None` if it doesn't exist.
///
/// # Errors
/// The errors of [`removed`].
pub async fn copied(dba: &dyn Dba, name: &[u8]) -> Result<Option<Batch>> {
    let Some(header) = dba.get(&Key::new(name, header::CLUSTERING)).await? else {
        return Ok(None);
    };
    let copy = each(dba, name, Batch::new().put(header::CLUSTERING, header), |batch, row| {
        batch.put(row.clustering, row.value)
    });
    copy.await.map(Some)
}

/// Calls `add` for each row except the header.
async fn each(
    dba: &dyn Dba,
    name: &[u8],
    mut batch: Batch,
    add: impl Fn(Batch, RowRef<'_>) -> Batch + Send,
) -> Result<Batch> {
    let own = (Bound::Included(vec![history::PREFIX + 1]), Bound::Excluded(vec![changelog::ROWS]));
    let mut next = Some(Scan::range(own));
    while let Some(scan) = next {
        let page = dba.scan(name, &scan).await?;
        batch = page.rows().fold(batch, &add);
        at_most("operations in a transaction", batch.len(), transaction_ops_max(1))?;
        at_most("bytes in a transaction", batch.bytes(), BATCH_BYTES_MAX)?;
        next = page.resume.map(|token| scan.resume(token));
    }
    Ok(batch)
}
