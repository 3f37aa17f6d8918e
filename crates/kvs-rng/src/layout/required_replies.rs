//! How many replicas have to answer.

use super::{Layout, Quorum, ReplicaSet};
use crate::hash::Bucket;
use crate::identity::NodeId;

/// So many replicas of one set, or of each of two while a bucket moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Needed<'a> {
    first: (&'a [NodeId], usize),
    second: Option<(&'a [NodeId], usize)>,
}

impl<'a> Needed<'a> {
    fn of(
        (first, second): (ReplicaSet<'a>, Option<ReplicaSet<'a>>),
        count: impl Fn(&ReplicaSet<'a>) -> usize,
    ) -> Self {
        let each = |set: ReplicaSet<'a>| (set.nodes, count(&set));
        Self { first: each(first), second: second.map(each) }
    }

    /// Whether those for whom `has` is true are enough.
    pub fn are_met(&self, has: impl Fn(NodeId) -> bool) -> bool {
        let is_met = |(nodes, count): (&[NodeId], usize)| {
            nodes.iter().filter(|node| has(**node)).count() >= count
        };
        is_met(self.first) && self.second.is_none_or(is_met)
    }

    /// The most that are needed of one set.
    pub fn most(&self) -> usize {
        self.first.1.max(self.second.map_or(0, |(_, count)| count))
    }
}

impl Layout {
    /// Who has to have a write before it is acknowledged: W of the replicas.
    pub fn needed_to_write(&self, bucket: Bucket) -> Needed<'_> {
        Needed::of(self.replica_sets(bucket), |set| set.left(set.quorum.w))
    }

    /// Who has to answer a read: R of the replicas.
    pub fn needed_to_read(&self, bucket: Bucket) -> Needed<'_> {
        Needed::of(self.replica_sets(bucket), |set| set.left(set.quorum.r))
    }

    /// Who has to answer if any replica will do that has all that was acknowledged.
    pub fn any_replica(&self, bucket: Bucket) -> Needed<'_> {
        Needed::of((self.replica_sets(bucket).0, None), |_| 1)
    }

    /// All replicas.
    pub fn all_replicas(&self, bucket: Bucket) -> Needed<'_> {
        Needed::of(self.replica_sets(bucket), |set| set.nodes.len())
    }

    /// Of how many replicas without loss, of those that hold all that was acknowledged, each acknowledged write is on one
    /// at least, if another one has lost it. That may be more than there are: others may be gone for good, with their part
    /// of the W that had it.
    pub fn needed_without_one(&self, bucket: Bucket) -> usize {
        let Quorum { n, w, .. } = self.replica_sets(bucket).0.quorum;
        usize::from(n.saturating_sub(w)) + 1
    }

    /// Whether a bucket may hold writes that are gone with `node`: too few others of those that hold all that was acknowledged
    /// `are_whole`; or a majority of the rest might miss what a majority of all had, as commands of entities are with one.
    pub fn is_lost_with(
        &self,
        bucket: Bucket,
        node: NodeId,
        are_whole: impl Fn(NodeId) -> bool,
    ) -> bool {
        let ReplicaSet { nodes: held, quorum, .. } = self.replica_sets(bucket).0;
        let left = held.iter().filter(|other| **other != node && are_whole(**other)).count();
        let majority = |count: usize| count / 2 + 1;
        let (all, rest) = (usize::from(quorum.n), held.len().saturating_sub(1));
        held.contains(&node)
            && (left < self.needed_without_one(bucket) || majority(all) + majority(rest) <= all)
    }

    /// Of how many replicas without loss, of those that hold all that was acknowledged, each acknowledged write is on
    /// one at least, and each quorum of readers has one.
    pub fn needed_to_copy(&self, bucket: Bucket) -> usize {
        let quorum = self.replica_sets(bucket).0.quorum;
        usize::from(quorum.n - quorum.w.min(quorum.r).min(quorum.n)) + 1
    }

    /// How many others a node has to [copy](Self::needed_to_copy) a bucket from that it is to hold. Who `is_whole`, one of
    /// the old replicas that has all that it ever acknowledged, counts itself.
    pub fn needed_to_receive(&self, bucket: Bucket, node: NodeId, is_whole: bool) -> usize {
        let is_old = self.replica_sets(bucket).0.nodes.contains(&node);
        self.needed_to_copy(bucket) - usize::from(is_old && is_whole)
    }

    /// Whether a node has copied a bucket from enough others if so many are `needed` without loss, and it has read `whole`
    /// ones and `partial` ones: what is on none of all others is nowhere.
    pub fn is_copied(
        &self,
        bucket: Bucket,
        node: NodeId,
        needed: usize,
        (whole, partial): (usize, usize),
    ) -> bool {
        let held = self.replica_sets(bucket).0.nodes;
        let others = held.iter().filter(|other| **other != node).count();
        whole >= needed || whole + partial == others
    }
}
