//! The checker's global view: acknowledged writes, and whether reads see them.

use kvs_rng::layout::Collection;
use kvs_rng::version::Versions;

use super::setting::KEY;

const LOST: &str = "a read sees every write acknowledged before it began";
const DELETED: &str = "a deleted key stays deleted";

/// The acknowledged and garbage-collected writes so far, and the first violation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct History {
    /// All acknowledged writes.
    acknowledged: Versions,
    /// All garbage-collected writes, which count as never written.
    collected: Versions,
    /// Whether any read has completed.
    pub(super) has_read: bool,
    /// The first violated property.
    pub(super) violation: Option<&'static str>,
}

impl History {
    /// Records an acknowledged write.
    pub(super) fn acknowledge(&mut self, versions: Versions) {
        self.acknowledged.join(versions);
    }

    /// Records versions that were on every replica and have been garbage collected.
    pub(super) fn forget(&mut self, versions: Versions) {
        self.collected.join(versions);
    }

    /// Returns whether there is anything that a read could get wrong.
    pub(super) fn is_to_be_read(&self) -> bool {
        !self.acknowledged.is_empty() || !self.collected.is_empty()
    }

    /// Records a node's versions if `collection` covers them.
    pub(super) fn collect(&mut self, collection: &Collection, held: &Versions) {
        if collection.covers(KEY, held) {
            self.forget(held.clone());
        }
    }

    /// Returns what a read that starts now must see.
    pub(super) fn before(&self) -> Before {
        let Self { acknowledged, collected, .. } = self.clone();
        Before { acknowledged, collected }
    }

    /// Checks a read that returned `found`.
    pub(super) fn read(&mut self, before: Before, found: &Versions) {
        self.has_read = true;
        // Garbage-collected writes count as seen.
        let mut all = found.clone();
        all.join(self.collected.clone());
        let has_all = all.descends(&before.acknowledged);
        let mut newest = found.clone();
        newest.join(before.acknowledged);
        newest.join(before.collected);
        let comes_back = newest.has_ended(0) && !found.is_empty() && !found.has_ended(0);
        if comes_back {
            self.violation = Some(DELETED);
        } else if !has_all {
            self.violation = Some(LOST);
        }
    }
}

/// The writes that a read must see, and those that must not reappear.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Before {
    acknowledged: Versions,
    collected: Versions,
}
