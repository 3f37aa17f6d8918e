//! Finds the [transactions across buckets](kvs_core::internal::two_phase) that have committed at the time of a replay, and whose
//! rows are still in intents.

use std::collections::BTreeMap;

use kvs_core::Result;
use kvs_core::codec::Bytes;
use kvs_core::internal::two_phase::{BranchId, Decision, Intent, Row};

/// The intents and decisions after the rows so far, by branch. A flush changes neither: it waits for the intents, and keeps
/// the decisions.
#[derive(Default)]
pub(super) struct Intents {
    intents: BTreeMap<BranchId, Intent>,
    decisions: BTreeMap<BranchId, Decision>,
}

impl Intents {
    /// Records a write to any row of the partition `name`, with `None` for a delete.
    pub(super) fn note(
        &mut self,
        name: &[u8],
        clustering: &[u8],
        value: Option<&[u8]>,
    ) -> Result<()> {
        let branch = |id| BranchId { log: Bytes(name.to_vec()), id };
        match Row::decode(name, clustering, value)? {
            Some(Row::Intent(id, Some(intent))) => _ = self.intents.insert(branch(id), intent),
            Some(Row::Intent(id, None)) => _ = self.intents.remove(&branch(id)),
            Some(Row::Decision(id, Some(it))) => _ = self.decisions.insert(branch(id), it),
            Some(Row::Decision(id, None)) => _ = self.decisions.remove(&branch(id)),
            None => {}
        }
        Ok(())
    }

    /// Returns the intents that a decision names.
    pub(super) fn committed(mut self) -> Vec<(BranchId, Intent)> {
        let decided = self.decisions.values().flat_map(|it| &it.branches);
        decided.filter_map(|branch| self.intents.remove_entry(branch)).collect()
    }
}
