//! The JSON reports on the members' disks, and what keeps a status request from waiting for a hung disk.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use kvs::cluster::{DiskStatus, Node, NodeId};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use utoipa::ToSchema;

/// How often a waiting request checks for a stall.
const STALL_POLL: Duration = Duration::from_millis(250);

/// The state of a member's disk. Counts begin when the member starts.
// Every user may read this, so it names no keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberDisk {
    /// Describes the stall, if the disk hangs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall: Option<String>,
    /// Whether the member has left its buckets to other replicas because of the stall.
    pub stepped_down: bool,
    /// Describes the damage, if there is any, and what the repair is doing or waiting for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub damage: Option<String>,
    /// Whether the repair has failed, or is waiting for another node or for the operator.
    pub repair_blocked: bool,
    /// The number of buckets that are known to be damaged.
    pub damaged_buckets: u64,
    /// How often the member has found damage.
    pub damage_found: u64,
    /// The names of the members that are down and may have writes that this member has lost.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<String>,
    /// The time since the last sync. It also grows on an idle member.
    pub last_sync_age_seconds: u64,
    /// The time since the last complete scrub, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_scrub_age_seconds: Option<u64>,
    /// Whether a requested scrub is still to finish.
    pub scrub_pending: bool,
    /// The number of complete scrubs.
    pub scrubs: u64,
    /// The bytes that all scrubs have verified.
    pub scrubbed_bytes: u64,
    /// Why the last scrub stopped early, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scrub_error: Option<String>,
}

impl MemberDisk {
    /// Converts the reply that a member has sent to `node`.
    pub(super) fn new(node: &Node, disk: &DiskStatus) -> Self {
        let now_ms = node.store().env().clock.now_ms();
        Self {
            stall: disk.stall.clone(),
            stepped_down: disk.has_stepped_down,
            damage: disk.damage.clone(),
            repair_blocked: disk.is_repair_blocked,
            damaged_buckets: disk.damaged_buckets,
            damage_found: disk.damage_found,
            waits_for: disk.waits_for.clone(),
            last_sync_age_seconds: disk.last_sync_age.as_secs(),
            last_scrub_age_seconds: disk.scrubbed_at_ms.map(|at| now_ms.saturating_sub(at) / 1_000),
            scrub_pending: disk.is_scrub_pending,
            scrubs: disk.scrubs,
            scrubbed_bytes: disk.scrubbed_bytes,
            scrub_error: disk.scrub_error.clone(),
        }
    }

    /// Returns the state in one word.
    pub fn label(&self) -> &'static str {
        match (&self.stall, &self.damage) {
            (Some(_), _) => "stalled",
            (None, Some(_)) => "damaged",
            (None, None) => "ok",
        }
    }

    /// Describes each problem.
    pub fn problems(&self) -> impl Iterator<Item = String> {
        let effect = if self.stepped_down { "; other replicas serve its buckets" } else { "" };
        let awaited = (!self.waits_for.is_empty()).then(|| self.waits_for.join(", "));
        let problems = [
            self.stall.as_ref().map(|stall| format!("stalled: {stall}{effect}")),
            self.damage.as_ref().map(|damage| format!("damaged: {damage}")),
            awaited.map(|members| format!("the recovery is waiting for {members} (down)")),
            self.scrub_error.as_ref().map(|error| format!("the last scrub failed: {error}")),
        ];
        problems.into_iter().flatten()
    }
}

/// The progress and the findings of the members' scrubs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScrubReport {
    /// The ID of the reporting node.
    pub node: String,
    /// The members, ordered by name.
    pub members: Vec<MemberScrub>,
}

/// The progress and the findings of one member's scrubs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberScrub {
    /// The member's name.
    pub name: String,
    /// The member's ID, a UUID.
    pub id: String,
    /// Absent if the member didn't answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<MemberDisk>,
    /// Names the first 100 ranges of data that the member can't read.
    pub unreadable: Vec<String>,
}

impl ScrubReport {
    /// Builds the report from the replies that the members have sent to `node`.
    pub fn new(node: &Node, disks: &BTreeMap<NodeId, DiskStatus>) -> Self {
        let layout = node.layout();
        let members = layout.iter().flat_map(|layout| layout.members().values());
        let mut members = Vec::from_iter(members.map(|member| {
            let disk = disks.get(&member.id);
            MemberScrub {
                name: member.name.clone(),
                id: member.id.to_string(),
                disk: disk.map(|disk| MemberDisk::new(node, disk)),
                unreadable: disk.map(|disk| disk.unreadable.clone()).unwrap_or_default(),
            }
        }));
        members.sort_by(|a, b| a.name.cmp(&b.name));
        Self { node: node.id().to_string(), members }
    }
}

/// Runs `work` that may wait for the disk. Gives up, or doesn't begin, once the disk has stalled, and then describes the stall.
pub async fn unless_stalled<T>(node: &Node, work: impl Future<Output = T>) -> Result<T, String> {
    let mut work = pin!(work);
    loop {
        node.disk().stall.map_or(Ok(()), Err)?;
        if let Ok(done) = timeout(STALL_POLL, &mut work).await {
            return Ok(done);
        }
    }
}
