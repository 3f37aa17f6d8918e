//! What a change of the ring would move: `RING.PLAN` on the Redis port and `/v1/ring/plan` on the admin port, as JSON.

use kvs::cluster::{Change, Node, ProposeError};
use serde::{Deserialize, Serialize};

/// What a change would move, as one node foresees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RingPlan {
    /// Buckets that would be on their way.
    pub(crate) moving: u32,
    /// All buckets.
    pub(crate) buckets: u32,
    /// Copies of buckets that members would have to get.
    pub(crate) copies: u32,
    /// About how many bytes these have, by what the node that answers holds, if its engine tells.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) bytes: Option<u64>,
    /// What becomes of each member.
    pub(crate) members: Vec<MemberPlan>,
}

/// What a change would mean for a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberPlan {
    /// Its name, for people.
    pub(crate) name: String,
    /// Its id, a UUID.
    pub(crate) id: String,
    /// Buckets that it holds.
    pub(crate) buckets: u32,
    /// Buckets that it would hold.
    pub(crate) then: u32,
    /// Those of them that it would have to get.
    pub(crate) gets: u32,
}

impl RingPlan {
    /// What `change` would move.
    ///
    /// # Errors
    /// The change would be refused.
    pub(crate) async fn of(node: &Node, change: Change) -> Result<Self, ProposeError> {
        let forecast = node.forecast(change).await?;
        let layout = node.layout();
        let name = |id| Some(layout.as_ref()?.member(id)?.name.clone());
        let here = forecast.members.get(&node.id()).map_or(0, |member| member.buckets);
        let stats = node.store().engine_stats();
        let held = stats.tables_bytes.map(|bytes| bytes + stats.write_buffer_bytes.unwrap_or(0));
        let bytes = held
            .and_then(|held| held.saturating_mul(forecast.copies.into()).checked_div(here.into()));
        let members = forecast.members.iter().map(|(id, member)| MemberPlan {
            name: name(*id).unwrap_or_default(),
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
