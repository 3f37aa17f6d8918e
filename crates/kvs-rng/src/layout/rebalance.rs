//! Rebalancing: moving buckets from their old replicas to new ones.
//!
//! Moving data takes time. When the table changes, each bucket therefore goes through stages, and the layout always
//! defines which replicas form its quorums. This is joint consensus (Ongaro, *Consensus: Bridging Theory and Practice*,
//! 2014), applied to both records and logs:
//!
//! | stage | quorums | ends when |
//! |---|---|---|
//! | copying | the old replicas, while the new ones copy their data | the new replicas have almost everything |
//! | joint | both sets: a write needs W of each, a read R of each | the new replicas have pulled the rest during this stage |
//! | settled | the new replicas | |
//!
//! Adjacent stages share a replica set, and a replica serves one stage at a time. Quorums in adjacent stages therefore
//! overlap in a replica that rejects one of the two requests.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::plan::plan;
use super::{Change, Layout, LayoutError, Quorum, QuorumRule, Table};
use crate::hash::Bucket;
use crate::identity::NodeId;

/// A bucket's stage in a rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Stage {
    /// The old replicas form the quorums, while the new ones copy their data.
    Copying,
    /// Requests need a quorum of both the old and the new replicas.
    Joint,
    /// The bucket has moved, or never had to.
    Settled,
}

/// A set of replicas with its quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaSet<'a> {
    /// The replicas, the primary first.
    pub nodes: &'a [NodeId],
    /// The quorum. If replicas are `gone`, W and R are capped at the number that remain.
    pub quorum: Quorum,
    /// The number of permanently lost replicas.
    pub gone: usize,
}

impl ReplicaSet<'_> {
    /// Returns `count`, capped at the number of remaining nodes if some are lost.
    ///
    /// Reads still overlap writes, because each quorum is now either all remaining nodes, or the same number out of
    /// fewer.
    pub(super) fn left(&self, count: u8) -> usize {
        let count = usize::from(count);
        if self.gone > 0 { count.min(self.nodes.len()) } else { count }
    }
}

/// The progress of a rebalance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The layout version in which it began.
    pub began: u64,
    /// The total number of buckets to move.
    pub moving: u32,
    /// The number of buckets that have moved.
    pub settled: u32,
}

/// A rebalance in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Moving {
    /// The layout version in which it began.
    pub(super) began: u64,
    /// The old quorum and table, which apply to buckets that haven't settled.
    pub(super) quorum: Quorum,
    pub(super) table: Table,
    /// Whether the old quorum was automatic.
    pub(super) was_automatic: bool,
    /// The stage of each bucket.
    pub(super) stages: Vec<Stage>,
    /// The members to remove once all buckets have settled.
    pub(super) leaving: BTreeSet<NodeId>,
    /// The union of old and new replicas for each joint bucket. Derived from the other fields.
    joint: BTreeMap<Bucket, Vec<NodeId>>,
}

impl Moving {
    pub(super) fn new(
        began: u64,
        (quorum, was_automatic, table): (Quorum, bool, Table),
        stages: Vec<Stage>,
        leaving: BTreeSet<NodeId>,
        goal: &Table,
    ) -> Self {
        let mut moving =
            Self { began, quorum, table, was_automatic, stages, leaving, joint: BTreeMap::new() };
        moving.join(goal);
        moving
    }

    /// Replaces `old` with `new` in the old table and among the leaving members.
    pub(super) fn replace(&mut self, old: NodeId, new: NodeId, goal: &Table) {
        self.table = self.table.replaced(old, new);
        if self.leaving.remove(&old) {
            self.leaving.insert(new);
        }
        self.join(goal);
    }

    /// Recomputes the replicas of the joint buckets.
    fn join(&mut self, goal: &Table) {
        let joint = (0..).map(Bucket).zip(&self.stages).filter(|(_, it)| **it == Stage::Joint);
        let all = |bucket: Bucket| {
            let mut nodes = self.table.replicas(bucket).to_vec();
            let new = goal.replicas(bucket).iter().filter(|node| !nodes.contains(node));
            let new: Vec<_> = new.copied().collect();
            nodes.extend(new);
            nodes
        };
        self.joint = joint.map(|(bucket, _)| (bucket, all(bucket))).collect();
    }

    /// Returns whether any bucket is settled, including those that never had to move.
    fn is_begun(&self) -> bool {
        self.stages.contains(&Stage::Settled)
    }

    fn stage(&self, bucket: Bucket) -> Stage {
        self.stages.get(bucket.0 as usize).copied().unwrap_or(Stage::Settled)
    }
}

impl Layout {
    /// Returns a bucket's rebalance stage.
    pub fn stage(&self, bucket: Bucket) -> Stage {
        self.moving.as_ref().map_or(Stage::Settled, |moving| moving.stage(bucket))
    }

    /// Returns the version in which a bucket's current replicas, target replicas or quorum last changed.
    pub fn since(&self, bucket: Bucket) -> u64 {
        self.since.get(bucket.0 as usize).copied().unwrap_or(self.version)
    }

    /// Like [`since`](Self::since), but returns `None` if the bucket has never been rebalanced.
    pub fn moved(&self, bucket: Bucket) -> Option<u64> {
        self.since.get(bucket.0 as usize).copied().filter(|since| *since > self.first_move)
    }

    /// Returns the replica sets that form a bucket's quorums: two while it is joint, otherwise one. The first set has
    /// every acknowledged write.
    pub fn replica_sets(&self, bucket: Bucket) -> (ReplicaSet<'_>, Option<ReplicaSet<'_>>) {
        let new = ReplicaSet { nodes: self.table.replicas(bucket), quorum: self.quorum, gone: 0 };
        let Some(moving) = &self.moving else { return (new, None) };
        let nodes = moving.table.replicas(bucket);
        let gone = moving.table.copies() - nodes.len();
        let old = ReplicaSet { nodes, quorum: moving.quorum, gone };
        match moving.stage(bucket) {
            Stage::Copying => (old, None),
            Stage::Joint => (old, Some(new)),
            Stage::Settled => (new, None),
        }
    }

    /// Returns all replicas that count towards a bucket's quorums. Empty if the bucket doesn't exist.
    pub fn replicas(&self, bucket: Bucket) -> &[NodeId] {
        let joint = self.moving.as_ref().and_then(|moving| moving.joint.get(&bucket));
        joint.map_or_else(|| self.replica_sets(bucket).0.nodes, Vec::as_slice)
    }

    /// Returns a bucket's new replicas that aren't among its old ones. Empty once it has settled.
    pub fn joiners(&self, bucket: Bucket) -> impl Iterator<Item = NodeId> {
        let old = match self.stage(bucket) {
            Stage::Settled => None,
            _ => self.moving.as_ref().map(|moving| moving.table.replicas(bucket)),
        };
        let new = self.table.replicas(bucket).iter().copied();
        new.filter(move |node| old.is_some_and(|old| !old.contains(node)))
    }

    /// Returns whether a node is one of a bucket's [joiners](Self::joiners).
    pub fn is_joiner(&self, bucket: Bucket, node: NodeId) -> bool {
        self.joiners(bucket).any(|joiner| joiner == node)
    }

    /// Returns the nodes that must pull a bucket from its old replicas before it can settle. These are its joiners, or
    /// all target replicas if the quorum changes or the list shrinks.
    pub fn receivers(&self, bucket: Bucket) -> Vec<NodeId> {
        let (Some(moving), false) = (&self.moving, self.stage(bucket) == Stage::Settled) else {
            return Vec::new();
        };
        let (old, new) = (moving.table.replicas(bucket), self.table.replicas(bucket));
        if moving.quorum != self.quorum || new.len() < old.len() {
            return new.to_vec();
        }
        self.joiners(bucket).collect()
    }

    /// Returns whether a bucket has started moving to `node` since that node applied version `entered`. If so, the node
    /// must discard its leftover data for the bucket, which may have been deleted and garbage-collected since.
    pub fn brings(&self, bucket: Bucket, node: NodeId, entered: u64) -> bool {
        self.is_joiner(bucket, node)
            && self.moving.as_ref().is_some_and(|moving| moving.began > entered)
            && self.since(bucket) > entered
    }

    /// Returns whether a joiner must still pull a bucket. It is done if it pulled the bucket under the layout `read`,
    /// and the bucket is joint and unchanged since then.
    pub fn has_to_read(&self, bucket: Bucket, node: NodeId, read: Option<&Self>) -> bool {
        let is_read = read.is_some_and(|read| read.since(bucket) == self.since(bucket))
            && self.stage(bucket) == Stage::Joint;
        self.is_joiner(bucket, node) && !is_read
    }

    /// Returns whether a node is a current or incoming replica of a bucket.
    pub fn is_holder(&self, bucket: Bucket, node: NodeId) -> bool {
        self.replicas(bucket).contains(&node) || self.is_joiner(bucket, node)
    }

    /// Returns the progress of the current rebalance, if any.
    pub fn progress(&self) -> Option<Progress> {
        let moving = self.moving.as_ref()?;
        let is_moved = |bucket: &Bucket| {
            self.quorum != moving.quorum
                || !same(self.table.replicas(*bucket), moving.table.replicas(*bucket))
        };
        let mut progress = Progress { began: moving.began, ..Progress::default() };
        for bucket in self.buckets().filter(is_moved) {
            progress.moving += 1;
            progress.settled += u32::from(moving.stage(bucket) == Stage::Settled);
        }
        Some(progress)
    }

    /// Returns the members that are leaving.
    pub fn leaving(&self) -> impl Iterator<Item = NodeId> {
        self.moving.iter().flat_map(|moving| moving.leaving.iter().copied())
    }

    /// Returns all buckets.
    pub fn buckets(&self) -> impl Iterator<Item = Bucket> + use<> {
        (0..self.hashing.buckets()).map(Bucket)
    }

    /// Returns the next layout, in which each bucket affected by `change` moves in [stages](Stage). If nothing has to
    /// move, this is the same as [`apply`](Self::apply).
    ///
    /// # Errors
    /// The change is invalid. During another rebalance, the error is [`LayoutError::Moving`], or [`LayoutError::Joint`]
    /// if the wait is only seconds. Both are retryable.
    pub fn apply_in_stages(&self, change: &Change) -> Result<Self, LayoutError> {
        let rest = match change {
            Change::Remove { node, .. } => self.without(*node)?,
            _ => self.at_rest(self.has_as_many_copies())?,
        };
        // The current rebalance's target quorum still applies.
        let (quorum, quorum_rule) = match change {
            // This depends on the rebalance, which `rest` no longer has.
            Change::Remove { .. } => self.quorum_after(change),
            _ => (self.quorum, self.quorum_rule),
        };
        let mut next = Self { quorum, quorum_rule, ..rest.clone() }.apply(change)?;
        if self.moving.is_some() {
            // Exclude leaving members, even if the change itself moves no data.
            next.table = plan(&next.members, next.copies(), next.virtual_nodes, &rest.table);
        }
        // Keep the actual bucket versions, not those of the hypothetical layout.
        (next.since, next.first_move) = (self.since.clone(), self.first_move);
        let goes = |node: &NodeId| !next.members.contains_key(node);
        let leaving: BTreeSet<NodeId> = rest.table.nodes().into_iter().filter(goes).collect();
        let (is_same, old) = (next.quorum == rest.quorum, &rest.table);
        let stage = |bucket| {
            let (old, new) = (old.replicas(bucket), next.table.replicas(bucket));
            // A bucket that has lost all its replicas has nothing to copy.
            if old.is_empty() || is_same && same(old, new) {
                Stage::Settled
            } else {
                Stage::Copying
            }
        };
        let stages: Vec<Stage> = self.buckets().map(stage).collect();
        if stages.contains(&Stage::Copying) {
            let members = &self.members;
            next.members
                .extend(leaving.iter().filter_map(|id| Some((*id, members.get(id)?.clone()))));
            let before = (rest.quorum, rest.quorum_rule == QuorumRule::Automatic, rest.table);
            let moving = Moving::new(next.version, before, stages, leaving, &next.table);
            next.moving = Some(moving);
        }
        next.stamp_changes(self);
        Ok(next)
    }

    /// Returns whether the old and the new table have the same number of replicas.
    fn has_as_many_copies(&self) -> bool {
        self.moving.as_ref().is_none_or(|moving| moving.table.copies() == self.table.copies())
    }

    /// Returns the layout that results from halting the rebalance: each bucket stays on the replicas that now form its
    /// quorums, and leaving members are removed. Moved and unmoved buckets can share a table only if `fit` is set.
    fn at_rest(&self, fit: bool) -> Result<Self, LayoutError> {
        let Some(moving) = &self.moving else { return Ok(self.clone()) };
        let mut rest = self.clone();
        rest.moving = None;
        rest.members.retain(|node, _| !moving.leaving.contains(node));
        let is_alike = moving.quorum == self.quorum && fit;
        if moving.stages.contains(&Stage::Joint) {
            // Unless both kinds of bucket fit in one table, the whole rebalance must finish first.
            return Err(if is_alike { LayoutError::Joint } else { LayoutError::Moving });
        }
        if !moving.is_begun() {
            rest.return_to(moving);
        } else if is_alike {
            let lists = self.buckets().map(|bucket| self.replicas(bucket));
            let copies = moving.table.copies().max(self.table.copies());
            rest.table = Table::of_lists(copies, lists);
        } else {
            return Err(LayoutError::Moving);
        }
        Ok(rest)
    }

    /// Restores the quorum and the table from before the rebalance.
    fn return_to(&mut self, moving: &Moving) {
        if self.quorum != moving.quorum {
            self.quorum_rule = QuorumRule::of(moving.was_automatic);
        }
        (self.quorum, self.table) = (moving.quorum, moving.table.clone());
    }

    /// Returns the layout with joint buckets reverted to copying. Their old replicas have every acknowledged write.
    fn reverted(&self) -> Self {
        let mut reverted = self.clone();
        if let Some(moving) = &mut reverted.moving {
            for stage in moving.stages.iter_mut().filter(|stage| **stage == Stage::Joint) {
                *stage = Stage::Copying;
            }
            moving.join(&self.table);
        }
        reverted
    }

    /// Returns the halted layout without a permanently lost member. This avoids waiting for a rebalance that needs the
    /// lost node. Shorter lists are treated as having lost nodes too, and the two quorums are merged into one that
    /// covers both.
    fn without(&self, node: NodeId) -> Result<Self, LayoutError> {
        let mut reverted = self.reverted();
        if let Some(moving) = &mut reverted.moving
            && moving.is_begun()
            && let Some(quorum) = moving.quorum.covering(self.quorum)
        {
            (moving.quorum, reverted.quorum) = (quorum, quorum);
        }
        let mut rest = reverted.at_rest(true)?;
        rest.table = rest.table.without(node);
        // The node may have been leaving already.
        rest.members.extend(self.members.get(&node).map(|member| (node, member.clone())));
        Ok(rest)
    }

    /// Returns the next layout, which cancels the rebalance. Moved buckets stay, leaving members stay, and joining
    /// members without buckets are removed. If the moved buckets can't coexist with the rest, as after a quorum change,
    /// they move back.
    pub(super) fn cancelled(&self) -> Result<Self, LayoutError> {
        let moving = self.moving.as_ref().ok_or(LayoutError::Resting)?;
        if moving.table.has_gaps() {
            return Err(LayoutError::Restoring);
        }
        let reverted = self.reverted();
        let rest = reverted.at_rest(self.has_as_many_copies()).map(|mut rest| {
            let (holders, goal) = (rest.table.nodes(), self.table.nodes());
            rest.members.clone_from(&self.members);
            rest.members.retain(|node, _| holders.contains(node) || !goal.contains(node));
            rest
        });
        let Some(mut next) = rest.ok().filter(|rest| rest.table.copies() == rest.copies()) else {
            let mut back = reverted.turned_back(moving);
            // Reverting the joint buckets changed them too.
            back.stamp_changes(self);
            // In a ring of fewer than N nodes, some have joined while others left, so the rebalance must finish.
            let fits = back.table.copies() == back.copies();
            return if fits { Ok(back) } else { Err(LayoutError::Mixed) };
        };
        next.version += 1;
        next.stamp_changes(self);
        Ok(next)
    }

    /// Returns the next layout, which moves the settled buckets back to their old replicas.
    fn turned_back(&self, moving: &Moving) -> Self {
        let mut next = self.clone();
        next.version += 1;
        next.return_to(moving);
        let stages = self.buckets().map(|bucket| {
            let (old, new) = (self.table.replicas(bucket), moving.table.replicas(bucket));
            let is_there = moving.quorum == self.quorum && same(old, new);
            let has_arrived = moving.stage(bucket) == Stage::Settled && !is_there;
            if has_arrived { Stage::Copying } else { Stage::Settled }
        });
        let leaving = self.table.nodes().difference(&moving.table.nodes()).copied().collect();
        let before = (self.quorum, self.quorum_rule == QuorumRule::Automatic, self.table.clone());
        next.moving =
            Some(Moving::new(next.version, before, stages.collect(), leaving, &next.table));
        next.stamp_changes(self);
        next
    }

    /// Returns the next layout, with some buckets advanced by one stage or reverted from joint to copying.
    pub(super) fn moved_on(&self, of: u64, steps: &[(Bucket, Stage)]) -> Result<Self, LayoutError> {
        if of != self.version {
            return Err(LayoutError::Outdated { of });
        }
        let mut next = self.clone();
        next.version += 1;
        let Some(moving) = &mut next.moving else { return Err(LayoutError::Unchanged) };
        for (bucket, stage) in steps {
            let held = moving.stages.get_mut(bucket.0 as usize);
            match held.map(|held| (*held, held)) {
                Some((Stage::Copying, held)) if *stage == Stage::Joint => *held = *stage,
                Some((Stage::Joint, held)) if *stage != Stage::Joint => *held = *stage,
                _ => return Err(LayoutError::Stage { bucket: *bucket }),
            }
        }
        if moving.stages.iter().all(|stage| *stage == Stage::Settled) {
            let gone = std::mem::take(&mut moving.leaving);
            next.members.retain(|node, _| !gone.contains(node));
            next.moving = None;
        } else {
            moving.join(&next.table);
        }
        next.stamp_changes(self);
        Ok(next)
    }

    /// Sets the version of each bucket that differs from `before`.
    pub(super) fn stamp_changes(&mut self, before: &Self) {
        if self.moving.is_none() && self.since.is_empty() {
            return;
        }
        let is_new = |bucket: &Bucket| {
            let (now, then) = (self.replica_sets(*bucket), before.replica_sets(*bucket));
            let alike = |a: ReplicaSet<'_>, b: ReplicaSet<'_>| {
                (a.quorum, a.gone) == (b.quorum, b.gone) && same(a.nodes, b.nodes)
            };
            let both = match (now.1, then.1) {
                (Some(now), Some(then)) => alike(now, then),
                (now, then) => now.is_none() && then.is_none(),
            };
            let joiners: Vec<_> = self.joiners(*bucket).collect();
            !both
                || !alike(now.0, then.0)
                || !same(&joiners, &before.joiners(*bucket).collect::<Vec<_>>())
        };
        let changed: Vec<Bucket> = self.buckets().filter(is_new).collect();
        self.init_bucket_versions(before);
        for bucket in changed {
            if let Some(since) = self.since.get_mut(bucket.0 as usize) {
                *since = self.version;
            }
        }
    }

    /// Initializes the per-bucket versions, if all buckets used the layout's version so far.
    pub(super) fn init_bucket_versions(&mut self, before: &Self) {
        if before.since.is_empty() {
            self.first_move = before.version;
            self.since = vec![before.version; self.hashing.buckets() as usize];
        }
    }
}

/// Returns whether two lists have the same nodes, in any order.
pub(super) fn same(a: &[NodeId], b: &[NodeId]) -> bool {
    a.len() == b.len() && a.iter().all(|node| b.contains(node))
}
