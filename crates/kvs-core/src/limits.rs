//! The size limits of keys, values, batches and pages, which every [`Dba`](crate::Dba) enforces.
//!
//! Exceeding one changes nothing and returns [`DbaError::Limit`](crate::DbaError::Limit), which reports the actual and
//! the allowed size. Other limits, such as those of files, sessions and data types, are defined next to the code that
//! enforces them.

use std::sync::Arc;

use thiserror::Error;

use crate::batch::Batch;

/// The maximum length of a partition key, in bytes.
pub const PARTITION_BYTES_MAX: usize = 1 << 10;
/// The maximum length of a clustering key, in bytes.
pub const CLUSTERING_BYTES_MAX: usize = 1 << 10;
/// The maximum size of a value, in bytes.
pub const VALUE_BYTES_MAX: usize = 16 << 20;
/// The maximum number of operations in a batch.
pub const BATCH_OPS_MAX: usize = 10_000;
/// The maximum size of a batch's clustering keys and values, in bytes.
pub const BATCH_BYTES_MAX: usize = 16 << 20;
/// The maximum number of operations in a multi-partition transaction. Its size is limited like that of one batch.
pub const TRANSACTION_OPS_MAX: usize = 100_000;
/// The maximum number of rows in a page.
pub const PAGE_ROWS_MAX: usize = 10_000;
/// A page ends once it holds this many bytes. Its last row may exceed the limit.
pub const PAGE_BYTES_MAX: usize = 4 << 20;

/// The [`LimitError::what`] of a value that is too long.
pub const VALUE_LENGTH: &str = "value length in bytes";
/// The [`LimitError::what`] of a sorted set's element that is too long.
pub const ELEMENT_LENGTH: &str = "element length in bytes";
/// The [`LimitError::what`] of a leaderboard's member that is too long.
pub const MEMBER_LENGTH: &str = "member length in bytes";
/// The [`LimitError::what`] of a transaction on too many buckets.
pub const TRANSACTION_BUCKETS: &str = "the number of buckets in a transaction";
/// The [`LimitError::what`] of a transaction across buckets that writes too much.
pub const CROSS_BUCKET_SIZE: &str = "the size in bytes of a transaction across buckets";

/// A limit was exceeded. Nothing was changed, and a retry won't help.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{what} is {found}, the limit is {limit}{}", self.advice())]
pub struct LimitError {
    /// The limited quantity with its unit, such as `length in bytes of a key or name`.
    pub what: &'static str,
    /// The actual value.
    pub found: usize,
    /// The minimum or maximum that is allowed.
    pub limit: usize,
}

impl LimitError {
    fn advice(&self) -> String {
        let split = match self.what {
            TRANSACTION_BUCKETS => "Split the transaction",
            CROSS_BUCKET_SIZE => "Split the transaction so that each large write runs alone",
            _ => return String::new(),
        };
        format!(
            "; nothing was changed. {split}, or put its keys into one bucket with a common hash tag or database 1"
        )
    }
}

/// Checks that `found` doesn't exceed `limit`.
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

    /// Checks each operation's key and value.
    pub(crate) fn check_rows(&self) -> Result<(), LimitError> {
        self.ops().iter().try_for_each(|op| {
            check_clustering(op.clustering())?;
            check_value(op.value().unwrap_or_default())
        })
    }
}

/// Checks a multi-partition transaction.
pub fn check_transaction(batches: &[(Arc<[u8]>, Batch)]) -> Result<(), LimitError> {
    let (mut ops, mut bytes) = (0, 0);
    for (partition, batch) in batches {
        check_partition(partition)?;
        batch.check_rows()?;
        (ops, bytes) = (ops + batch.len(), bytes + batch.bytes());
    }
    at_most("operations in a transaction", ops, transaction_ops_max(batches.len()))?;
    at_most("bytes in a transaction", bytes, BATCH_BYTES_MAX)
}

/// Returns the maximum number of operations in a transaction on this many partitions: two for each, and at least
/// [`TRANSACTION_OPS_MAX`].
///
/// ```
/// use kvs_core::limits;
///
/// assert_eq!(limits::transaction_ops_max(1), limits::TRANSACTION_OPS_MAX);
/// assert_eq!(limits::transaction_bytes_max(), limits::BATCH_BYTES_MAX);
/// ```
pub fn transaction_ops_max(partitions: usize) -> usize {
    let lowered = crate::simulated::transaction_ops();
    #[cfg(any(test, feature = "conformance"))]
    let lowered = LOWERED_TRANSACTION_OPS.get().or(lowered);
    lowered.unwrap_or(TRANSACTION_OPS_MAX).max(partitions.saturating_mul(2))
}

/// Returns the maximum size of what the commands of a transaction write: [`BATCH_BYTES_MAX`], unless a simulation lowers it.
/// See [`transaction_ops_max`] for an example.
pub fn transaction_bytes_max() -> usize {
    crate::simulated::transaction_bytes().unwrap_or(BATCH_BYTES_MAX)
}

#[cfg(any(test, feature = "conformance"))]
thread_local! {
    /// What a test has [put in the place of](crate::testing::LoweredLimit) [`TRANSACTION_OPS_MAX`].
    pub(crate) static LOWERED_TRANSACTION_OPS: std::cell::Cell<Option<usize>> = const { std::cell::Cell::new(None) };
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
    at_most(VALUE_LENGTH, value.len(), VALUE_BYTES_MAX)
}
