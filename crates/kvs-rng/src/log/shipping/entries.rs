//! Log entries and positions, as a backup and a standby store them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::hash::Bucket;
use crate::log::disk::writes::Writes;
use crate::log::entry::Position;

/// The approximate size of a shipped entry in memory, beyond its writes.
const OVERHEAD: usize = 64;

/// A short form of [`Position`]. Of the epochs with one counter, a log has the entries of at most one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Offset {
    /// The counter of the entry's epoch.
    pub epoch: u64,
    /// The entry's index.
    pub seq: u64,
}

impl Offset {
    /// Returns whether a log that ends here can include the entry at `earlier`.
    pub(super) fn may_follow(self, earlier: Self) -> bool {
        self == earlier || self.epoch >= earlier.epoch && self.seq > earlier.seq
    }
}

impl From<Position> for Offset {
    fn from(Position { epoch, seq }: Position) -> Self {
        Self { epoch: epoch.counter, seq }
    }
}

/// An offset in the log of each bucket. Those at the start of their logs are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offsets(pub BTreeMap<Bucket, Offset>);

impl Offsets {
    /// Returns the offset of `bucket`.
    pub fn get(&self, bucket: Bucket) -> Offset {
        self.0.get(&bucket).copied().unwrap_or_default()
    }

    /// Advances the offset of `bucket`.
    pub fn set(&mut self, bucket: Bucket, offset: Offset) {
        if offset.seq > 0 {
            self.0.insert(bucket, offset);
        }
    }
}

/// A committed entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShippedEntry {
    /// Its offset in the bucket's log.
    pub offset: Offset,
    /// Its stamp, raised if necessary so that the times of a bucket never decrease.
    pub time_ms: u64,
    /// `None` for the entry that completes a take-over.
    pub writes: Option<Writes>,
}

impl ShippedEntry {
    /// Returns the approximate size in bytes.
    pub fn size(&self) -> usize {
        OVERHEAD + self.writes.as_ref().map_or(0, |writes| writes.as_bytes().len())
    }
}

/// Consecutive entries of one bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The bucket.
    pub bucket: Bucket,
    /// The entries, in log order.
    pub entries: Vec<ShippedEntry>,
}

/// How much of a backup a bucket of a standby has applied. It only increases, so a repeated or delayed [`Step`] does nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Applied {
    /// Increases whenever the standby starts again from a base.
    pub load: u64,
    /// The number of the segment, or 0 for the base.
    pub segment: u64,
    /// The position within that segment or base.
    pub index: u64,
    /// The primary's time that the standby has reached, or is advancing to.
    pub time_ms: u64,
}

impl Applied {
    /// The index in a standby's checkpoint once all buckets have applied the round.
    pub const DONE: u64 = u64::MAX;

    /// Returns the numbers of the load and of the last segment in a standby's checkpoint, or `None` during a round.
    pub(crate) fn round(self) -> Option<(u64, u64)> {
        (self.index == Self::DONE || self == Self::default()).then_some((self.load, self.segment))
    }
}

/// One atomic change to a bucket of a standby.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Step {
    /// The bucket's position after this step.
    pub position: Applied,
    /// Whether all rows of the bucket are deleted first.
    pub is_flush: bool,
    /// The rows to write, in order.
    pub writes: Vec<Writes>,
}
