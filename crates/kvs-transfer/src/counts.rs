//! Counts what becomes of the records of an imported file.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde::Serialize;

use super::records::Position;

/// The checks that compare records with each other remember this many keys.
pub const KEYS_TRACKED_MAX: usize = 1_000_000;

/// What happens to a record whose key is taken, by an earlier record of the file or by stored data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnRepeat {
    Replace,
    Skip,
    /// The two scores are combined.
    Merge,
}

/// How many records of a file added no new item. Counts of zero are left out of the JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// The records that were combined with an earlier score, under the mode `add` or `best`.
    #[serde(skip_serializing_if = "is_zero")]
    pub merged: u64,
    /// The number of records in the file.
    pub records: u64,
    /// The records that replaced an earlier record of the file, or stored data.
    #[serde(skip_serializing_if = "is_zero")]
    pub replaced: u64,
    /// The records that were left out, because their key was taken or they were invalid.
    #[serde(skip_serializing_if = "is_zero")]
    pub skipped: u64,
}

impl Counts {
    /// Counts a file of `records`, of which `added` had a new key.
    pub fn new(records: u64, added: u64, on_repeat: OnRepeat) -> Self {
        let (all, taken) = (Self { records, ..Self::default() }, records.saturating_sub(added));
        match on_repeat {
            OnRepeat::Replace => Self { replaced: taken, ..all },
            OnRepeat::Skip => Self { skipped: taken, ..all },
            OnRepeat::Merge => Self { merged: taken, ..all },
        }
    }

    /// Adds the `invalid` records, which were skipped.
    pub(crate) fn with_invalid(self, invalid: u64) -> Self {
        Self { records: self.records + invalid, skipped: self.skipped + invalid, ..self }
    }
}

/// Tells serde which counts to leave out.
pub fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// Finds the records whose key occurs earlier in the file, among the first [`KEYS_TRACKED_MAX`] keys.
#[derive(Default)]
pub struct Repeats {
    keys: HashSet<u64>,
    count: u64,
    first: Option<Position>,
}

impl Repeats {
    /// Counts a record by the [`hash`] of its key.
    pub fn add(&mut self, position: Position, key: u64) {
        if self.keys.contains(&key) {
            self.count += 1;
            self.first.get_or_insert(position);
        } else if self.keys.len() < KEYS_TRACKED_MAX {
            self.keys.insert(key);
        }
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns whether some repeats may have been missed.
    pub fn is_partial(&self) -> bool {
        self.keys.len() == KEYS_TRACKED_MAX
    }

    /// Describes the repeats in a file of `total` records, if there are any. `effect` completes "2 of 9 …".
    pub fn note(&self, total: u64, effect: &str) -> Option<String> {
        let at_least = if self.is_partial() { "at least " } else { "" };
        Some(format!(
            "{at_least}{} of {total} {effect}; the first repeat is {}",
            self.count, self.first?
        ))
    }
}

/// Hashes a key to 64 bits, so that a million of them fit in little memory and rarely collide.
pub fn hash(key: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish()
}
