//! Writes changes that may exceed one batch.

use kvs_core::entity::Rows;
use kvs_core::limits::{BATCH_BYTES_MAX, BATCH_OPS_MAX, at_most, transaction_ops_max};
use kvs_core::{Batch, Result};

/// Writes all changes of a command. They are atomic because a command's `rows` buffer their writes.
///
/// # Errors
/// [`Limit`](kvs_core::DbaError::Limit) if they exceed one commit.
pub(crate) async fn write(rows: &Rows, batch: Batch) -> Result<()> {
    at_most("number of rows that the command changes", batch.len(), transaction_ops_max(1))?;
    at_most("size in bytes of the command's changes", batch.bytes(), BATCH_BYTES_MAX)?;
    if batch.len() <= BATCH_OPS_MAX {
        return rows.write(batch).await;
    }
    let empty = if batch.makes_room() { Batch::new().making_room() } else { Batch::new() };
    let mut ops = batch.into_iter();
    while ops.len() > 0 {
        let mut part = empty.clone();
        part.extend(ops.by_ref().take(BATCH_OPS_MAX));
        rows.write(part).await?;
    }
    Ok(())
}
