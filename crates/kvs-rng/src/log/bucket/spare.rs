//! Tracks the spare generation of a bucket's rows, into which snapshots are written.
//!
//! A snapshot starts by emptying that generation. The writer does so itself only for a few pages, since all buckets
//! wait for it. Anything larger is left to the purger, and the snapshot waits.

use super::State;
use crate::log::core::{Install, Message, page_index};
use crate::log::disk::writes::Writes;

/// The most that the writer deletes itself.
const INLINE_BYTES_MAX: usize = 4 << 20;

/// The contents of the spare generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Spare {
    /// This many bytes of an incoming snapshot, possibly none.
    Staged(usize),
    /// Rows for the purger to delete. No snapshot is in progress.
    Garbage,
}

impl Spare {
    /// Returns the contents after a page of `bytes` is written. The last page swaps the generations.
    pub(crate) fn after(self, install: Install, bytes: usize) -> Self {
        match self {
            _ if install.last => Self::Garbage,
            Self::Staged(before) if !install.is_first() => {
                Self::Staged(before.saturating_add(bytes))
            }
            _ => Self::Staged(bytes),
        }
    }
}

impl State {
    /// Returns whether `message` starts a snapshot that has to wait for the purger. If so, any earlier snapshot is
    /// abandoned. The caller drops the message, and the owner sends it again.
    pub(crate) fn postpones_snapshot(&mut self, message: &Message<Writes>) -> bool {
        let Message::Install { epoch, position, page, .. } = *message else { return false };
        let is_small = matches!(self.spare, Spare::Staged(bytes) if bytes <= INLINE_BYTES_MAX);
        if page_index(page) > 0 || is_small || !self.core.starts_snapshot(epoch, position) {
            return false;
        }
        self.core.abandon_snapshot();
        self.spare = Spare::Garbage;
        true
    }
}
