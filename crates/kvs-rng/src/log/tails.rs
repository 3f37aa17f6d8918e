//! Finds the end of a bucket's log from the replicas' reports, without electing an owner.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::entry::Position;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Layout, ReplicaSet};

/// The last position of a replica's bucket log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tail {
    pub(crate) position: Position,
    /// The replica may have lost entries that it acknowledged.
    pub(crate) is_in_doubt: bool,
}

/// Given each replica's last log position (its *tail*), returns the lowest one that includes every committed entry, or
/// `None` if too few replicas have replied.
///
/// The rule is that of a take-over: the highest tail of a majority that has lost nothing, or of all replicas. Choosing
/// the lowest such tail means that the replicas with longer logs can serve it too.
pub(crate) fn lowest_complete(
    layout: &Layout,
    bucket: Bucket,
    tails: &[(NodeId, Tail)],
) -> Option<Position> {
    let is_complete = |position: &Position| {
        let tail = |node| tails.iter().find(|(from, _)| *from == node).map(|(_, tail)| *tail);
        let behind = |node| tail(node).filter(|tail| tail.position <= *position);
        is_majority(layout, bucket, |node| behind(node).is_some_and(|tail| !tail.is_in_doubt))
            || voters(layout, bucket).into_iter().all(|node| behind(node).is_some())
    };
    tails.iter().map(|(_, tail)| tail.position).filter(is_complete).min()
}

/// Returns a bucket's voting replicas. During a migration, these are both the old and the new ones.
pub(crate) fn voters(layout: &Layout, bucket: Bucket) -> BTreeSet<NodeId> {
    let (old, new) = layout.replica_sets(bucket);
    old.nodes.iter().chain(new.iter().flat_map(|new| new.nodes)).copied().collect()
}

/// Returns whether the nodes for which `has` is true are a majority of each of the bucket's replica sets.
pub(crate) fn is_majority(layout: &Layout, bucket: Bucket, has: impl Fn(NodeId) -> bool) -> bool {
    let of = |set: ReplicaSet<'_>| {
        set.nodes.iter().filter(|node| has(**node)).count() * 2 > set.nodes.len()
    };
    let (old, new) = layout.replica_sets(bucket);
    of(old) && new.is_none_or(of)
}

/// Returns whether each committed entry was acknowledged by one of the nodes for which `has` is true.
pub(crate) fn intersects_commits(
    layout: &Layout,
    bucket: Bucket,
    has: impl Fn(NodeId) -> bool,
) -> bool {
    let of = |set: ReplicaSet<'_>| {
        // A set of fewer than N nodes may have lost a member that was part of a majority.
        let voters = usize::from(set.quorum.n).max(set.nodes.len() + set.gone);
        set.nodes.iter().filter(|node| has(**node)).count() * 2 >= voters
    };
    // The new replicas may already be committing without the old ones.
    let (old, new) = layout.replica_sets(bucket);
    of(old) && new.is_none_or(of)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::tests::{node, third_joins};
    use crate::layout::{Change, Quorum};
    use crate::log::Epoch;

    #[test]
    fn one_of_two_replicas_has_all_commits_only_if_there_never_was_a_third() {
        let of_three = third_joins(4).0;
        let of_two = of_three.apply(&Change::SetQuorum(Quorum { n: 2, w: 2, r: 1 })).unwrap();
        let is_first = |id| id == node(0).id;
        assert!(intersects_commits(&of_two, Bucket(0), is_first));
        assert!(!intersects_commits(&of_three, Bucket(0), is_first));
        assert!(intersects_commits(&of_three, Bucket(0), |_| true));
    }

    #[test]
    fn the_position_covers_all_that_a_majority_may_have_committed() {
        let layout = third_joins(4).0.apply(&Change::Join(node(2))).unwrap();
        // The last entry of each replica that replies. A negative number means that the replica may have lost entries.
        for (answers, expected) in [
            (&[5_i64, 5, 5][..], Some(5)),
            (&[4, 6, 5], Some(5)),
            (&[4, 4, 6], Some(4)),
            (&[4, 6], Some(6)),
            (&[6], None),
            (&[-4, 6], None),
            (&[-4, 4, 6], Some(6)),
            (&[-7, -4, 6], Some(7)),
        ] {
            let tail = |(number, seq): (u8, &i64)| {
                let position = Position::new(Epoch::none(), seq.unsigned_abs());
                (node(number).id, Tail { position, is_in_doubt: *seq < 0 })
            };
            let tails: Vec<_> = (0..).zip(answers).map(tail).collect();
            let found = lowest_complete(&layout, Bucket(0), &tails);
            assert_eq!(found.map(|position| position.seq), expected, "{answers:?}");
        }
    }
}
