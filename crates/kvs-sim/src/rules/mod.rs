//! Safety rules that can be disabled. A check fails without any one of them.
//!
//! Most rules are disabled in the node's environment: in the [entities](crate::entities), in other nodes' requests, on the
//! disk, or by interfering with the node's time. Some have a switch, which only builds of the simulation contain. Each rule
//! has a scenario that shows why it is needed. For some rules, that is the ordinary scenario of the seed.

mod entities;
mod requests;
mod scenarios;

use clap::ValueEnum;
use kvs_core::RowKind;
use kvs_core::internal::simulated::Safeguard;

use crate::disk::SimDisk;

pub(crate) use entities::{WithoutCommandIds, WithoutOwners};
pub(crate) use requests::{MARK, Requests};
pub(crate) use scenarios::scenario;

/// A safety rule that can be disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub enum Rule {
    /// Entity rows have their own kind, which no hint, repair or plain write touches.
    OwnKind,
    /// Command results are stored by command id.
    CommandIds,
    /// A request to the wrong node is redirected to the owner.
    NamedOwners,
    /// The layout consensus waits for a full disk instead of failing.
    Patience,
    /// In the joint stage, reads and writes need a quorum of both the old and the new replicas.
    BothLists,
    /// A new replica streams from the old ones once more in the joint stage.
    LastReading,
    /// A write's acknowledgements count towards one quorum only if they were given under the same layout version.
    OneCount,
    /// A node persists a layout before it uses it.
    EnteredOnDisk,
    /// A replica checks a request's layout version and applies the request atomically, with no layout change in
    /// between.
    Fence,
    /// A GC round first records every node's watermark, and then runs anti-entropy.
    MarksFirst,
    /// A repair with data that was read before a GC round is rejected after it.
    FreshRepairs,
    /// A new replica starts empty, even if it held the bucket before.
    EmptyJoiners,
    /// Compaction drops expired rows only up to a time that other nodes have confirmed.
    ExpiryHorizon,
    /// Requests go through a third node while the link between two is cut.
    Relays,
    /// An owner doesn't step down while a transfer that its majority needs is advancing.
    SlowTransfers,
    /// A node closes periods only at a time that a majority has confirmed, also after a restart.
    ConfirmedTime,
    /// The ring's time doesn't go back when the system clocks do.
    SteadyTime,
    /// Disk space is checked before a log entry is appended, and the entry may then use the reserve.
    LogReserve,
    /// A delayed pop is skipped or undone if its Redis client has timed out and hung up.
    AbandonedPops,
    /// Identical reads share only a call that starts after they have all arrived.
    FreshSharedReads,
    /// A command that meets a size limit discards its whole transaction or script.
    LimitsAbort,
    /// A replacement that has lost its watch fails only if the contents have changed.
    LostWatches,
    /// A node whose own tasks run late waits longer for its peers.
    StretchedTimeouts,
    /// A command that reads many rows lets the node's other tasks run.
    YieldingCommands,
    /// A log entry is never stamped earlier than an entry that it depends on.
    CausalStamps,
    /// Log entries stay on disk until they are shipped.
    HeldEntries,
    /// After a loss of writes, a bucket without a head is in doubt too, because the head may be among them.
    LostHeads,
    /// While the ring ships its logs, a node writes only once its time is confirmed.
    ConfirmedStamps,
    /// A record that changes while its bucket is being copied for the backup stays dirty.
    DirtyKeys,
    /// A command waits for the intent of a transaction across buckets.
    PreparedLocks,
    /// Each step of such a transaction is synced, whatever the durability setting.
    SyncedSteps,
}

impl Rule {
    /// Returns the rule's switch in the product, if it has one.
    pub(crate) fn safeguard(self) -> Option<Safeguard> {
        match self {
            Self::LimitsAbort => Some(Safeguard::LimitsAbort),
            Self::LostWatches => Some(Safeguard::LostWatches),
            Self::StretchedTimeouts => Some(Safeguard::StretchedTimeouts),
            Self::YieldingCommands => Some(Safeguard::YieldingCommands),
            Self::CausalStamps => Some(Safeguard::CausalStamps),
            Self::HeldEntries => Some(Safeguard::HeldEntries),
            Self::LostHeads => Some(Safeguard::LostHeads),
            Self::ConfirmedStamps => Some(Safeguard::ConfirmedStamps),
            Self::DirtyKeys => Some(Safeguard::DirtyKeys),
            Self::PreparedLocks => Some(Safeguard::PreparedLocks),
            Self::SyncedSteps => Some(Safeguard::SyncedSteps),
            _ => None,
        }
    }

    /// Disables the rule from now on, if it depends on the disk.
    pub(crate) fn leave_out(self, disk: &SimDisk) {
        let row = |name: &str| [&[RowKind::Meta as u8], name.as_bytes()].concat();
        match self {
            // Newer layouts are lost when the process exits.
            Self::EnteredOnDisk => {
                disk.fix(row("consensus/state"), None);
                disk.fix(row("consensus/newest"), None);
            }
            // The node believes that it never lost the bucket, so it keeps its old data.
            Self::EmptyJoiners => {
                let newest = [&[1], u64::MAX.to_be_bytes().as_slice()].concat();
                disk.fix(row("node/entered"), Some(newest));
            }
            Self::LogReserve => disk.hide_reserve(),
            _ => {}
        }
    }
}
