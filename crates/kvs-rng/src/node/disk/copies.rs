//! Finds out whether other replicas can make up for this node's damaged buckets.
//!
//! A damaged bucket is mostly intact, and may hold the only copy of a write. So the node discards nothing until another replica has
//! an undamaged copy that is at least as new, or the others must have every committed entry. The last replica with a write therefore
//! never gives it up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::DiskSupervisor;
use super::message::{BUCKETS_MAX, Request};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Layout, Member};
use crate::log::Position;
use crate::log::tails::{Tail, intersects_commits, is_majority};
use crate::node::methods::not_ready;
use crate::peers::Layouts;
use crate::transport::Fault;

const TIMEOUT: Duration = Duration::from_secs(5);

/// A node's copies of some buckets. Version 1.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Copies {
    /// Whether the node has any damage, or is recovering.
    has_damage: bool,
    /// The undamaged logs.
    logs: BTreeMap<Bucket, Tail>,
    /// The undamaged buckets of records. Records have no order, so only the doubt counts.
    records: BTreeMap<Bucket, Tail>,
}

/// The buckets of entities and of records that a step concerns.
#[derive(Default)]
pub(super) struct Buckets {
    pub(super) logs: BTreeSet<Bucket>,
    pub(super) records: BTreeSet<Bucket>,
}

impl Buckets {
    pub(super) fn all(&self) -> BTreeSet<Bucket> {
        &self.logs | &self.records
    }
}

/// What the other replicas can make up for.
#[derive(Default)]
pub(super) struct Survey {
    /// The buckets that may be reset now.
    pub(super) covered: Buckets,
    /// The buckets that have no good copy on a node that has answered.
    pub(super) without_copy: Buckets,
    /// The nodes whose answers are needed.
    pub(super) awaited: BTreeSet<NodeId>,
    /// Whether all other members have answered, and none is damaged or recovering.
    pub(super) are_others_intact: bool,
}

impl DiskSupervisor {
    /// Describes this node's copies for another node.
    pub(super) async fn copies(&self, buckets: &[Bucket]) -> Result<Copies, Fault> {
        let replica = self.coordinator.replica();
        let layout =
            self.layouts.current().filter(|_| self.logs.take_part() && !replica.is_stalled());
        let layout = layout.ok_or_else(|| not_ready("this node serves no data"))?;
        let mut copies =
            Copies { has_damage: self.is_damaged() || self.is_recovering(), ..Copies::default() };
        for &bucket in buckets.iter().filter(|it| layout.replicas(**it).contains(&self.id)) {
            // This read may be the one that finds damage.
            let tail = self.logs.readable_tail(bucket).await;
            copies
                .logs
                .extend(tail.filter(|_| !self.logs.is_damaged(bucket)).map(|it| (bucket, it)));
            let tail = Tail { position: Position::start(), is_in_doubt: !replica.is_whole(bucket) };
            copies.records.extend((!replica.is_damaged(bucket)).then_some((bucket, tail)));
        }
        Ok(copies)
    }

    async fn copies_at(&self, member: &Member, buckets: Vec<Bucket>) -> Option<(NodeId, Copies)> {
        let mut all = Copies::default();
        // A node that shares none of the buckets still says whether it has damage.
        for buckets in buckets.chunks(BUCKETS_MAX).chain(buckets.is_empty().then_some(&[][..])) {
            let some: Copies =
                self.ask(member, &Request::Copies(buckets.to_vec()), TIMEOUT).await?;
            all.has_damage |= some.has_damage;
            all.logs.extend(some.logs);
            all.records.extend(some.records);
        }
        Some((member.id, all))
    }

    /// Asks the other replicas of `buckets` for their copies.
    pub(super) async fn survey(&self, layout: &Layout, buckets: &Buckets) -> Survey {
        let (mut own, mut without_copy) = (Vec::new(), Buckets::default());
        for &bucket in &buckets.logs {
            match self.logs.readable_tail(bucket).await {
                Some(tail) => own.push((bucket, Some(tail.position))),
                None => without_copy.logs.extend([bucket]),
            }
        }
        own.extend(buckets.records.iter().map(|bucket| (*bucket, None)));
        // Damage can keep this node from applying the layout that removes a member, so the repair must not wait for that member.
        let newest = self.layouts.newest();
        let is_other = |node: NodeId| {
            node != self.id && newest.as_ref().is_none_or(|it| it.member(node).is_some())
        };
        let (all, others) = (buckets.all(), layout.members().values().filter(|it| is_other(it.id)));
        let asked = Vec::from_iter(others.map(|member| {
            let shared = all.iter().copied().filter(|it| layout.replicas(*it).contains(&member.id));
            self.copies_at(member, shared.collect())
        }));
        let replies = join_all(asked).await;
        let are_others_intact =
            replies.iter().all(|it| it.as_ref().is_some_and(|(_, it)| !it.has_damage));
        let replies = BTreeMap::from_iter(replies.into_iter().flatten());
        let mut survey = Survey { are_others_intact, without_copy, ..Survey::default() };
        for (bucket, tail) in own {
            let copy_at = |node: NodeId| {
                let copies = replies.get(&node)?;
                if tail.is_some() { &copies.logs } else { &copies.records }.get(&bucket).copied()
            };
            let others = layout.replicas(bucket).iter().copied().filter(|node| is_other(*node));
            let has_copy = has_good_copy(
                &Vec::from_iter(others.clone().map(copy_at)),
                tail.unwrap_or_default(),
            );
            // A bucket that is reset counts towards no quorum, so the others must be able to do without it.
            let is_intact = |node: NodeId| copy_at(node).is_some_and(|it| !it.is_in_doubt);
            let has_quorum = is_majority(layout, bucket, is_intact);
            // Without a quorum, no new owner overtakes the uncommitted end of this node's log, so waiting would never end.
            let has_commits = tail.is_some()
                && !has_quorum
                && newest.as_ref().is_none_or(|it| it.since(bucket) == layout.since(bucket))
                && intersects_commits(layout, bucket, is_intact);
            let silent =
                Vec::from_iter(others.filter(|node| !has_quorum && !replies.contains_key(node)));
            survey.awaited.extend(&silent);
            let verdict = match has_copy || has_commits {
                true if silent.is_empty() => &mut survey.covered,
                true => continue,
                false => &mut survey.without_copy,
            };
            if tail.is_some() { &mut verdict.logs } else { &mut verdict.records }.insert(bucket);
        }
        survey
    }
}

/// Returns whether one of the other replicas' `copies` has everything up to `own`. A copy that is in doubt may have just been reset,
/// so it counts only if no other replica could have a better one.
fn has_good_copy(copies: &[Option<Tail>], own: Position) -> bool {
    let are_all_intact = copies.iter().all(Option::is_some);
    copies.iter().flatten().any(|it| it.position >= own && (are_all_intact || !it.is_in_doubt))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Epoch;

    #[test]
    fn a_good_copy_is_intact_and_at_least_as_new() {
        let at = |seq| Position::new(Epoch::none(), seq);
        let [sure, doubted] = [false, true]
            .map(|is_in_doubt| move |seq| Some(Tail { position: at(seq), is_in_doubt }));
        for (copies, expected) in [
            (&[][..], false),
            (&[None, None], false),
            (&[sure(4), None], false),
            (&[sure(5), None], true),
            (&[doubted(5), None], false),
            (&[doubted(5), doubted(0)], true),
            (&[doubted(4), sure(4)], false),
        ] {
            assert_eq!(has_good_copy(copies, at(5)), expected, "{copies:?}");
        }
    }
}
