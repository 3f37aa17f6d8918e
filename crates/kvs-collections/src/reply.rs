//! The size limit of replies that list members or elements.

use kvs_core::Result;
use kvs_core::codec::Bytes;
use kvs_core::limits::{VALUE_BYTES_MAX, at_most};

const SIZE: &str = "size in bytes of a reply with these members";

/// A reply of plain members or elements. The overhead is about that of the Redis protocol.
pub(crate) type Strings = Reply<Bytes, 8>;

/// The items of a reply of at most 16 MiB, counting `OVERHEAD_BYTES` for each item in addition to its member.
pub(crate) struct Reply<T, const OVERHEAD_BYTES: usize> {
    pub(crate) items: Vec<T>,
    bytes: usize,
}

impl<T, const OVERHEAD_BYTES: usize> Default for Reply<T, OVERHEAD_BYTES> {
    fn default() -> Self {
        Self { items: Vec::new(), bytes: 0 }
    }
}

impl<T, const OVERHEAD_BYTES: usize> Reply<T, OVERHEAD_BYTES> {
    /// Returns an empty reply, or fails if `count` items can't fit however short they are.
    pub(crate) fn expecting(count: u64) -> Result<Self> {
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        at_most(SIZE, count.saturating_mul(OVERHEAD_BYTES), VALUE_BYTES_MAX)?;
        Ok(Self::default())
    }

    pub(crate) fn has_capacity_for(&self, member: &[u8]) -> bool {
        self.bytes + member.len() + OVERHEAD_BYTES <= VALUE_BYTES_MAX
    }

    /// Adds the item that `item` makes of `member`.
    pub(crate) fn push(&mut self, member: Vec<u8>, item: impl FnOnce(Bytes) -> T) -> Result<()> {
        self.bytes += member.len() + OVERHEAD_BYTES;
        at_most(SIZE, self.bytes, VALUE_BYTES_MAX)?;
        self.items.push(item(Bytes(member)));
        Ok(())
    }
}

impl Strings {
    pub(crate) fn add(&mut self, member: Vec<u8>) -> Result<()> {
        self.push(member, |member| member)
    }
}
