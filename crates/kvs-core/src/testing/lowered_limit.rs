//! Lets a test reach the size limit of transactions with little data.

use std::marker::PhantomData;

use crate::limits::LOWERED_TRANSACTION_OPS;

/// Replaces [`TRANSACTION_OPS_MAX`](crate::limits::TRANSACTION_OPS_MAX) until it is dropped. It affects only this thread, so
/// use it with a single-threaded runtime.
///
/// ```
/// use kvs_core::limits::{TRANSACTION_OPS_MAX, transaction_ops_max};
/// use kvs_core::testing::LoweredLimit;
///
/// let lowered = LoweredLimit::transaction_ops(500);
/// assert_eq!(transaction_ops_max(1), 500);
/// drop(lowered);
/// assert_eq!(transaction_ops_max(1), TRANSACTION_OPS_MAX);
/// ```
#[must_use = "the limit returns when this is dropped"]
pub struct LoweredLimit {
    previous: Option<usize>,
    _not_send: PhantomData<*const ()>,
}

impl LoweredLimit {
    /// Limits transactions to `max` operations.
    pub fn transaction_ops(max: usize) -> Self {
        Self { previous: LOWERED_TRANSACTION_OPS.replace(Some(max)), _not_send: PhantomData }
    }
}

impl Drop for LoweredLimit {
    fn drop(&mut self) {
        LOWERED_TRANSACTION_OPS.set(self.previous);
    }
}
