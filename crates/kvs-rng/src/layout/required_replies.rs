//! The number of replies that each kind of request needs.

use super::{Layout, Quorum, ReplicaSet};
use crate::hash::Bucket;
use crate::identity::NodeId;

/// A required number of replicas from one set, or from each of two sets while a bucket is joint.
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

    /// Returns whether the nodes for which `has` is true satisfy the requirement.
    pub fn are_met(&self, has: impl Fn(NodeId) -> bool) -> bool {
        let is_met = |(nodes, count): (&[NodeId], usize)| {
            nodes.iter().filter(|node| has(**node)).count() >= count
        };
        is_met(self.first) && self.second.is_none_or(is_met)
    }

    /// Returns the largest number required from one set.
    pub fn most(&self) -> usize {
        self.first.1.max(self.second.map_or(0, |(_, count)| count))
    }
}

impl Layout {
    /// Returns the write quorum: W replicas.
    pub fn needed_to_write(&self, bucket: Bucket) -> Needed<'_> {
        Needed::of(self.replica_sets(bucket), |set| set.left(set.quorum.w))
    }

    /// Returns the read quorum: R replicas.
    pub fn needed_to_read(&self, bucket: Bucket) -> Needed<'_> {
        Needed::of(self.replica_sets(bucket), |set| set.left(set.quorum.r))
    }

    /// Requires enough replicas to overlap every write quorum: N − W + 1, or all that there are.
    pub(crate) fn needed_to_find_writes(&self, bucket: Bucket) -> Needed<'_> {
        Needed::of(self.replica_sets(bucket), |set| {
            (usize::from(set.quorum.n.saturating_sub(set.quorum.w)) + 1).min(set.nodes.len())
        })
    }

    /// Returns the quorum of a bucket's entity log: a majority of its replicas.
    pub(crate) fn majority(&self, bucket: Bucket) -> Needed<'_> {
        Needed::of(self.replica_sets(bucket), |set| set.nodes.len() / 2 + 1)
    }

    /// Requires any one replica from the set that has every acknowledged write.
    pub fn any_replica(&self, bucket: Bucket) -> Needed<'_> {
        Needed::of((self.replica_sets(bucket).0, None), |_| 1)
    }

    /// Requires all replicas.
    pub fn all_replicas(&self, bucket: Bucket) -> Needed<'_> {
        Needed::of(self.replica_sets(bucket), |set| set.nodes.len())
    }

    /// Returns how many complete replicas of the first set are sure to include each acknowledged write, if one other
    /// replica has lost it. This may exceed the number that remain after permanent losses.
    pub fn needed_without_one(&self, bucket: Bucket) -> usize {
        let Quorum { n, w, .. } = self.replica_sets(bucket).0.quorum;
        usize::from(n.saturating_sub(w)) + 1
    }

    /// Returns whether removing `node` may lose writes of a bucket. It may if too few other replicas of the first set
    /// `are_whole`. It also may if a majority of the rest could miss a majority of the original set, which is what
    /// commits entity commands.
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

    /// Returns how many complete replicas of the first set are sure to overlap every write quorum and every read
    /// quorum.
    pub fn needed_to_copy(&self, bucket: Bucket) -> usize {
        let quorum = self.replica_sets(bucket).0.quorum;
        usize::from(quorum.n - quorum.w.min(quorum.r).min(quorum.n)) + 1
    }

    /// Returns how many other replicas a receiver must [copy](Self::needed_to_copy) a bucket from. An old replica that
    /// `is_whole` counts itself.
    pub fn needed_to_receive(&self, bucket: Bucket, node: NodeId, is_whole: bool) -> usize {
        let is_old = self.replica_sets(bucket).0.nodes.contains(&node);
        self.needed_to_copy(bucket) - usize::from(is_old && is_whole)
    }

    /// Returns whether a node has read enough replicas: either `needed` complete (`whole`) ones, or all others,
    /// including incomplete (`partial`) ones. A write that none of them has no longer exists.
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
