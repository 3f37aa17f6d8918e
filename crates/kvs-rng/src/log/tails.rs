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
