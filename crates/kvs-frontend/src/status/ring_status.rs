//! The JSON reply of `RING.STATUS` and `/v1/ring`.
//!
//! The reply is one node's view: the newest layout that it knows, and its own failure detector's verdicts. Two nodes
//! may disagree until gossip converges. A standalone server omits the cluster fields. Fields may be added, so readers
//! must ignore unknown ones.

use std::fmt;

use kvs::cluster::Logs;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::disk::MemberDisk;
use super::jobs::{RestrictedDatabase, RingJob};
use super::shipping::WritesStopped;
use super::transactions::IntentStatus;

/// One node's view of the ring.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RingStatus {
    /// The ID of the reporting node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The cluster's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_name: Option<String>,
    /// The cluster's ID, a UUID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The layout version, which increases with each change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub layout_version: Option<u64>,
    /// The replica count and the read and write quorums.
    pub quorum: QuorumStatus,
    /// Whether enough members are up for reads and writes. Some buckets may be unavailable nevertheless.
    pub state: RingState,
    /// The buckets that have too few live replicas or no owner, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unavailable_buckets: Vec<u32>,
    /// The intents of transactions across buckets on all members that answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intents: Option<IntentStatus>,
    /// The reasons why the reporting node is not ready, such as a full disk, as messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
    /// What to do if too few voters are up to change the layout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voter_warning: Option<String>,
    /// Whether any one node can be stopped now: all members are up with working disks, and all replicas are in sync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub safe_to_stop: Option<bool>,
    /// The reasons why `safe_to_stop` is false, as messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stop_blockers: Vec<String>,
    /// The progress of the current rebalance, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moving: Option<MovingStatus>,
    /// The client whose backup is blocking writes, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_by: Option<String>,
    /// A message about the running or interrupted restore that is blocking writes, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<String>,
    /// Whether the cluster refuses writes, because it is a standby or has `writes_stopped`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
    /// Present if the cluster is a primary that a standby has replaced, or is about to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writes_stopped: Option<WritesStopped>,
    /// The jobs that are running or unfinished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<RingJob>,
    /// The databases that refuse some commands. All others are open.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub databases: Vec<RestrictedDatabase>,
    /// A warning about the ring's configuration, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The number of buckets that keys are hashed into.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buckets: Option<u32>,
    /// Whether hash tags are enabled, so that names with the same `{tag}` share a bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<bool>,
    /// The members of the layout.
    pub members: Vec<MemberStatus>,
    /// The reporting node's entity counters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entities: Option<EntityStatus>,
}

impl RingStatus {
    /// Returns the state as it is shown to people.
    pub fn label(&self) -> &'static str {
        let mut disks = self.members.iter().filter_map(|member| member.disk.as_ref());
        let has_bad_disk = disks.any(|disk| disk.stall.is_some() || disk.damage.is_some());
        match self.state {
            RingState::NoQuorum => "no quorum",
            RingState::Readonly => "read-only",
            RingState::Healthy if !self.unavailable_buckets.is_empty() => "partly unavailable",
            RingState::Healthy if has_bad_disk || !self.problems.is_empty() => "degraded",
            RingState::Healthy => "healthy",
        }
    }

    /// Describes the unavailable buckets, if any, and names the first few.
    pub fn unavailable(&self) -> Option<String> {
        const NAMED_MAX: usize = 10;
        let (count, total) = (self.unavailable_buckets.len(), self.buckets?);
        let named = self.unavailable_buckets.iter().take(NAMED_MAX).map(u32::to_string);
        let named = Vec::from_iter(named).join(", ");
        let rest = if count > NAMED_MAX { ", … (--json lists all)" } else { "" };
        let percent = 100.0 * count as f64 / f64::from(total);
        (count > 0).then(|| {
            format!("{count} of {total} buckets, about {percent:.1}% of the keys: {named}{rest}")
        })
    }
}

/// Counters of a node's work on entities since it started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EntityStatus {
    /// Commands committed as the owner of their entity.
    pub commands: u64,
    /// Round trips to a majority for those commands. Many commands share one round.
    pub rounds: u64,
    /// Reads served as the owner.
    pub reads_confirmed: u64,
    /// Session reads served as a replica.
    pub reads_here: u64,
    /// Requests sent to other nodes.
    pub calls: u64,
    /// Writes to disk.
    pub writes: u64,
    /// Buckets whose logs are loaded in memory.
    pub buckets_open: u64,
}

impl EntityStatus {
    /// Returns the counters with their JSON names.
    pub fn counters(self) -> [(&'static str, u64); 7] {
        [
            ("commands", self.commands),
            ("rounds", self.rounds),
            ("reads_confirmed", self.reads_confirmed),
            ("reads_here", self.reads_here),
            ("calls", self.calls),
            ("writes", self.writes),
            ("buckets_open", self.buckets_open),
        ]
    }
}

impl From<&Logs> for EntityStatus {
    fn from(logs: &Logs) -> Self {
        let counters = logs.counters();
        Self {
            commands: counters.commands,
            rounds: counters.rounds,
            reads_confirmed: counters.reads_confirmed,
            reads_here: counters.reads_here,
            calls: counters.calls,
            writes: counters.writes,
            buckets_open: logs.buckets_open() as u64,
        }
    }
}

/// The progress of a rebalance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MovingStatus {
    /// The total number of buckets to move.
    pub buckets: u32,
    /// The number of buckets moved so far.
    pub arrived: u32,
    /// The elapsed time, as observed by the reporting node.
    pub seconds: u64,
    /// The estimated remaining time at the current rate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds_left: Option<u64>,
    /// The names of the members that are down and block the remaining buckets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<String>,
}

impl fmt::Display for MovingStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} buckets moved", self.arrived, self.buckets)?;
        if !self.waits_for.is_empty() {
            return write!(f, "; waiting for {} (down)", self.waits_for.join(", "));
        }
        match self.seconds_left {
            Some(seconds @ 0..120) => write!(f, ", about {seconds} s left"),
            Some(seconds @ 120..7_200) => write!(f, ", about {} min left", seconds / 60),
            Some(seconds) => write!(f, ", about {} h left", seconds / 3_600),
            None => Ok(()),
        }
    }
}

/// N, W and R.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct QuorumStatus {
    /// The number of replicas of each key.
    pub n: u32,
    /// The write quorum.
    pub w: u32,
    /// The read quorum.
    pub r: u32,
}

/// Whether a ring can serve reads and writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RingState {
    /// Too few members are up to read all keys.
    NoQuorum,
    /// All keys can be read, but not all can be written.
    Readonly,
    /// All keys can be read and written.
    Healthy,
}

impl RingState {
    /// Returns the JSON name.
    pub fn name(self) -> &'static str {
        match self {
            Self::NoQuorum => "no_quorum",
            Self::Readonly => "readonly",
            Self::Healthy => "healthy",
        }
    }
}

/// A member of a ring.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MemberStatus {
    /// The member's name.
    pub name: String,
    /// The member's ID, a UUID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The address that other members connect to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The failure domain, such as a rack; empty if not set.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// The member's relative share of the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
    /// The member's health.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<MemberState>,
    /// Whether the member is being decommissioned.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaving: bool,
    /// The member's role in the Raft group that manages the layout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<MemberRole>,
    /// The number of buckets with a replica on this member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buckets: Option<u32>,
    /// The member's fraction of all replicas, from 0 to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<f64>,
    /// The number of hinted writes that the reporting node holds for this member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hints: Option<u64>,
    /// The member's release version, if it is up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The state of its disk, if it answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<MemberDisk>,
}

/// A member's health, as seen by the reporting node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// The member responds to probes.
    Up,
    /// The member missed a probe, and can still refute the suspicion.
    Suspect,
    /// The member is considered failed.
    Down,
    /// The member is catching up after an unclean shutdown.
    Recovering,
}

impl MemberState {
    /// Returns the JSON name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Suspect => "suspect",
            Self::Down => "down",
            Self::Recovering => "recovering",
        }
    }
}

/// A member's role in the Raft group that manages the layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    /// The current leader.
    Leader,
    /// A voting follower.
    Voter,
    /// A non-voting follower.
    Learner,
}

impl MemberRole {
    /// Returns the JSON name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Voter => "voter",
            Self::Learner => "learner",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn names_match_the_json() {
        for state in [RingState::NoQuorum, RingState::Readonly, RingState::Healthy] {
            assert_eq!(json!(state), state.name());
        }
        let states =
            [MemberState::Up, MemberState::Suspect, MemberState::Down, MemberState::Recovering];
        for state in states {
            assert_eq!(json!(state), state.name());
        }
        for role in [MemberRole::Leader, MemberRole::Voter, MemberRole::Learner] {
            assert_eq!(json!(role), role.name());
        }
    }

    #[test]
    fn counters_have_the_same_names_everywhere() {
        let status = EntityStatus {
            commands: 1,
            rounds: 2,
            reads_confirmed: 3,
            reads_here: 4,
            calls: 5,
            writes: 6,
            buckets_open: 7,
        };
        let named: serde_json::Map<_, _> =
            status.counters().into_iter().map(|(name, n)| (name.to_owned(), json!(n))).collect();
        assert_eq!(json!(status), json!(named));
    }

    #[test]
    fn cluster_fields_are_optional() {
        let standalone = json!({
            "state": "healthy",
            "quorum": { "n": 1, "w": 1, "r": 1 },
            "members": [{ "name": "n1" }],
        });
        let status: RingStatus = serde_json::from_value(standalone.clone()).unwrap();
        assert_eq!(json!(status), standalone);
    }
}
