//! What a primary keeps in its layout.

use serde::{Deserialize, Serialize};

use crate::archive::shipping::history::Origin;
use crate::archive::shipping::state::Fields;

/// The number of writers that a ring remembers.
const WRITERS_MAX: usize = 16;

/// Why a primary refuses writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteStop {
    /// The short id of the standby that takes over.
    pub successor: String,
    /// When the writes were stopped.
    pub at_ms: u64,
    /// Whether the standby is known to be promoted. Until then, a planned switch is in progress.
    pub is_promoted: bool,
    /// A time that includes all writes, once a planned switch has shipped them.
    pub shipped_ms: Option<u64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Primary {
    /// How the ring's chain began, unless an earlier release began it.
    pub(super) origin: Option<Origin>,
    /// The last processes that have shipped, oldest first. A copy of the ring doesn't know those that came after it.
    pub(super) writers: Vec<u64>,
    pub(super) write_stop: Option<WriteStop>,
    /// The promoted successor that an operator has overruled. Its promotion may still be recorded in the backup.
    pub(super) overruled: Option<String>,
}

impl Fields for Primary {}

impl Primary {
    /// Makes `writer` the newest writer.
    pub(super) fn add_writer(&mut self, writer: u64) {
        self.writers.retain(|it| *it != writer);
        self.writers.push(writer);
        self.writers.drain(..self.writers.len().saturating_sub(WRITERS_MAX));
    }
}
