//! Log storage: the formats, the writer that all buckets share, and snapshots.

mod backup;
mod changes;
mod epochs;
#[cfg(test)]
mod fixtures;
pub(crate) mod format;
mod fuzzy_snapshot;
mod purge;
mod queue;
pub(crate) mod rows;
mod snapshot;
mod writer;
pub(crate) mod writes;

pub(crate) use changes::Changes;
pub(crate) use epochs::EpochBounds;
pub(crate) use queue::Work;
pub(crate) use writer::{WriteDone, Writer, WrittenBucket};
