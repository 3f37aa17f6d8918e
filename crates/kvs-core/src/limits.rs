//! Every limit of the store, in one place.
//!
//! A limit that is passed gives [`DbaError::Limit`](crate::DbaError::Limit), which names the thing,
//! what was found and what is allowed. Nothing has changed then.

use std::sync::Arc;

use thiserror::Error;

use crate::batch::Batch;

/// Longest partition part of a key, in bytes.
pub const PARTITION_BYTES_MAX: usize = 1 << 10;
/// Longest clustering part of a key, in bytes.
pub const CLUSTERING_BYTES_MAX: usize = 1 << 10;
/// Largest value, in bytes.
pub const VALUE_BYTES_MAX: usize = 16 << 20;
/// Most operations in one batch.
pub const BATCH_OPS_MAX: usize = 10_000;
/// Largest batch, in bytes of clustering keys and values together.
pub const BATCH_BYTES_MAX: usize = 16 << 20;
/// Most operations in one transaction on several partitions; together they have the bytes of one batch.
pub const TRANSACTION_OPS_MAX: usize = 100_000;
/// Most rows in one page of a scan.
pub const PAGE_ROWS_MAX: usize = 10_000;
/// A page of a scan ends once it holds this many bytes; one row may pass it.
pub const PAGE_BYTES_MAX: usize = 4 << 20;

/// Something passed a limit; nothing was changed, and trying again won't help.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{what} is {found}, the limit is {limit}")]
pub struct LimitError {
    /// What passed the limit, with its unit, as in `length in bytes of a key or name`.
    pub what: &'static str,
    /// What was found.
    pub found: usize,
    /// The limit: the least or the most that is allowed.
    pub limit: usize,
}

/// Checks `found` against the most that is allowed.
pub fn at_most(what: &'static str, found: usize, limit: usize) -> Result<(), LimitError> {
    if found <= limit { Ok(()) } else { Err(LimitError { what, found, limit }) }
}

impl Batch {
    /// Checks the batch and each of its operations against their limits.
    pub fn check(&self) -> Result<(), LimitError> {
        at_most("operations in a batch", self.len(), BATCH_OPS_MAX)?;
        self.check_rows()?;
        at_most("bytes in a batch", self.bytes(), BATCH_BYTES_MAX)
    }

    /// Checks each of the operations.
    pub(crate) fn check_rows(&self) -> Result<(), LimitError> {
        self.ops().iter().try_for_each(|op| {
            check_clustering(op.clustering())?;
            check_value(op.value().unwrap_or_default())
        })
    }
}

/// Checks writes to several partitions.
pub fn check_transaction(batches: &[(Arc<[u8]>, Batch)]) -> Result<(), LimitError> {
    let (mut ops, mut bytes) = (0, 0);
    for (partition, batch) in batches {
        check_partition(partition)?;
        batch.check_rows()?;
        (ops, bytes) = (ops + batch.len(), bytes + batch.bytes());
    }
    at_most("operations in a transaction", ops, TRANSACTION_OPS_MAX)?;
    at_most("bytes in a transaction", bytes, BATCH_BYTES_MAX)
}

/// Checks the partition part of a key: 1 to [`PARTITION_BYTES_MAX`] bytes.
pub fn check_partition(partition: &[u8]) -> Result<(), LimitError> {
    if partition.is_empty() {
        return Err(LimitError {
            what: "length in bytes of an empty key or name",
            found: 0,
            limit: 1,
        });
    }
    at_most("length in bytes of a key or name", partition.len(), PARTITION_BYTES_MAX)
}

/// Checks the clustering part of a key: 0 to [`CLUSTERING_BYTES_MAX`] bytes.
pub fn check_clustering(clustering: &[u8]) -> Result<(), LimitError> {
    at_most("clustering length in bytes", clustering.len(), CLUSTERING_BYTES_MAX)
}

/// Checks a value: 0 to [`VALUE_BYTES_MAX`] bytes.
pub fn check_value(value: &[u8]) -> Result<(), LimitError> {
    at_most("value length in bytes", value.len(), VALUE_BYTES_MAX)
}
