//! Size limits of commands and replies.

use kvs_core::Result;
use kvs_core::entity::operation::PAGE_ITEMS_MAX;
use kvs_core::limits::{VALUE_BYTES_MAX, at_most};

/// The maximum size of a command in bytes: the largest value, plus 64 KiB for the other arguments.
pub const COMMAND_BYTES_MAX: usize = VALUE_BYTES_MAX + (64 << 10);

/// Converts `limit` for a query. Fails if one reply can't hold that many items.
pub(crate) fn checked_limit(limit: usize) -> Result<u32> {
    at_most("items in a reply", limit, PAGE_ITEMS_MAX as usize)?;
    Ok(limit as u32)
}
