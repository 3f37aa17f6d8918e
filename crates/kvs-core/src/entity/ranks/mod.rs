//! Where rows stand among others.
//!
//! An ordered store finds a row at once, but it can't tell how many rows lie before it: it would have to count
//! them. Who alone writes to an entity can keep count in memory. [`LocalEntities`](super::LocalEntities) does:
//! it sees each batch that is written, and so knows how many keys there are in each *block* of some 400
//! neighbours. Of the blocks that were read lately it knows the keys; of the others a little more than a byte for each key, which
//! nearly always tells where the key stands in its block. Together that takes some two bytes for each row.
//!
//! The count begins with those of larger blocks that are [stored](with_counts), and each of these is read when an answer
//! first needs it. Where none are stored, rows are counted from the first one on, as far as an answer needs it. What is in
//! memory is given up when other entities need the room, and after a write that failed. It also goes when nobody has asked for
//! five to ten minutes, unless more than 4,096 rows without stored counts had to be read for it.

mod counted;
mod counts;
mod fingerprints;
mod index;
mod keys;
mod scanned;
mod scope;
mod stored;
#[cfg(test)]
mod tests;
mod ticker;

use crate::rank::{By, Part, Ranks};

pub(super) use counts::{Counts, Writing};
pub use scanned::Scanned;
pub use stored::with_counts;
