//! Numbers the pages of snapshots.
//!
//! A page is valid only after the previous page of the same transfer, and two transfers may have the same position. So each
//! transfer has its own range of page numbers, and a replica never mistakes a delayed page of an aborted transfer for the next one.

use super::{Core, Role};
use crate::identity::NodeId;
use crate::log::entry::Position;

/// The size of a transfer's range.
const PAGES_MAX: u64 = 1 << 32;

/// Returns how many pages of its transfer precede `page`.
pub(crate) fn page_index(page: u64) -> u64 {
    page % PAGES_MAX
}

impl<P> Core<P> {
    /// Gives each later transfer its own range. Until then all start at page 0, which is what replicas below feature level 5 expect.
    pub(crate) fn separate_transfers(&mut self) {
        self.first_page.get_or_insert(0);
    }

    /// Returns whether this is the page that `to` has to acknowledge next.
    pub(crate) fn is_sending(&self, to: NodeId, position: Position, page: u64) -> bool {
        let Role::Owner(owner) = &self.role else { return false };
        owner.peers.get(&to).is_some_and(|peer| peer.snapshot == Some((position, page)))
    }

    /// Returns the first page of a new transfer.
    pub(super) fn start_transfer(&mut self) -> u64 {
        self.first_page = self.first_page.map(|page| page.wrapping_add(PAGES_MAX));
        self.first_page.unwrap_or(0)
    }
}
