//! The protocol's messages.

use serde::{Deserialize, Serialize};

use crate::log::entry::{Entry, Epoch, Position};

/// A request or a reply between two replicas of a bucket.
///
/// Messages may be lost, delayed, duplicated or reordered. `layout` is the version of the sender's
/// [`Voters`](super::Voters).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message<P> {
    /// Asks for a promise, like Raft's `RequestVote`. The reply is `Promised`, `Refused` or `Leased`.
    Prepare {
        /// The candidate's epoch.
        epoch: Epoch,
        /// The candidate's layout version.
        layout: u64,
    },
    /// The replica will reject all lower epochs, and reports the state of its log.
    Promised {
        /// The epoch of the request.
        epoch: Epoch,
        /// The last entry.
        tail: Position,
        /// The last entry known to be committed.
        commit: Position,
        /// The last trimmed entry.
        floor: Position,
        /// Whether the replica may have lost entries. Its promise then counts only if all voters reply.
        doubted: bool,
    },
    /// The request's epoch or layout is outdated. Nothing changed.
    Refused {
        /// The epoch of the request.
        epoch: Epoch,
        /// The highest promised epoch, whose node is the current owner or a candidate.
        promised: Epoch,
        /// The newest layout version that the replica knows.
        layout: u64,
    },
    /// Replicates zero or more entries, like Raft's `AppendEntries`. The reply is `Appended`, `Mismatch` or `Refused`.
    Append {
        /// The owner's epoch.
        epoch: Epoch,
        /// The owner's layout version.
        layout: u64,
        /// The latest read round, which the reply echoes.
        round: u64,
        /// The entry before the first of `entries`.
        prev: Position,
        /// Consecutive entries.
        entries: Vec<Entry<P>>,
        /// The owner's commit index.
        commit: u64,
        /// The entries up to this one may be trimmed.
        floor: u64,
    },
    /// The replica's log matches the owner's up to `upto`, and is on disk.
    Appended {
        /// The epoch of the request.
        epoch: Epoch,
        /// The round of the request.
        round: u64,
        /// The request's last entry, or its `prev` if it had none.
        upto: Position,
    },
    /// The replica accepts the epoch, but its log doesn't contain `prev`.
    Mismatch {
        /// The epoch of the request.
        epoch: Epoch,
        /// The round of the request.
        round: u64,
        /// The replica's last entry.
        tail: Position,
        /// The last entry known to be committed.
        commit: Position,
    },
    /// Fetches entries during a take-over. The reply is `Entries`, `Gone` or `Refused`.
    Fetch {
        /// The candidate's epoch, which the replica has promised.
        epoch: Epoch,
        /// The position to continue after: a committed entry, or the last one fetched.
        after: Position,
    },
    /// The next entries after `after`.
    Entries {
        /// The epoch of the request.
        epoch: Epoch,
        /// The position from the request.
        after: Position,
        /// Consecutive entries.
        entries: Vec<Entry<P>>,
    },
    /// The requested entries are trimmed.
    Gone {
        /// The epoch of the request.
        epoch: Epoch,
        /// The last trimmed entry.
        floor: Position,
    },
    /// A snapshot page, like Raft's `InstallSnapshot`. The rows are sent alongside the message. The reply is
    /// `Installed` or `Refused`.
    Install {
        /// The owner's epoch.
        epoch: Epoch,
        /// The owner's layout version.
        layout: u64,
        /// The committed position that the rows reflect.
        position: Position,
        /// The page number. A transfer starts at a multiple of 2^32.
        page: u64,
        /// Whether this is the last page.
        last: bool,
    },
    /// Acknowledges a snapshot page.
    Installed {
        /// The epoch of the request.
        epoch: Epoch,
        /// The position from the request.
        position: Position,
        /// The next page that the replica needs, or `None` if the snapshot is installed.
        next: Option<u64>,
    },
    /// Requests a lease. The reply is `Granted` or `Refused`.
    Lease {
        /// The owner's epoch.
        epoch: Epoch,
        /// The owner's layout version.
        layout: u64,
        /// The request's sequence number.
        number: u64,
    },
    /// The replica will make no promise to another node until the lease expires.
    Granted {
        /// The epoch of the request.
        epoch: Epoch,
        /// The sequence number of the request.
        number: u64,
        /// The lease's duration from now, or zero if the replica grants no leases.
        millis: u64,
    },
    /// A reply to `Prepare`: the replica made no promise, because the bucket is leased.
    Leased {
        /// The epoch of the request.
        epoch: Epoch,
        /// The longest that the lease may still last.
        millis: u64,
    },
}

impl<P> Message<P> {
    /// Returns the message's epoch. A reply has the epoch of its request.
    pub fn epoch(&self) -> Epoch {
        match self {
            Self::Prepare { epoch, .. }
            | Self::Promised { epoch, .. }
            | Self::Refused { epoch, .. }
            | Self::Append { epoch, .. }
            | Self::Appended { epoch, .. }
            | Self::Mismatch { epoch, .. }
            | Self::Fetch { epoch, .. }
            | Self::Entries { epoch, .. }
            | Self::Gone { epoch, .. }
            | Self::Install { epoch, .. }
            | Self::Installed { epoch, .. }
            | Self::Lease { epoch, .. }
            | Self::Granted { epoch, .. }
            | Self::Leased { epoch, .. } => *epoch,
        }
    }

    /// Returns the sender's layout version, for the requests that carry one.
    pub fn layout(&self) -> Option<u64> {
        match self {
            Self::Prepare { layout, .. }
            | Self::Append { layout, .. }
            | Self::Install { layout, .. }
            | Self::Lease { layout, .. } => Some(*layout),
            _ => None,
        }
    }

    /// Returns a refusal if this request's layout is older than `since`, the version in which the bucket's voters last
    /// changed. `promised` is the receiver's promise.
    ///
    /// The check uses the node's layout rather than the log's, because the log may have been deleted.
    pub fn refused_since(&self, since: u64, promised: Epoch) -> Option<Self> {
        let is_old = self.layout().is_some_and(|theirs| theirs < since);
        is_old.then(|| Self::Refused { epoch: self.epoch(), promised, layout: since })
    }

    /// Returns whether this is a request rather than a reply.
    pub fn is_request(&self) -> bool {
        matches!(
            self,
            Self::Prepare { .. }
                | Self::Append { .. }
                | Self::Fetch { .. }
                | Self::Install { .. }
                | Self::Lease { .. }
        )
    }
}
