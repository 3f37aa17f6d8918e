//! What the simulation changes in the product: lower size limits, and a safeguard that is switched off.
//!
//! Both apply to the whole process, because scripts run on their own threads. Without the feature `simulation`, the limits
//! are the usual ones and every safeguard is on.

#[cfg(feature = "simulation")]
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering::Relaxed};

#[cfg(feature = "simulation")]
static TRANSACTION_OPS: AtomicUsize = AtomicUsize::new(0);
#[cfg(feature = "simulation")]
static TRANSACTION_BYTES: AtomicUsize = AtomicUsize::new(0);
#[cfg(feature = "simulation")]
static SWITCHED_OFF: AtomicU8 = AtomicU8::new(0);

/// A safeguard that no change to a node's environment can disable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Safeguard {
    /// A command that meets a limit discards its whole transaction.
    LimitsAbort = 1,
    /// A replacement that has lost its watch compares the contents.
    LostWatches,
    /// A node's timeouts grow with its scheduling delay.
    StretchedTimeouts,
    /// A command that reads many rows lets other tasks run.
    YieldingCommands,
    /// A log entry is never stamped earlier than an entry that it depends on.
    CausalStamps,
    /// Log entries stay on disk until they are shipped.
    HeldEntries,
    /// After a loss, a bucket without a head is in doubt too.
    LostHeads,
    /// A record that changes while it is being copied for the backup stays dirty.
    DirtyKeys,
    /// While the ring ships its logs, a node writes only once its time is confirmed.
    ConfirmedStamps,
    /// A command waits for the intent of its entity.
    PreparedLocks,
    /// Each step of a transaction across buckets is synced.
    SyncedSteps,
}

impl Safeguard {
    /// Returns `true`, unless the simulation has switched the safeguard off.
    pub fn is_on(self) -> bool {
        #[cfg(feature = "simulation")]
        return SWITCHED_OFF.load(Relaxed) != self as u8;
        #[cfg(not(feature = "simulation"))]
        true
    }
}

/// Lowered limits on a transaction.
#[cfg(feature = "simulation")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Replaces [`TRANSACTION_OPS_MAX`](crate::limits::TRANSACTION_OPS_MAX).
    pub ops: usize,
    /// Replaces [`BATCH_BYTES_MAX`](crate::limits::BATCH_BYTES_MAX) for the commands of a transaction.
    pub bytes: usize,
}

/// Lowers the limits and switches off a safeguard, until the next call.
#[cfg(feature = "simulation")]
pub fn set(limits: Option<Limits>, switched_off: Option<Safeguard>) {
    let Limits { ops, bytes } = limits.unwrap_or_default();
    TRANSACTION_OPS.store(ops, Relaxed);
    TRANSACTION_BYTES.store(bytes, Relaxed);
    SWITCHED_OFF.store(switched_off.map_or(0, |it| it as u8), Relaxed);
}

pub(crate) fn transaction_ops() -> Option<usize> {
    #[cfg(feature = "simulation")]
    return Some(TRANSACTION_OPS.load(Relaxed)).filter(|max| *max > 0);
    #[cfg(not(feature = "simulation"))]
    None
}

pub(crate) fn transaction_bytes() -> Option<usize> {
    #[cfg(feature = "simulation")]
    return Some(TRANSACTION_BYTES.load(Relaxed)).filter(|max| *max > 0);
    #[cfg(not(feature = "simulation"))]
    None
}
