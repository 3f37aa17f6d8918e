//! The status of the ring, as one node sees it.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs_macros::boxed;

use super::Node;
use crate::hash::Bucket;
use crate::identity::{ClusterId, Incarnation, NodeId};
use crate::layout::{Layout, Member, Progress, Quorum, Saver, Share, Stage};
use crate::membership::State;
use crate::replica::Condition;

pub use crate::coordinator::RingState;

/// The ring, as one node sees it.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Status {
    /// The reporting node.
    pub node: NodeId,
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The cluster's name.
    pub cluster_name: String,
    /// The version of the layout.
    pub layout_version: u64,
    /// The layout's digest. Nodes with the same version and digest have the same layout.
    pub layout_digest: u64,
    /// The replication factor and the write and read quorums.
    pub quorum: Quorum,
    /// A warning about the ring's configuration, if any.
    pub warning: Option<&'static str>,
    /// The number of buckets.
    pub buckets: u32,
    /// Whether [hash tags](crate::hash::group) are enabled.
    pub has_groups: bool,
    /// Which requests the ring can currently serve.
    pub state: RingState,
    /// The buckets that have too few live replicas, or had no owner when this node last needed one, in order.
    pub unavailable_buckets: Vec<Bucket>,
    /// What to do if too few voters are up to change the layout.
    pub voter_warning: Option<String>,
    /// Names the zones whose loss would leave a bucket without a quorum, if the ring has several zones.
    pub zone_warning: Option<String>,
    /// The leader of the layout's Raft group, if known.
    pub leader: Option<NodeId>,
    /// The recovery state of this node's replica.
    pub condition: Condition,
    /// The number of this node's buckets that still need repair after an unclean start. They are not read locally until
    /// then.
    pub buckets_to_recover: usize,
    /// The number of this node's entity logs that may have lost entries, after an unclean start or a disk replacement.
    /// They don't count fully towards majorities until the other replicas have repaired them.
    pub logs_in_doubt: usize,
    /// The progress of the current rebalance, if any.
    pub moving: Option<Progress>,
    /// How long the rebalance has been running, as seen by this node.
    pub moving_for: Duration,
    /// The members that block the rebalance because they are down.
    pub moving_waits_for: Vec<NodeId>,
    /// The backup that is blocking writes, if any.
    pub saver: Option<Arc<Saver>>,
    /// The members, ordered by id.
    pub members: Vec<MemberStatus>,
}

/// A member of the ring, as one node sees it.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct MemberStatus {
    /// Its id.
    pub id: NodeId,
    /// Its name.
    pub name: String,
    /// Its address for traffic between nodes.
    pub address: SocketAddr,
    /// Its zone; empty if it has none.
    pub zone: String,
    /// Its weight.
    pub weight: u32,
    /// Its state according to gossip, or `None` if it appears to be down.
    pub state: Option<State>,
    /// Its incarnation, if it appears to be up.
    pub incarnation: Option<Incarnation>,
    /// Whether it is a voter in the layout's Raft group.
    pub votes: bool,
    /// Whether it is leaving the ring.
    pub is_leaving: bool,
    /// Its share of the buckets.
    pub share: Share,
    /// The number of hints that the reporting node holds for it.
    pub hints: u64,
}

impl Node {
    /// Returns the ring's status as this node sees it, or `None` before the node has joined.
    #[boxed]
    pub async fn status(&self) -> Option<Status> {
        let layout = self.layout()?;
        let consensus = self.consensus.status();
        let seen = self.membership.members();
        let shares = layout.shares();
        let coordinator = self.ring.coordinator();
        let hints = coordinator.hints().counts().await;
        let member = |member: &Member| {
            let seen = seen.get(&member.id);
            MemberStatus {
                id: member.id,
                name: member.name.clone(),
                address: member.address,
                zone: member.zone.clone(),
                weight: member.weight,
                state: seen.map(|seen| seen.state),
                incarnation: seen.map(|seen| seen.incarnation),
                votes: consensus.voters.contains(&member.id),
                is_leaving: layout.leaving().any(|node| node == member.id),
                share: shares.get(&member.id).copied().unwrap_or_default(),
                hints: hints.get(&member.id).copied().unwrap_or_default(),
            }
        };
        let mut unavailable = self.logs.unserved();
        unavailable.extend(coordinator.out_of_reach());
        Some(Status {
            node: self.id,
            cluster: layout.cluster(),
            cluster_name: layout.name().to_owned(),
            layout_version: layout.version(),
            layout_digest: layout.digest(),
            quorum: layout.quorum(),
            warning: layout.warning(),
            zone_warning: layout.zone_warning(),
            buckets: layout.hashing().buckets(),
            has_groups: layout.hashing().has_groups(),
            state: match coordinator.state() {
                RingState::Healthy if layout.saver().is_some() => RingState::ReadOnly,
                state => state,
            },
            unavailable_buckets: unavailable.into_iter().collect(),
            voter_warning: self.health.voter_warning(),
            leader: consensus.leader,
            condition: self.replica.condition(),
            buckets_to_recover: coordinator.buckets_to_recover().len(),
            logs_in_doubt: self.logs.buckets_in_doubt(),
            moving: layout.progress(),
            moving_for: self.layouts.moving_for(),
            moving_waits_for: awaited(&layout, |node| seen.contains_key(&node) || node == self.id),
            saver: layout.saver().cloned(),
            members: layout.members().values().map(member).collect(),
        })
    }
}

/// Returns the nodes that block the rebalance because they are down.
fn awaited(layout: &Layout, is_up: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
    let mut awaited = BTreeSet::new();
    for bucket in layout.buckets().filter(|bucket| layout.stage(*bucket) != Stage::Settled) {
        awaited.extend(layout.receivers(bucket));
        let old = layout.replica_sets(bucket).0.nodes;
        let up = old.iter().filter(|node| is_up(**node)).count();
        // The rebalance needs enough old replicas to copy the records, and a majority for the log.
        if up < layout.needed_to_copy(bucket).max(old.len() / 2 + 1) {
            awaited.extend(old);
        }
    }
    awaited.into_iter().filter(|node| !is_up(*node)).collect()
}
