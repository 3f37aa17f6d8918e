//! The result of a skip scan, which reads only the head row of each partition.

use crate::page::StoredRow;

/// Number of leading bytes of each value that a skip scan returns.
pub const HEAD_BYTES: usize = 512;

/// One page of head rows. A partition's head row is the row with the empty clustering key.
#[derive(Default)]
pub struct Heads {
    /// The head rows, with values truncated to [`HEAD_BYTES`]. An entity's header comes without its shapes.
    pub rows: Vec<StoredRow>,
    /// Stored key prefixes of the partitions that have rows but no head row.
    pub headless: Vec<Vec<u8>>,
    /// Stored key prefix of the partition to resume after, or `None` on the last page.
    pub next: Option<Vec<u8>>,
}
