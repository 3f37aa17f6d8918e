//! The type configuration and timing for `openraft`.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use openraft::{SnapshotPolicy, alias};
use serde::{Deserialize, Serialize};

use super::error::ConsensusError;
use super::machine::Machine;
use super::runtime::SeamRuntime;
use crate::identity::NodeId;
use crate::layout::Layout;

openraft::declare_raft_types!(
    /// The types of the layout's Raft group.
    pub(crate) Types:
        D = Proposal,
        R = Decision,
        NodeId = RaftId,
        Node = Peer,
        AsyncRuntime = SeamRuntime,
);

/// One node's Raft instance.
pub(crate) type Raft = openraft::Raft<Types, Machine>;
/// A log entry.
pub(crate) type Entry = alias::EntryOf<Types>;
/// An entry's index and the leader that created it.
pub(crate) type LogId = alias::LogIdOf<Types>;
/// A term and its leader.
pub(crate) type LeaderId = alias::LeaderIdOf<Types>;
/// A vote for a leader or candidate.
pub(crate) type Vote = alias::VoteOf<Types>;
/// The voters and learners.
pub(crate) type Membership = openraft::Membership<RaftId, Peer>;
/// A membership and its log id.
pub(crate) type StoredMembership = alias::StoredMembershipOf<Types>;
/// Snapshot metadata.
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<Types>;
/// A snapshot, whose data is the encoded state.
pub(crate) type Snapshot = alias::SnapshotOf<Types, Vec<u8>>;
/// A disk failure or corrupt data.
pub(crate) type StorageError = std::io::Error;

/// A [`NodeId`] with the `Default` that `openraft` requires: the nil UUID, which no node has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct RaftId(pub(crate) NodeId);

impl Default for RaftId {
    fn default() -> Self {
        Self(NodeId::from_bytes([0; 16]))
    }
}

impl fmt::Display for RaftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for RaftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A node's last known address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Peer {
    pub(crate) address: SocketAddr,
}

impl Default for Peer {
    fn default() -> Self {
        Self { address: SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)) }
    }
}

/// A log entry's payload. It contains the complete next layout rather than the change, because a release with a
/// different planner would derive a different layout from the same change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Proposal {
    /// The version that `next` was derived from, or `None` for a cluster's first layout.
    pub(crate) base: Option<u64>,
    pub(crate) next: Box<Layout>,
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "layout {}", self.next.version())
    }
}

/// The result of applying a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Decision {
    /// The entry was not a proposal.
    Nothing,
    /// The proposed layout is now current.
    Applied,
    /// The proposal's base version was outdated, so the layout is unchanged.
    Stale,
}

/// Raft timing and snapshot settings. They must be the same on all nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsensusConfig {
    /// The leader's heartbeat interval. Use a tenth to a quarter of the election timeout.
    /// The default of 250 ms suits a single site.
    pub heartbeat: Duration,
    /// The minimum election timeout. Each election has a random timeout between this and `election_max`. Must exceed
    /// `heartbeat`; default 1 s.
    pub election_min: Duration,
    /// The maximum election timeout. Must exceed `election_min`; default 2 s. The layout changes only while a majority of
    /// the voters answers heartbeats within this time.
    pub election_max: Duration,
    /// How long a voter may be silent before a live member replaces it. Should be far above `election_max`; default 30
    /// s.
    pub voter_grace: Duration,
    /// The number of committed entries between snapshots. Each snapshot compacts the log. At least 1; default 64.
    pub snapshot_entries: u64,
}

impl Default for ConsensusConfig {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(250),
            election_min: Duration::from_secs(1),
            election_max: Duration::from_secs(2),
            voter_grace: Duration::from_secs(30),
            snapshot_entries: 64,
        }
    }
}

/// The upper limit for the election timeout.
const ELECTION_MAX: Duration = Duration::from_secs(3600);
/// The maximum number of log entries per message.
const APPEND_ENTRIES_MAX: u64 = 64;

impl ConsensusConfig {
    /// Validates the settings and converts them for `openraft`.
    pub(crate) fn raft(&self) -> Result<Arc<openraft::Config>, ConsensusError> {
        if self.heartbeat < Duration::from_millis(1) || self.election_max > ELECTION_MAX {
            let problem = "heartbeat must be at least 1 ms, election_max at most 1 hour";
            return Err(ConsensusError::Config(problem.to_owned()));
        }
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let config = openraft::Config {
            cluster_name: "layout".to_owned(),
            heartbeat_interval: ms(self.heartbeat),
            election_timeout_min: ms(self.election_min),
            election_timeout_max: ms(self.election_max),
            max_payload_entries: APPEND_ENTRIES_MAX,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_entries.max(1)),
            replication_lag_threshold: self.snapshot_entries.max(1).saturating_mul(2),
            max_in_snapshot_log_to_keep: self.snapshot_entries,
            // A node may return with an old directory, or after its disk has lost writes.
            allow_log_reversion: Some(true),
            // A former leader that campaigned at its restart could depose its successor.
            enable_leader_restore: Some(false),
            // An election stores a vote, which waits for a full disk. So a node enables elections only once it has started.
            enable_elect: false,
            ..openraft::Config::default()
        };
        let config = config.validate();
        config.map(Arc::new).map_err(|error| ConsensusError::Config(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_timing_is_rejected() {
        let good = ConsensusConfig::default();
        assert!(good.raft().is_ok());
        for bad in [
            ConsensusConfig { heartbeat: Duration::ZERO, ..good.clone() },
            ConsensusConfig { heartbeat: good.election_min, ..good.clone() },
            ConsensusConfig { election_min: good.election_max, ..good.clone() },
            ConsensusConfig { election_max: Duration::MAX, ..good.clone() },
        ] {
            assert!(matches!(bad.raft(), Err(ConsensusError::Config(_))), "{bad:?}");
        }
    }
}
