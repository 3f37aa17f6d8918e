//! Values that are too large for one command: the caller builds them beside the old value, and swaps them in.
//!
//! 1. **Begin.** The caller claims a range of rows that the entity's header doesn't refer to (`build.rs`). A record in
//!    the entity keeps the garbage collector away from that range.
//! 2. **Write.** Each step adds up to 1,000 rows, and renews the record. These writes don't count as changes for
//!    `WATCH`.
//! 3. **Swap.** One transaction checks that the keys that the caller has read are unchanged, and replaces the header.
//!    The old rows become garbage, as do those of a build that is idle for two minutes.
//!
//! A caller may hold back other writers with a fence (`fence.rs`), but correctness depends only on the check in step 3.

mod baseline;
mod build;
mod fence;
mod replacement;
mod retry;
mod sorter;

pub use build::{Build, load_remnant};
pub use fence::Fence;
pub use replacement::Replacement;
pub(crate) use replacement::{RankedType, decode_one, encode};
pub use sorter::{Sorted, Sorter};
