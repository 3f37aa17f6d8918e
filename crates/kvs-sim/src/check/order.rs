//! Decides which write a read may return in place of another.

use std::collections::BTreeMap;

use kvs_core::Key;

use crate::assigned_versions::Mint;
use crate::history::{Event, Id, Operation};

/// The versioned writes and their order.
///
/// If a write's coordinator had an earlier write to the key, the new one supersedes it. Otherwise the higher rank wins
/// on read. So in place of a write *w*, a read may return any write versioned after *w*, or one that outranks *w* or a
/// write versioned after it. With accurate clocks those are exactly the writes concurrent with or later than *w*. With
/// skewed clocks the timestamps decide.
#[derive(Clone, Debug, Default)]
pub struct Order {
    versions: BTreeMap<Key, Vec<Mint>>,
}

impl Order {
    /// Creates the order of these writes.
    pub fn new(versions: BTreeMap<Key, Vec<Mint>>) -> Self {
        Self { versions }
    }

    /// Returns a key's versioned writes in the order of their assignment.
    pub fn of(&self, key: &Key) -> &[Mint] {
        self.versions.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns the versions of `operation`'s write to `key`. For a delete, those are all deletes versioned while it
    /// ran, because they are indistinguishable.
    pub fn written(&self, key: &Key, id: Option<Id>, operation: &Operation) -> Vec<Mint> {
        let end = operation.end.unwrap_or(Event::MAX);
        let matches = |version: &&Mint| match id {
            Some(_) => version.id == id,
            None => version.id.is_none() && (operation.start..end).contains(&version.at),
        };
        self.of(key).iter().filter(matches).copied().collect()
    }

    /// Returns whether `read` may return `found` although it had to see `written`. Several versions in `written` are
    /// alternatives for one write. An expired value counts as a delete.
    pub fn allows(&self, key: &Key, found: Option<Id>, written: &[Mint], read: &Operation) -> bool {
        let before = |version: &&Mint| version.at < read.end.unwrap_or(Event::MAX);
        let has_expired =
            |version: &Mint| version.ends_ms.is_some_and(|end| end <= *read.ended.end());
        let is_found =
            |version: &&Mint| version.id == found || found.is_none() && has_expired(version);
        let found: Vec<&Mint> = self.of(key).iter().filter(before).filter(is_found).collect();
        let allowed = |written: &Mint| {
            let newer =
                self.of(key).iter().filter(before).filter(|version| version.at >= written.at);
            let lowest = newer.map(|version| version.rank).min();
            found.iter().any(|it| it.at >= written.at || Some(it.rank) >= lowest)
        };
        written.is_empty() || written.iter().any(allowed)
    }
}
