//! The messages between a transaction's home and its branches.

use super::bucket::{Lease, Row};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Message {
    pub(super) id: usize,
    pub(super) branch: usize,
    pub(super) body: Body,
    /// Stands for the sender's stamp. Only its order relative to the backup's time matters.
    pub(super) is_after_cut: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Body {
    Request(Request),
    Reply(Reply),
}

/// From home to a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Request {
    Lock,
    Prepare(Grant),
    LockAndPrepare,
    Commit(Lease),
    Abort(Lease),
}

/// From a branch to home. A refusal is left out, because the coordinator may give up at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Reply {
    Locked(Grant),
    Prepared(Grant),
    Finished,
    /// From home to its own coordinator: the decision is committed.
    Decided,
}

/// What a message waits for in its sender's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Wait {
    Nothing,
    Commit,
    Sync,
}

impl Wait {
    pub(super) fn sync_if(syncs: bool) -> Self {
        if syncs { Self::Sync } else { Self::Commit }
    }
}

/// A lock, and the row that was read under it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Grant {
    pub(super) lease: Lease,
    pub(super) row: Row,
}
