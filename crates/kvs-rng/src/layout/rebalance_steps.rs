//! Deciding when buckets advance to their next rebalance stage.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Layout, Stage};
use crate::hash::Bucket;
use crate::identity::NodeId;

/// The maximum percentage of joint buckets, each of which needs a larger quorum.
const JOINT_PERCENT: usize = 50;

/// One node's report on which moving buckets are ready to advance. Format version 1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrivals {
    /// The node's layout version, or 0 if it has none.
    pub layout: u64,
    /// The buckets that it has pulled from their old replicas.
    pub read: BTreeSet<Bucket>,
    /// The buckets whose logs it owns and has copied to the new replicas.
    pub owned: BTreeSet<Bucket>,
    /// The buckets of which it is an old replica, and whose logs are empty.
    pub unused: BTreeSet<Bucket>,
}

impl Layout {
    /// Returns the stage transitions that the members' reports allow. The reports must be for this layout version. No
    /// bucket becomes joint while another change `waits`. A joint bucket reverts to copying if one of its receivers
    /// `is_silent`.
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

    /// Returns whether a bucket's new replicas have its log, or the log is empty.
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
