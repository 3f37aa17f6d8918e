//! Markers, which tell a backup when the ring's data is only partly restored or flushed.

use std::time::Duration;

use kvs_core::{Batch, Result};
use serde::{Deserialize, Serialize};

use crate::layout::Loading;
use crate::log::Logs;
use crate::log::disk::format;
use crate::log::disk::writes::Writes;

/// The partition of the markers. No record is stored for them.
const PARTITION: &[u8] = b"\xffkvs/markers";
const WHAT: &str = "marker of a restore or a flush";
/// How long a marker waits for the copies of earlier writes to records.
pub const COPIES_WAIT: Duration = Duration::from_secs(2);
/// The same for the end of a restore, which may have many.
const RESTORED_COPIES_WAIT: Duration = Duration::from_secs(8);

/// A step of a replacing restore or of a flush.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Marker {
    /// A restore begins to replace these keys.
    Restoring(Loading),
    /// The restore has finished, or an operator has accepted its incomplete data.
    Restored,
    /// A flush begins, is still running, or has finished.
    Flush {
        /// Unique for each flush.
        id: u64,
        /// The time since it began.
        elapsed_ms: u64,
        /// Whether it has finished.
        is_done: bool,
    },
    /// Takes the place of [`Restored`](Self::Restored) if some restored records may have no copy yet. In the backup, the restore
    /// lasts until the time of the records has reached this marker.
    RestoredWithBacklog,
}

impl Marker {
    /// Returns the marker that a log entry holds, if any.
    pub fn of(writes: &Writes) -> Result<Option<Self>> {
        let mut encoded = None;
        if let Some(records) = writes.records()
            && records.entity()? == PARTITION
        {
            records.for_each(|_, value| encoded = value)?;
        }
        encoded.map(|bytes| format::decode(WHAT, bytes)).transpose()
    }

    /// Logs the marker for the restore `job`, or for a client. Its time is after that of all earlier writes, and no later than
    /// that of the following ones. Does nothing unless the ring ships its logs.
    pub async fn ship(&self, logs: &Logs, job: Option<u64>) -> Result<()> {
        if !logs.is_shipping() {
            return Ok(());
        }
        let marker = match self {
            Self::Restored => match logs.await_record_copies(RESTORED_COPIES_WAIT).await {
                true => self,
                false => &Self::RestoredWithBacklog,
            },
            Self::Restoring(_) | Self::Flush { is_done: true, .. } => {
                logs.await_record_copies(COPIES_WAIT).await;
                self
            }
            Self::Flush { .. } | Self::RestoredWithBacklog => self,
        };
        let row = Batch::new().put([], format::encode(WHAT, marker)?).making_room();
        logs.ship_records(PARTITION, &row, job).await
    }
}
