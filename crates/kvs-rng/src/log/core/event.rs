//! The inputs and outputs of a core.

use std::time::Duration;

use kvs_core::Outcome;

use super::{Changes, Message, Voters};
use crate::identity::NodeId;
use crate::log::entry::{Epoch, Position};

/// An input to a core.
#[derive(Clone, Debug, PartialEq)]
pub enum Event<P> {
    /// A message arrived.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: Message<P>,
    },
    /// A request got no reply, and will be retransmitted on the next tick. The driver must report this, or the owner
    /// waits forever.
    Unanswered {
        /// The request's recipient.
        to: NodeId,
    },
    /// A snapshot transfer was aborted. A new one starts on the next tick.
    GivenUp {
        /// The snapshot's recipient.
        to: NodeId,
    },
    /// Starts a take-over. An existing owner starts a new epoch.
    TakeOver,
    /// Appends commands, in order. The result is `Done` or `Lost`.
    Submit {
        /// Identifies the result.
        ticket: u64,
        /// The commands; at least one.
        payloads: Vec<P>,
    },
    /// Confirms that this node still owns the bucket. The result is `Confirmed` or `Lost`.
    Confirm {
        /// Identifies the result.
        ticket: u64,
        /// An entry that must also be committed first, or 0 for none.
        upto: u64,
    },
    /// All `Persist` actions up to this number are on disk, and synced if they required it.
    Persisted {
        /// The highest completed number.
        upto: u64,
    },
    /// Gives up the ownership or the take-over.
    StepDown,
    /// A timer tick; see [`Core::wants_tick`](super::Core::wants_tick).
    Tick,
    /// Trims all committed entries, even those that a replica still needs, because the node's logs are too large.
    Trim,
    /// The layout has changed.
    Voters(Voters),
    /// This node may have lost acknowledged entries: it lost power with unsynced writes, or it replaces another node.
    /// Sent once, as the first event after startup.
    Doubt,
    /// All other replicas have reported, after the doubt arose, that their logs are empty.
    NothingLost,
    /// The current time on a monotonic clock. Only leases need it.
    Time(Duration),
}

/// An output of a core. The driver must execute actions in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Action<P> {
    /// Send a message. It may be lost.
    Send {
        /// The recipient.
        to: NodeId,
        /// The message.
        message: Message<P>,
    },
    /// Write changes to disk atomically and in order, and then report `Persisted`.
    Persist {
        /// The write's sequence number, starting at 1.
        number: u64,
        /// The changes.
        changes: Changes<P>,
        /// Whether to sync before reporting `Persisted`, whatever the durability setting. Promises need this.
        sync: bool,
    },
    /// The commit index has advanced: apply the entries to the rows, in order. The write may be delayed past later
    /// `Persist` actions, but not past one that trims these entries. If a crash loses it, the action is repeated.
    Commit {
        /// The new commit index.
        upto: u64,
    },
    /// Send a page of the bucket's rows with `Message::Install`. After the last page, the replica has the rows as of
    /// that page's `position`.
    ///
    /// A new page reflects the commit index at this point in the sequence of `Persist` actions. A retransmitted page
    /// must be identical. If a page can't be sent, report [`Event::GivenUp`].
    Page {
        /// The recipient.
        to: NodeId,
        /// The message's epoch.
        epoch: Epoch,
        /// The message's layout version.
        layout: u64,
        /// The log position that the page reflects.
        position: Position,
        /// The page number. A transfer starts at a multiple of 2^32, which is 0 for a core outside a node.
        page: u64,
        /// Always false: each page includes the changes since the previous one.
        is_fixed: bool,
    },
    /// The node owns the bucket, and commands may be submitted against the state at the end of the log.
    ///
    /// If the owner starts a new epoch, it accepts no commands until this action is repeated. Uncommitted entries may
    /// be gone by then, and their tickets have a result.
    Serving {
        /// The owner's epoch.
        epoch: Epoch,
    },
    /// The node has lost the ownership, or abandoned its take-over. Follows `Serving` or `TakeOver`.
    Deposed {
        /// The higher epoch that caused this, if any.
        by: Option<Epoch>,
    },
    /// The take-over was abandoned, because this node lacks entries that were trimmed elsewhere. `holder` can own the
    /// bucket, and will then bring this node up to date. Precedes `Deposed`.
    Behind {
        /// The replica with the most up-to-date log.
        holder: NodeId,
    },
    /// Another node has a newer layout. Precedes `Deposed`, if there is one.
    Outdated {
        /// The newer layout's version.
        layout: u64,
    },
    /// The submitted commands are committed.
    Done {
        /// The event's ticket.
        ticket: u64,
        /// The position of the last command.
        position: Position,
    },
    /// The submitted commands can no longer be tracked, or the read can't be confirmed.
    Lost {
        /// The event's ticket.
        ticket: u64,
        /// `NotApplied` only if none of the commands will ever be committed. Always `NotApplied` for `Confirm`.
        outcome: Outcome,
    },
    /// This node owned the bucket when it got the `Confirm` event. A read at `commit` or later sees every command that
    /// was acknowledged before that event.
    Confirmed {
        /// The event's ticket.
        ticket: u64,
        /// The commit index.
        commit: u64,
    },
}
