//! Buckets on their way from some replicas to others.
//!
//! Data can't be everywhere at once. So when the table changes each bucket goes through stages, and at any moment
//! the layout says whose answers count for it (joint consensus: Ongaro, *Consensus: Bridging Theory and Practice*,
//! 2014, for records as well as for logs):
//!
//! | stage | whose answers count | it ends when |
//! |---|---|---|
//! | copying | those of the old replicas; the new ones copy what these hold | the new ones have nearly all |
//! | joint | those of both: a write needs W of each, a read R of each | the new ones have read the rest, under this stage |
//! | settled | those of the new ones | |
//!
//! Two neighbouring stages have a set in common, and a replica serves one stage at a time. So whatever needs a quorum in
//! one of them, and something else in the next, meets at a replica that refuses one of the two.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::plan::plan;
use super::{Change, Layout, LayoutError, Quorum, Table};
use crate::hash::Bucket;
use crate::identity::NodeId;

/// How far a bucket is on its way to its new replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Stage {
    /// Its old replicas count, and the new ones copy what these hold.
    Copying,
    /// Both count.
    Joint,
    /// It has arrived, or never had to move.
    Settled,
}

/// Some replicas of a bucket, and how many of them have to answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaSet<'a> {
    /// The replicas, the primary first.
    pub nodes: &'a [NodeId],
    /// How many of them a write and a read need, or all if there are fewer because others are `gone`.
    pub quorum: Quorum,
    /// How many more there were, which are gone for good.
    pub gone: usize,
}

impl ReplicaSet<'_> {
    /// `count` of its nodes, if there are as many.
    ///
    /// Each read still meets each write: with W of N nodes and R of N one had been in both, and now it is all, or as many
    /// of fewer.
    pub(super) fn left(&self, count: u8) -> usize {
        let count = usize::from(count);
        if self.gone > 0 { count.min(self.nodes.len()) } else { count }
    }
}

/// How far a change of the table is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The version of the layout with which it began.
    pub began: u64,
    /// Buckets that move, all in all.
    pub moving: u32,
    /// Those of them that have arrived.
    pub settled: u32,
}

/// A change of the table that is under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Moving {
    /// The version with which it began.
    pub(super) began: u64,
    /// What counts of buckets that have not settled.
    pub(super) quorum: Quorum,
    pub(super) table: Table,
    /// By bucket.
    pub(super) stages: Vec<Stage>,
    /// Members that are gone once all buckets have settled.
    pub(super) leaving: BTreeSet<NodeId>,
    /// All replicas of each joint bucket; follows from the rest.
    joint: BTreeMap<Bucket, Vec<NodeId>>,
}

impl Moving {
    pub(super) fn new(
        began: u64,
        (quorum, table): (Quorum, Table),
        stages: Vec<Stage>,
        leaving: BTreeSet<NodeId>,
        goal: &Table,
    ) -> Self {
        let mut moving = Self { began, quorum, table, stages, leaving, joint: BTreeMap::new() };
        moving.join(goal);
        moving
    }

    /// A new node is where another one was, also on its way out.
    pub(super) fn replace(&mut self, old: NodeId, new: NodeId, goal: &Table) {
        self.table = self.table.replaced(old, new);
        if self.leaving.remove(&old) {
            self.leaving.insert(new);
        }
        self.join(goal);
    }

    /// Lists the replicas of the joint buckets anew.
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

    /// Whether something has arrived, or never had to move.
    fn is_begun(&self) -> bool {
        self.stages.contains(&Stage::Settled)
    }

    fn stage(&self, bucket: Bucket) -> Stage {
        self.stages.get(bucket.0 as usize).copied().unwrap_or(Stage::Settled)
    }
}

impl Layout {
    /// How far a bucket is on its way.
    pub fn stage(&self, bucket: Bucket) -> Stage {
        self.moving.as_ref().map_or(Stage::Settled, |moving| moving.stage(bucket))
    }

    /// The version in which it last changed who holds a bucket or is to, or how many of them have to answer.
    pub fn since(&self, bucket: Bucket) -> u64 {
        self.since.get(bucket.0 as usize).copied().unwrap_or(self.version)
    }

    /// The same, if the bucket has moved since data can.
    pub fn moved(&self, bucket: Bucket) -> Option<u64> {
        self.since.get(bucket.0 as usize).copied().filter(|since| *since > self.first_move)
    }

    /// Whose answers count for a bucket: one set of replicas, or two while it is joint. The first one holds all that
    /// was ever acknowledged.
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

    /// All whose answers count for a bucket; empty if there is no such bucket.
    pub fn replicas(&self, bucket: Bucket) -> &[NodeId] {
        let joint = self.moving.as_ref().and_then(|moving| moving.joint.get(&bucket));
        joint.map_or_else(|| self.replica_sets(bucket).0.nodes, Vec::as_slice)
    }

    /// The nodes that are to hold a bucket and did not before; none once it has settled.
    pub fn joiners(&self, bucket: Bucket) -> impl Iterator<Item = NodeId> {
        let old = match self.stage(bucket) {
            Stage::Settled => None,
            _ => self.moving.as_ref().map(|moving| moving.table.replicas(bucket)),
        };
        let new = self.table.replicas(bucket).iter().copied();
        new.filter(move |node| old.is_some_and(|old| !old.contains(node)))
    }

    /// Whether a node is to hold a bucket, and did not before.
    pub fn is_joiner(&self, bucket: Bucket, node: NodeId) -> bool {
        self.joiners(bucket).any(|joiner| joiner == node)
    }

    /// Who has to read what the old replicas of a bucket hold before it may settle: its joiners. If fewer replicas
    /// have to answer than before, or others, then all that are to hold it.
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

    /// Whether a bucket comes to a node that went by version `entered` before: what that once held of it is of no use, for
    /// it may have been deleted since, and forgotten.
    pub fn brings(&self, bucket: Bucket, node: NodeId, entered: u64) -> bool {
        self.is_joiner(bucket, node)
            && self.moving.as_ref().is_some_and(|moving| moving.began > entered)
            && self.since(bucket) > entered
    }

    /// Whether a node has yet to read what the old replicas of a bucket hold. It has done so if that was under the layout
    /// `read`, and the bucket is as it was there.
    pub fn has_to_read(&self, bucket: Bucket, node: NodeId, read: Option<&Self>) -> bool {
        let is_read = read.is_some_and(|read| read.since(bucket) == self.since(bucket))
            && self.stage(bucket) == Stage::Joint;
        self.is_joiner(bucket, node) && !is_read
    }

    /// Whether a node holds a bucket, or is on its way to that.
    pub fn is_holder(&self, bucket: Bucket, node: NodeId) -> bool {
        self.replicas(bucket).contains(&node) || self.is_joiner(bucket, node)
    }

    /// How far the change of the table is that is under way, if there is one.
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

    /// The members that are on their way out.
    pub fn leaving(&self) -> impl Iterator<Item = NodeId> {
        self.moving.iter().flat_map(|moving| moving.leaving.iter().copied())
    }

    /// All buckets.
    pub fn buckets(&self) -> impl Iterator<Item = Bucket> + use<> {
        (0..self.hashing.buckets()).map(Bucket)
    }

    /// The next version, in which data has yet to move for `change`: each bucket whose replicas are others goes there in
    /// [stages](Stage). Where nothing moves it is the same as [`apply`](Self::apply).
    ///
    /// # Errors
    /// The change makes no sense. While another one is under way, [`LayoutError::Moving`], and [`LayoutError::Joint`] if it
    /// is only a matter of some seconds: may be tried again.
    pub fn apply_in_stages(&self, change: &Change) -> Result<Self, LayoutError> {
        let rest = match change {
            Change::Remove { node, .. } => self.without(*node)?,
            _ => self.at_rest(self.has_as_many_copies())?,
        };
        // Where it was to go counts for what comes now, too.
        let mut next = Self { quorum: self.quorum, ..rest.clone() }.apply(change)?;
        if self.moving.is_some() {
            // Who leaves counts for nothing, also where the change itself moves no data.
            next.table = plan(&next.members, next.copies(), next.virtual_nodes, &rest.table);
        }
        // What counts is how it was, not how it would be at rest.
        (next.since, next.first_move) = (self.since.clone(), self.first_move);
        let goes = |node: &NodeId| !next.members.contains_key(node);
        let leaving: BTreeSet<NodeId> = rest.table.nodes().into_iter().filter(goes).collect();
        let (is_same, old) = (next.quorum == rest.quorum, &rest.table);
        let stage = |bucket| {
            let (old, new) = (old.replicas(bucket), next.table.replicas(bucket));
            // Of what is gone with all its replicas there is nothing to copy.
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
            let before = (rest.quorum, rest.table);
            let moving = Moving::new(next.version, before, stages, leaving, &next.table);
            next.moving = Some(moving);
        }
        next.stamp_changes(self);
        Ok(next)
    }

    /// Whether buckets have as many replicas where they go as where they come from.
    fn has_as_many_copies(&self) -> bool {
        self.moving.as_ref().is_none_or(|moving| moving.table.copies() == self.table.copies())
    }

    /// The layout if nothing moved on: each bucket where its answers count now. Who is on the way out has left. What has
    /// arrived and what has not can only be in one table if they `fit` there.
    fn at_rest(&self, fit: bool) -> Result<Self, LayoutError> {
        let Some(moving) = &self.moving else { return Ok(self.clone()) };
        let mut rest = self.clone();
        rest.moving = None;
        rest.members.retain(|node, _| !moving.leaving.contains(node));
        let is_alike = moving.quorum == self.quorum && fit;
        if moving.stages.contains(&Stage::Joint) {
            // Once these have arrived, the rest has to follow unless all fit in one table.
            return Err(if is_alike { LayoutError::Joint } else { LayoutError::Moving });
        }
        if !moving.is_begun() {
            (rest.quorum, rest.table) = (moving.quorum, moving.table.clone());
        } else if is_alike {
            let lists = self.buckets().map(|bucket| self.replicas(bucket));
            let copies = moving.table.copies().max(self.table.copies());
            rest.table = Table::of_lists(copies, lists);
        } else {
            return Err(LayoutError::Moving);
        }
        Ok(rest)
    }

    /// The same with what was halfway back at its old replicas, which hold all that was acknowledged.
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

    /// The layout at rest, without a member that is gone for good: nobody must have to wait for who never comes back. So
    /// shorter lists are as if others were gone, too, and of two quorums one is made that does for both.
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
        // It may have been on its way out.
        rest.members.extend(self.members.get(&node).map(|member| (node, member.clone())));
        Ok(rest)
    }

    /// The next version, in which nothing is on the way any more: what has arrived stays, and who was to leave doesn't. Who
    /// was to join, and holds nothing yet, is no member. If what has arrived can't stay beside the rest, as for another
    /// quorum, it goes back.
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
            // What was joint is other than it was, too.
            back.stamp_changes(self);
            // Of fewer than N nodes some have come while others left: all of that has to end first.
            let fits = back.table.copies() == back.copies();
            return if fits { Ok(back) } else { Err(LayoutError::Mixed) };
        };
        next.version += 1;
        next.stamp_changes(self);
        Ok(next)
    }

    /// The next version, in which buckets that have arrived are on their way to where they were before.
    fn turned_back(&self, moving: &Moving) -> Self {
        let mut next = self.clone();
        next.version += 1;
        (next.quorum, next.table) = (moving.quorum, moving.table.clone());
        let stages = self.buckets().map(|bucket| {
            let (old, new) = (self.table.replicas(bucket), moving.table.replicas(bucket));
            let is_there = moving.quorum == self.quorum && same(old, new);
            let has_arrived = moving.stage(bucket) == Stage::Settled && !is_there;
            if has_arrived { Stage::Copying } else { Stage::Settled }
        });
        let leaving = self.table.nodes().difference(&moving.table.nodes()).copied().collect();
        let before = (self.quorum, self.table.clone());
        next.moving =
            Some(Moving::new(next.version, before, stages.collect(), leaving, &next.table));
        next.stamp_changes(self);
        next
    }

    /// The next version, with some buckets a stage further, or back from joint to copying.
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

    /// Notes which buckets are others than `before`.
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

    /// Lets each bucket have a version of its own, if until now all went by that of the layout.
    pub(super) fn init_bucket_versions(&mut self, before: &Self) {
        if before.since.is_empty() {
            self.first_move = before.version;
            self.since = vec![before.version; self.hashing.buckets() as usize];
        }
    }
}

/// Whether two lists have the same nodes, in whatever order.
pub(super) fn same(a: &[NodeId], b: &[NodeId]) -> bool {
    a.len() == b.len() && a.iter().all(|node| b.contains(node))
}
