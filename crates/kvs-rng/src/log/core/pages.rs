//! Numbers the pages of snapshots.
//!
//! A page is valid only after the previous page of the same transfer, and two transfers may have the same position. So each
//! transfer has its own range of page numbers, and a replica never mistakes a delayed page of an aborted transfer for the next one.

use super::{Core, Role};
use crate::identity::NodeId;
use crate::log::entry::Position;

/// The size of a transfer's range.
pub(super) const PAGES_MAX: u64 = 1 << 32;

/// Returns how many pages of its transfer precede `page`.
pub(crate) fn page_index(page: u64) -> u64 {
    page % PAGES_MAX
}

impl<P> Core<P> {
    /// Returns whether this is the page that `to` has to acknowledge next.
    pub(crate) fn is_sending(&self, to: NodeId, position: Position, page: u64) -> bool {
        let Role::Owner(owner) = &self.role else { return false };
        owner.peers.get(&to).is_some_and(|peer| peer.snapshot == Some((position, page)))
    }

    /// Returns the first page of a new transfer.
    pub(super) fn start_transfer(&mut self) -> u64 {
        self.first_page = self.first_page.wrapping_add(self.pages_per_transfer);
        self.first_page
    }
}
