//! Blocking writes during a backup, to make it point-in-time.
//!
//! A layout version names the [`Saver`]. Nodes on that version reject writes, and reject record requests from nodes on
//! older versions. Entity logs ignore versions that don't change their replicas. A member that was absent when writes
//! were blocked may not know about the block, so it isn't allowed to own a bucket.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Layout, LayoutError, NAME_LEN_MAX};
use crate::identity::NodeId;

/// A backup that blocks writes on the ring.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saver {
    /// Unique for each backup.
    pub id: u64,
    /// A display name.
    pub name: String,
    /// The members that were down when writes were blocked. They can't own a bucket until writes resume.
    pub absent: BTreeSet<NodeId>,
}

/// The error message for a blocked write.
impl fmt::Display for Saver {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "the ring is read-only while {} backs it up", self.name)
    }
}

impl Layout {
    /// Returns the backup that is blocking writes, if any.
    pub fn saver(&self) -> Option<&Arc<Saver>> {
        self.saver.as_ref()
    }

    /// Returns whether writes were ever blocked. Releases without that feature can't decode such a layout.
    pub fn has_stopped(&self) -> bool {
        self.stopped > 0
    }

    /// Returns the next layout, which blocks writes.
    pub(super) fn stopping(&self, saver: &Saver) -> Result<Self, LayoutError> {
        if let Some(other) = &self.saver {
            return Err(LayoutError::Saving { by: other.name.clone() });
        }
        if saver.name.len() > NAME_LEN_MAX {
            return Err(LayoutError::SaverName);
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
        Ok(Self { version: self.version + 1, saver: None, ..self.clone() })
    }
}
