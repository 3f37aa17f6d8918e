//! The faults and operator actions that a scenario can schedule.

use kvs_rng::layout::Quorum;

use crate::disk::{DiskFault, Room};

/// A fault, or the end of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The process is killed. Its writes are kept.
    Kill(usize),
    /// The machine loses power, and some or all unsynced writes are lost.
    PowerLoss(usize),
    /// The process is killed, and its disk is erased.
    Wipe(usize),
    /// A stopped node's disk is copied.
    Copy(usize),
    /// A stopped node's disk is replaced with the earlier copy.
    PutBack(usize),
    /// A node joins the cluster, which already holds data.
    Join(usize),
    /// A node leaves the cluster gracefully.
    Leave(usize),
    /// A machine is lost permanently, with its node and its disk.
    Lose(usize),
    /// A lost node is removed from the ring.
    Remove(usize),
    /// The ring's quorum is changed.
    SetQuorum(Quorum),
    /// The ring change in progress is cancelled.
    Cancel,
    /// The ring is backed up through a node, and restored under other names.
    Save(usize),
    /// The ring is saved to an archive through a node, while writes continue.
    Snapshot(usize),
    /// A stopped node restarts.
    Start(usize),
    /// A node gets a new name at its next start, which changes the layout.
    Rename(usize),
    /// A node's disk has this much free space from now on.
    Fill(usize, Room),
    /// A node's disk goes bad, or works again.
    Disk(usize, DiskFault),
    /// The process is paused, as by `SIGSTOP`.
    Pause(usize),
    /// The paused process resumes.
    Continue(usize),
    /// Other processes start or stop keeping a node's machine busy. Its work then takes time, and it often waits for the CPU.
    Busy(usize, bool),
    /// The current owner of the [entity](crate::entities::ENTITIES) with this index is paused.
    FreezeOwner(usize),
    /// The frozen owners resume, and still believe that they own their buckets.
    ResumeOwners,
    /// All clients of a node abandon their calls, and new clients take their place.
    HangUp(usize),
    /// Traffic from the first node to the second is dropped.
    Cut(usize, usize),
    /// Traffic from the first node to the second is restored.
    Mend(usize, usize),
    /// All streams between two nodes are reset.
    Break(usize, usize),
    /// Messages between two nodes take up to this many milliseconds.
    Slow(usize, usize, u64),
    /// A node's system clock is this many milliseconds ahead from now on.
    Clock(usize, i64),
    /// All system clocks are set back by this many milliseconds, permanently.
    SetBack(u64),
    /// A node compacts its store, which drops expired rows.
    Compact(usize),
    /// All machines are suspended for this many milliseconds, which only their system clocks notice.
    Sleep(u64),
    /// This percentage of datagrams is lost, and the same percentage of log requests is duplicated.
    Noise(u64),
    /// The first node's entity rows overwrite the second's, as if a repair had treated them as records. Applies only
    /// [without](super::Scenario::without) the rule that keeps them separate.
    Overwrite(usize, usize),
}
