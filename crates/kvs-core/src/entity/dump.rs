//! All rows of an entity: to copy it, and to remove it. The results of its commands are not among them.

use std::ops::Bound;

use super::{changelog, header, history};
use crate::batch::Batch;
use crate::dba::Dba;
use crate::error::Result;
use crate::key::Key;
use crate::limits::{BATCH_BYTES_MAX, TRANSACTION_OPS_MAX, at_most};
use crate::page::RowRef;
use crate::scan::Scan;

/// What removes the entity `name`.
///
/// # Errors
/// [`Limit`](crate::DbaError::Limit) if it has more rows than one transaction takes.
pub async fn removed(dba: &dyn Dba, name: &[u8]) -> Result<Batch> {
    each(dba, name, Batch::new().delete(header::CLUSTERING), |batch, row| {
        batch.delete(row.clustering)
    })
    .await
}

/// What makes another entity, of which there are no rows, the same as the entity `name`; `None` if there is no
/// entity `name`.
///
/// # Errors
/// Those of [`removed`].
pub async fn copied(dba: &dyn Dba, name: &[u8]) -> Result<Option<Batch>> {
    let Some(header) = dba.get(&Key::new(name, header::CLUSTERING)).await? else {
        return Ok(None);
    };
    let copy = each(dba, name, Batch::new().put(header::CLUSTERING, header), |batch, row| {
        batch.put(row.clustering, row.value)
    });
    copy.await.map(Some)
}

/// Adds something for each row but the header.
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
        at_most("operations in a transaction", batch.len(), TRANSACTION_OPS_MAX)?;
        at_most("bytes in a transaction", batch.bytes(), BATCH_BYTES_MAX)?;
        next = page.resume.map(|token| scan.resume(token));
    }
    Ok(batch)
}
