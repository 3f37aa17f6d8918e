//! Values that are too large for one command: the caller builds them beside the old value, and swaps them in.

mod baseline;
mod build;
mod fence;
mod replacement;
mod retry;
mod sorter;

pub use build::Build;
pub use fence::Fence;
pub use replacement::Replacement;
pub(crate) use replacement::{RankedType, decode_one, encode};
pub use sorter::{Sorted, Sorter};
