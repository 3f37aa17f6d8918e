//! Job queues on lists, sets, sorted sets and streams, in a database that is one group.

pub(super) mod bullmq;
pub(super) mod churn;
pub(super) mod collections;

/// The database of all measurements. Kvrocks accepts the `SELECT` and ignores it.
const DATABASE: u8 = 1;
