//! The status of a continuous backup and of a standby, as the ports report it.

use kvs::archive::shipping;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a fork means for a primary's old backups.
const RETENTION_PAUSED: &str = "until you run `kvs dump resolve`, retention is paused, except for this side's bases since the fork";

/// The status of a continuous backup.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ContinuousBackup {
    /// The node that ships the logs.
    #[schema(required)]
    pub node: Option<String>,
    /// The number of the cluster's chain. Null until a node has shipped.
    pub chain: Option<u64>,
    /// The earliest time since the last gap that can be restored. Null until there is a base.
    #[schema(required)]
    pub from_ms: Option<u64>,
    /// The time up to which the logs are stored.
    #[schema(required)]
    pub until_ms: Option<u64>,
    /// The time up to which plain records are stored. Until they are in the log, that is the time of the newest base.
    #[schema(required)]
    pub records_ms: Option<u64>,
    /// The time of the newest base.
    pub base_ms: Option<u64>,
    /// The time since all writes were last known to be stored, or else since this node started. It stays small on an idle cluster.
    pub lag_ms: u64,
    /// Why shipping is failing.
    #[schema(required)]
    pub error: Option<String>,
    /// The last gap or lost object since the cluster started.
    #[schema(required)]
    pub gap: Option<BackupGap>,
    /// Describes a fork of the cluster's history, until an operator resolves it.
    pub fork: Option<String>,
}

/// A break in a continuous backup, or the loss of one of its objects. Some times before the next base can't be restored.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupGap {
    /// When it was noticed.
    pub at_ms: u64,
    pub reason: String,
}

/// Why a primary refuses writes: a standby has replaced it, or is about to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WritesStopped {
    /// The start of the standby's ID.
    pub successor: String,
    /// When the writes were stopped.
    pub at_ms: u64,
    /// Whether the standby is known to be promoted. Until then, a planned switch is in progress.
    pub is_promoted: bool,
    /// A time that includes all writes, once a planned switch has shipped them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shipped_ms: Option<u64>,
}

/// The status of a cluster that follows the continuous backup of another.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StandbyStatus {
    /// The node that applies the backup.
    #[schema(required)]
    pub node: Option<String>,
    pub phase: StandbyPhase,
    /// The start of the primary's ID.
    #[schema(required)]
    pub cluster: Option<String>,
    /// The number of the primary's chain that the standby follows.
    pub chain: Option<u64>,
    /// The primary's time that the data has reached. For plain records, see `records_ms`.
    #[schema(required)]
    pub time_ms: Option<u64>,
    /// The time of the plain records. If the log lacks them, that is the time of the last base.
    #[schema(required)]
    pub records_ms: Option<u64>,
    /// The time since `time_ms`, including the delay, or else since this node started. While the primary is idle, it counts from
    /// when the primary's next report is due.
    pub lag_ms: u64,
    /// How far the standby stays behind on purpose.
    pub delay_ms: u64,
    /// Why following is failing.
    #[schema(required)]
    pub error: Option<String>,
    /// Describes a fork of the primary's history, until an operator resolves it.
    pub fork: Option<String>,
    /// Why the standby can't tell the primary's retention what it still needs, as with read-only credentials.
    pub position_error: Option<String>,
}

/// What a standby is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum StandbyPhase {
    /// It has no base yet, or has just started.
    Waiting,
    /// It is loading a base, so reads are refused.
    Loading,
    /// It is applying segments.
    Following,
    /// It is applying the last segments before it accepts writes.
    Promoting,
}

impl From<shipping::ShippingStatus> for ContinuousBackup {
    fn from(status: shipping::ShippingStatus) -> Self {
        Self {
            chain: Some(status.chain()).filter(|chain| *chain > 0),
            node: status.node,
            from_ms: status.from_ms,
            until_ms: status.until_ms,
            records_ms: status.records_ms,
            base_ms: status.base_ms,
            lag_ms: status.lag_ms,
            error: status.error,
            gap: status.gap.map(|gap| BackupGap { at_ms: gap.at_ms, reason: gap.reason }),
            fork: status.fork.map(|fork| format!("{fork}; {RETENTION_PAUSED}")),
        }
    }
}

impl From<shipping::WriteStop> for WritesStopped {
    fn from(stop: shipping::WriteStop) -> Self {
        let shipping::WriteStop { successor, at_ms, is_promoted, shipped_ms } = stop;
        Self { successor, at_ms, is_promoted, shipped_ms }
    }
}

impl From<shipping::StandbyStatus> for StandbyStatus {
    fn from(status: shipping::StandbyStatus) -> Self {
        Self {
            node: status.node,
            phase: match status.phase {
                shipping::StandbyPhase::Waiting => StandbyPhase::Waiting,
                shipping::StandbyPhase::Loading => StandbyPhase::Loading,
                shipping::StandbyPhase::Following => StandbyPhase::Following,
                shipping::StandbyPhase::Promoting => StandbyPhase::Promoting,
            },
            cluster: status.cluster,
            chain: status.chain,
            time_ms: status.time_ms,
            records_ms: status.records_ms,
            lag_ms: status.lag_ms,
            delay_ms: status.delay_ms,
            error: status.error,
            fork: status.fork,
            position_error: status.position_error,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_description_of_a_fork_says_what_to_do() {
        let status: shipping::ShippingStatus =
            serde_json::from_str(r#"{"fork":"it has forked"}"#).unwrap();
        let fork = ContinuousBackup::from(status).fork.unwrap();
        assert!(fork.starts_with("it has forked; until you run `kvs dump resolve`"), "{fork}");
    }
}
