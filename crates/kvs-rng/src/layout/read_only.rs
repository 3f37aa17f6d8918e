//! Writing stops while a ring is saved, so that all of it is saved as of one moment.
//!
//! A version of the layout names the [`Saver`]. Whoever goes by it refuses writes, and takes requests about records from
//! nobody who goes by an earlier one. Logs know nothing of versions that leave their replicas alone; so nobody lets a
//! member own a bucket that was away when writing stopped, and may know nothing of it.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Layout, LayoutError, NAME_LEN_MAX};
use crate::identity::NodeId;

/// Who has a ring refuse writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saver {
    /// Another one each time.
    pub id: u64,
    /// Who it is, for people.
    pub name: String,
    /// Members that were away as writing stopped. They own no bucket until it goes on.
    pub absent: BTreeSet<NodeId>,
}

/// Why a write is refused.
impl fmt::Display for Saver {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "the ring is read-only while {} saves it", self.name)
    }
}

impl Layout {
    /// Who has the ring refuse writes, if somebody does.
    pub fn saver(&self) -> Option<&Arc<Saver>> {
        self.saver.as_ref()
    }

    /// Whether writing was ever stopped: releases that don't know how can't read such a layout.
    pub fn has_stopped(&self) -> bool {
        self.stopped > 0
    }

    /// The next version, with which writing stops.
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

    /// The next version, with which writing goes on that this saver has stopped.
    pub(super) fn resuming(&self, saver: u64) -> Result<Self, LayoutError> {
        if self.saver.as_ref().is_none_or(|it| it.id != saver) {
            return Err(LayoutError::NotSaving);
        }
        Ok(Self { version: self.version + 1, saver: None, ..self.clone() })
    }
}
