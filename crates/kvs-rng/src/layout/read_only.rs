//! Blocking writes during a backup, to make it point-in-time, or during a [restore](super::restore).
//!
//! A layout version names the [`Saver`]. Nodes on that version reject writes, and reject record requests from nodes on
//! older versions. Entity logs ignore versions that don't change their replicas. A member that was absent when writes
//! were blocked may not know about the block, so it isn't allowed to own a bucket.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use kvs_core::{DbaError, Outcome};
use serde::{Deserialize, Serialize};

use super::{Layout, LayoutError, NAME_LEN_MAX};
use crate::identity::NodeId;

/// A backup or a [restore](Self::is_restore) that blocks writes on the ring.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saver {
    /// Unique for each backup.
    pub id: u64,
    /// A description for messages. Don't parse it: use [`is_restore`](Self::is_restore) and the related methods.
    pub name: String,
    /// The members that were down when writes were blocked. They can't own a bucket until writes resume.
    pub absent: BTreeSet<NodeId>,
}

/// The error message for a blocked write.
impl fmt::Display for Saver {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        if self.is_interrupted() {
            write!(
                to,
                "the ring is read-only after an {name}; repeat that restore (with --replace if the cluster was empty before it), or keep the incomplete data with `kvs dump abort`"
            )
        } else if self.is_restore() {
            write!(to, "the ring is read-only during a {name}; retry when it has finished")
        } else {
            write!(to, "the ring is read-only while {name} backs it up")
        }
    }
}

impl Layout {
    /// Returns the backup that is blocking writes, if any.
    pub fn saver(&self) -> Option<&Arc<Saver>> {
        self.saver.as_ref()
    }

    /// Returns whether writes are blocked, and `node` was [down](Saver::absent) when that began.
    pub(crate) fn is_absent(&self, node: NodeId) -> bool {
        self.saver().is_some_and(|saver| saver.absent.contains(&node))
    }

    /// Checks that a client may write, or the restore with the id `restore`.
    pub(super) fn check_writer(&self, restore: Option<u64>) -> Result<(), DbaError> {
        if self.is_standby() {
            if restore != self.shipping.standby_writer {
                return Err(DbaError::Standby);
            }
            // A backup that blocks writes also pauses the standby.
            return self.check_saver(None);
        }
        self.check_saver(restore)
    }

    fn check_saver(&self, restore: Option<u64>) -> Result<(), DbaError> {
        match (self.saver.as_deref(), restore) {
            (None, None) => Ok(()),
            (Some(saver), Some(id)) if saver.id == id && saver.is_restore() => Ok(()),
            (_, Some(_)) => Err(DbaError::Ring {
                operation: "write",
                reason:
                    "the ring considers this restore interrupted, because its heartbeats stopped"
                        .to_owned(),
                outcome: Outcome::NotApplied,
                is_retryable: false,
            }),
            (Some(saver), None) if saver.is_restore() => {
                Err(DbaError::Restoring { reason: saver.to_string() })
            }
            (Some(saver), None) => Err(DbaError::WritesBlocked { by: saver.name.clone() }),
        }
    }

    /// Returns whether writes were ever blocked. Releases without that feature can't decode such a layout.
    pub fn has_stopped(&self) -> bool {
        self.stopped > 0
    }

    /// Returns the next layout, which blocks writes.
    pub(super) fn stopping(&self, saver: &Saver) -> Result<Self, LayoutError> {
        match self.saver.as_deref() {
            _ if self.is_standby() && saver.is_restore() => {
                return Err(LayoutError::RestoreUnfinished {
                    reason: DbaError::Standby.to_string(),
                });
            }
            Some(other) if other.interrupted().as_ref() == Some(saver) => {}
            Some(other) if !other.is_restore() => {
                return Err(LayoutError::Saving { by: other.name.clone() });
            }
            Some(other) if !saver.may_take_over(other) => {
                return Err(LayoutError::RestoreUnfinished { reason: other.to_string() });
            }
            None if saver.is_interrupted() => return Err(LayoutError::NotSaving),
            _ if saver.name.len() > NAME_LEN_MAX => return Err(LayoutError::SaverName),
            _ => {}
        }
        let mut next = self.clone();
        next.version += 1;
        next.stopped = next.version;
        next.saver = Some(Arc::new(saver.clone()));
        Ok(next)
    }

    /// Returns the next layout, which resumes the writes that this backup blocked.
    pub(super) fn resuming(&self, saver: u64) -> Result<Self, LayoutError> {
        if self.saver.as_ref().is_none_or(|it| it.id != saver) {
            return Err(LayoutError::NotSaving);
        }
        Ok(Self { version: self.version + 1, saver: None, ..self.clone() }.opened_if_idle())
    }
}
