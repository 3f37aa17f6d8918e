//! The JSON reply of `RING.PLAN` and `/v1/ring/plan`: how much data a ring change would move.

use kvs::cluster::{Change, Member, Node, NodeId, ProposeError};
use kvs_macros::boxed;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::usage::data_bytes;

/// The name of the node whose join is planned.
const NEW_NODE: &str = "(new)";

/// One node's estimate of the rebalance that a change would cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RingPlan {
    /// The number of buckets whose replica set would change.
    pub moving: u32,
    /// The total number of buckets.
    pub buckets: u32,
    /// The number of bucket replicas that would be transferred.
    pub copies: u32,
    /// Their approximate size, extrapolated from this node's data. Absent if its engine does not report sizes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The effect on each member.
    pub members: Vec<MemberPlan>,
}

/// The effect of a change on one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberPlan {
    /// The member's name.
    pub name: String,
    /// The member's ID, a UUID.
    pub id: String,
    /// The number of buckets that the member holds now.
    pub buckets: u32,
    /// The number of buckets that it would hold afterwards.
    pub then: u32,
    /// The number of buckets that it would receive.
    pub gets: u32,
}

impl RingPlan {
    /// Returns the join of an imaginary node.
    pub fn join(weight: Option<u32>, zone: Option<String>) -> Change {
        // No member has an address that is reserved for documentation.
        let member =
            Member::new(NodeId::from_bytes([0xFF; 16]), NEW_NODE, ([192, 0, 2, 0], 1).into());
        Change::Join(Member {
            weight: weight.unwrap_or(member.weight),
            zone: zone.unwrap_or_default(),
            ..member
        })
    }

    /// Computes the plan for `change`, without applying it.
    ///
    /// # Errors
    /// Fails if the ring would reject the change.
    #[boxed]
    pub async fn of(node: &Node, change: Change) -> Result<Self, ProposeError> {
        let forecast = node.forecast(change).await?;
        let layout = node.layout();
        let name = |id| Some(layout.as_ref()?.member(id)?.name.clone());
        let local_buckets = forecast.members.get(&node.id()).map_or(0, |member| member.buckets);
        let bytes = data_bytes(node).and_then(|stored_bytes| {
            stored_bytes.saturating_mul(forecast.copies.into()).checked_div(local_buckets.into())
        });
        let members = forecast.members.iter().map(|(id, member)| MemberPlan {
            name: name(*id).unwrap_or_else(|| NEW_NODE.to_owned()),
            id: id.to_string(),
            buckets: member.buckets,
            then: member.then,
            gets: member.gets,
        });
        Ok(Self {
            moving: forecast.buckets,
            buckets: layout.as_ref().map_or(0, |layout| layout.hashing().buckets()),
            copies: forecast.copies,
            bytes,
            members: members.collect(),
        })
    }
}
