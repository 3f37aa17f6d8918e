//! What the logs of a node have on disk: the formats, the one writer, and the rows as of one entry.

mod backup;
mod changes;
#[cfg(test)]
mod fixtures;
pub(crate) mod format;
mod fuzzy_snapshot;
mod purge;
pub(crate) mod rows;
mod snapshot;
mod writer;
pub(crate) mod writes;

pub(crate) use changes::Changes;
pub(crate) use snapshot::For;
pub(crate) use writer::{Work, Writer, WrittenBucket};
