//! The choice of a drill.

use crate::disk::{DiskFault, Hang};
use crate::random::Draw;

/// One fault or operation on the healed cluster. Because nothing else goes wrong, the cluster must keep serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drill {
    /// One link is cut. Every node must serve every key.
    CutLink,
    /// A zone goes down or is cut off. The other nodes must serve every key.
    LoseZone,
    /// Producers fill all disks. Reads and deletes must continue.
    FillDisks,
    /// The cluster is saved, changed and restored, often after an interrupted attempt. It must hold exactly what was saved.
    Restore,
    /// Other processes keep all machines busy. The ring must get slower, and nothing else.
    BusyMachines,
    /// One disk is damaged. The other nodes must serve every key within 10 s, and the node must repair itself.
    DamagedDisk(DiskFault),
    /// One disk hangs. The other nodes must serve every key within 10 s, and the node must return afterwards.
    HungDisk(Hang),
    /// All disks hang. No node may step down.
    AllDisksHung(Hang),
}

impl Drill {
    pub(super) fn draw(seed: u64, zones: usize) -> Option<Self> {
        match Draw::new(seed, "drill").below(10) {
            0 | 1 => Some(Self::FillDisks),
            2 | 3 => Some(Self::Restore),
            4..8 if zones > 0 => Some(Self::LoseZone),
            4 => Some(Self::BusyMachines),
            5 => None,
            _ => Some(Self::CutLink),
        }
    }
}
