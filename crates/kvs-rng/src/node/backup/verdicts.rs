//! Decides which [intents](kvs_core::internal::two_phase) of a snapshot count: those whose decision is in the same snapshot.
//!
//! The reader goes through the buckets in order, and a decision may be in a later one. It then reads that bucket's decisions early.
//! Replicas may disagree about the last entries of a log, so it also keeps the position at which it has read them.

use std::collections::{BTreeMap, BTreeSet};

use kvs_core::internal::two_phase::{BranchId, Row};
use serde::{Deserialize, Serialize};

use crate::hash::Bucket;
use crate::layout::Layout;
use crate::log::Position;

/// A bucket's intents and decisions, without their rows.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Summary {
    /// The bucket of each intent's home.
    pub(super) homes: BTreeSet<Bucket>,
    /// The branches that the decisions name.
    pub(super) decided: Vec<(Bucket, u64)>,
}

impl Summary {
    pub(super) fn of(rows: &[Row], layout: &Layout) -> Self {
        let (mut summary, bucket) = (Self::default(), |it: &BranchId| layout.bucket_of(&it.log.0));
        for row in rows {
            match row {
                Row::Intent(_, intent) => {
                    summary.homes.extend(intent.iter().map(|it| bucket(&it.home)))
                }
                Row::Decision(_, decision) => {
                    let branches = decision.iter().flat_map(|it| &it.branches);
                    summary.decided.extend(branches.map(|it| (bucket(it), it.id)));
                }
            }
        }
        summary
    }
}

/// What a reader knows about the buckets that it hasn't finished. It is part of the cursor.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Verdicts {
    /// The positions of the buckets whose decisions were read early.
    pub(super) positions: BTreeMap<Bucket, Position>,
    /// The branches that the decisions so far name.
    pub(super) decided: BTreeSet<(Bucket, u64)>,
}

impl Verdicts {
    /// Returns the ids of the branches in `bucket` that have committed.
    pub(super) fn committed_in(&self, bucket: Bucket) -> Vec<u64> {
        self.decided.range((bucket, 0)..=(bucket, u64::MAX)).map(|(_, id)| *id).collect()
    }

    /// Forgets the buckets up to `last`.
    pub(super) fn forget_through(&mut self, last: Bucket) {
        self.positions.retain(|bucket, _| *bucket > last);
        self.decided.retain(|(bucket, _)| *bucket > last);
    }
}
