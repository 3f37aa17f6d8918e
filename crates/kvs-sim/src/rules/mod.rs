//! Rules that can be switched off: without any one of them a check fails.
//!
//! The product always keeps them. So a switch is in what the simulation gives it: in the [entities](crate::entities), the
//! requests of other nodes, or the disk. And each rule has a scenario that shows what it is for.

mod entities;
mod requests;
mod scenarios;

use clap::ValueEnum;
use kvs_core::RowKind;

use crate::disk::SimDisk;

pub(crate) use entities::{Forgetful, Nameless};
pub(crate) use requests::{MARK, Requests};
pub(crate) use scenarios::scenario;

/// A rule that can be switched off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub enum Rule {
    /// Rows of entities are of a kind of their own, which no hint, repair or plain write touches.
    OwnKind,
    /// The results of commands are kept by their ids.
    CommandIds,
    /// Who asks the wrong node is told the owner.
    NamedOwners,
    /// The consensus on the layout waits for a disk that takes no writes.
    Patience,
    /// While a bucket is joint, reads and writes need a quorum of its old replicas and one of its new ones.
    BothLists,
    /// A new replica reads the old ones once more when the bucket is joint.
    LastReading,
    /// Replicas that have a write are counted together only if they took it under one version.
    OneCount,
    /// A node goes by a layout when that is on its disk.
    EnteredOnDisk,
    /// A replica looks at the version of a request, and does what it asks for, without a new layout in between.
    Fence,
    /// For a collection all nodes first mark how much they have written, and then compare what they hold.
    MarksFirst,
    /// What was read before a collection is stored nowhere after it.
    FreshRepairs,
    /// A new replica begins with nothing, also if it had the bucket once.
    EmptyJoiners,
    /// Compaction drops expired rows only up to a time that other nodes have confirmed.
    ExpiryHorizon,
    /// Requests go through a third node while the link between two is cut.
    Relays,
    /// An owner doesn't step down while a transfer that its majority needs is advancing.
    SlowTransfers,
}

impl Rule {
    /// Leaves the rule out where the disk has a part in it, from now on.
    pub(crate) fn leave_out(self, disk: &SimDisk) {
        let row = |name: &str| [&[RowKind::Meta as u8], name.as_bytes()].concat();
        match self {
            // Newer layouts are gone when the process ends.
            Self::EnteredOnDisk => {
                disk.fix(row("consensus/state"), None);
                disk.fix(row("consensus/newest"), None);
            }
            // Nothing comes back to who has been there all the time.
            Self::EmptyJoiners => {
                let newest = [&[1], u64::MAX.to_be_bytes().as_slice()].concat();
                disk.fix(row("node/entered"), Some(newest));
            }
            _ => {}
        }
    }
}
