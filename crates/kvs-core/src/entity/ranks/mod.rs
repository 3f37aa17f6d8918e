//! Rank and select queries over an entity's rows. Data types use them through [`Ranking`].
//!
//! An ordered store finds a row quickly, but must scan to count the rows before it. An entity's only writer can keep
//! counts in memory instead. An embedded store, or a bucket's owner, sees every batch, and tracks the number of keys in
//! each *block* of about 400 consecutive keys. It keeps the keys of every block that it has read, so that a query scans
//! nothing. Under memory pressure, it replaces them with a fingerprint of just over one byte per key, which gives a
//! key's position in its block unless many scores are tied. The total is then about two bytes per row.
//!
//! An index starts from the [stored counts](with_counts) of larger blocks, and reads each block when a query first
//! needs it. Without stored counts, it scans from the first row as far as a query requires. An index is dropped if
//! even fingerprints exceed the budget, and after a failed write. It is also dropped after five to ten idle minutes,
//! unless building it scanned more than 4,096 rows without stored counts.
//!
//! # Keeping an index correct
//!
//! Each write updates the index before it releases the entity's lock (`counts.rs`). An index is therefore loaded only
//! under that lock, or it could miss a write. Code that runs a command without the lock must use `Scope::dry_run`. A
//! replica that serves local reads has no such lock, and instead discards an index if a write was committed during the
//! load.
//!
//! Inside a command or transaction, a query merges the index with the buffered writes (`changes.rs`).

mod cache;
mod changes;
mod counted;
mod counts;
mod fingerprints;
mod index;
mod keys;
mod ranking;
mod scanned;
mod scope;
mod sorted;
mod stored;
mod sums;
#[cfg(test)]
mod tests;
mod ticker;

use crate::rank::{By, Part, Ranks};

pub use cache::RankCache;
pub use counted::CountedRows;
pub use counts::{Counts, CountsUpdate};
pub use ranking::Ranking;
pub use scanned::Scanned;
pub(super) use scope::RankedWrites;
pub use sorted::{RankedRows, SortedRanking};
pub use stored::with_counts;
