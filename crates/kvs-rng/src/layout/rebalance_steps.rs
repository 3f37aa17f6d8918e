//! When the stages of a bucket's way end.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Layout, Stage};
use crate::hash::Bucket;
use crate::identity::NodeId;

/// Most buckets that are joint at a time, of a hundred: for these one more replica has to answer.
const JOINT_PERCENT: usize = 50;

/// What one node says of the buckets that move: which of them may go on, as far as it can tell. Version 1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrivals {
    /// The version of the layout that it goes by; 0 if there is none.
    pub layout: u64,
    /// Buckets of which it has read what the old replicas hold.
    pub read: BTreeSet<Bucket>,
    /// Buckets whose logs it owns, and the new replicas hold.
    pub owned: BTreeSet<Bucket>,
    /// Buckets that it was a replica of, and whose logs are empty.
    pub unused: BTreeSet<Bucket>,
}

impl Layout {
    /// Which buckets go on, as far as the members have said under this very version that they may. None becomes joint while
    /// a change `waits`. One that is joint goes back if a node `is_silent` that it waits for.
    pub fn next_steps(
        &self,
        arrivals: &BTreeMap<NodeId, Arrivals>,
        is_silent: impl Fn(NodeId) -> bool,
        waits: bool,
    ) -> Vec<(Bucket, Stage)> {
        let joint = self.buckets().filter(|bucket| self.stage(*bucket) == Stage::Joint).count();
        let buckets = self.hashing().buckets() as usize;
        let mut slots =
            if waits { 0 } else { (buckets * JOINT_PERCENT / 100).max(1).saturating_sub(joint) };
        let mut steps = Vec::new();
        for bucket in self.buckets() {
            let is_ready = || {
                let read =
                    |node: &NodeId| arrivals.get(node).is_some_and(|it| it.read.contains(&bucket));
                self.receivers(bucket).iter().all(read) && self.has_log_arrived(arrivals, bucket)
            };
            match self.stage(bucket) {
                Stage::Copying if slots > 0 && is_ready() => {
                    slots -= 1;
                    steps.push((bucket, Stage::Joint));
                }
                Stage::Joint if is_ready() => steps.push((bucket, Stage::Settled)),
                Stage::Joint if self.receivers(bucket).into_iter().any(&is_silent) => {
                    steps.push((bucket, Stage::Copying));
                }
                _ => {}
            }
        }
        steps
    }

    /// Whether the new replicas of a bucket have its log, or there is none.
    pub fn has_log_arrived(&self, arrivals: &BTreeMap<NodeId, Arrivals>, bucket: Bucket) -> bool {
        if self.stage(bucket) == Stage::Copying && self.joiners(bucket).next().is_none() {
            return true;
        }
        let old = self.replica_sets(bucket).0.nodes;
        let is_unused =
            |node: &&NodeId| arrivals.get(node).is_some_and(|it| it.unused.contains(&bucket));
        arrivals.values().any(|it| it.owned.contains(&bucket))
            || old.iter().filter(is_unused).count() * 2 > old.len()
    }
}
