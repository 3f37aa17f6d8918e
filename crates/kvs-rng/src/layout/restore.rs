//! A restore that replaces the ring's data. It blocks writes as a [`Saver`], and only its own writes are accepted.
//!
//! ```text
//!              begin                  no heartbeat, or it fails
//! writable ───────────▶  running  ─────────────────────────────▶  interrupted
//!          ◀───────────           ◀─────────────────────────────       │
//!     ▲        finish                  another restore begins          │
//!     └────────────────────────────── abort ───────────────────────────┘
//! ```
//!
//! Unlike a backup, an interrupted restore keeps writes blocked, because the data is incomplete.
//!
//! The fields of a `Saver` are frozen, so its name carries the state: `[interrupted ][partial ]restore by CLIENT`. An
//! interruption also inverts the id, which fences the restore's late writes.

use super::Saver;

const INTERRUPTED: &str = "interrupted ";
const PARTIAL: &str = "partial ";
const RESTORE: &str = "restore by ";

impl Saver {
    /// Returns the name of a running restore. A partial one replaces only some keys.
    pub(crate) fn restore_name(client: &str, is_partial: bool) -> String {
        format!("{}{RESTORE}{client}", if is_partial { PARTIAL } else { "" })
    }

    /// Returns whether this is a restore, running or interrupted, and not a backup.
    pub fn is_restore(&self) -> bool {
        let name = self.running_name();
        name.strip_prefix(PARTIAL).unwrap_or(name).starts_with(RESTORE)
    }

    /// Returns whether this is a restore that has stopped before it finished.
    pub fn is_interrupted(&self) -> bool {
        self.is_restore() && self.name.starts_with(INTERRUPTED)
    }

    /// If this is a running restore, returns its state after an interruption.
    pub(crate) fn interrupted(&self) -> Option<Self> {
        (self.is_restore() && !self.is_interrupted()).then(|| Self {
            id: !self.id,
            name: format!("{INTERRUPTED}{}", self.name),
            absent: self.absent.clone(),
        })
    }

    /// Returns whether this is a restore that may follow `other`. A partial restore can't complete a full one.
    pub(super) fn may_take_over(&self, other: &Self) -> bool {
        other.is_interrupted()
            && self.is_restore()
            && !self.is_interrupted()
            && (other.is_partial() || !self.is_partial())
    }

    fn is_partial(&self) -> bool {
        self.running_name().starts_with(PARTIAL)
    }

    fn running_name(&self) -> &str {
        self.name.strip_prefix(INTERRUPTED).unwrap_or(&self.name)
    }
}
