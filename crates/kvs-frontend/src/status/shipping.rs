//! The status of a continuous backup and of a standby, as the ports report it.

use kvs::archive::shipping;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The status of a continuous backup.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ContinuousBackup {
    /// The node that ships the logs.
    #[schema(required)]
    pub node: Option<String>,
    /// The earliest time since the last gap that can be restored. Null until there is a base.
    #[schema(required)]
    pub from_ms: Option<u64>,
    /// The time up to which the logs are stored.
    #[schema(required)]
    pub until_ms: Option<u64>,
    /// The time of the newest base. Plain records have no log, so they are restored as of a base.
    #[schema(required)]
    pub records_ms: Option<u64>,
    /// The time since `until_ms`, or else since this node started.
    pub lag_ms: u64,
    /// Why shipping is failing.
    #[schema(required)]
    pub error: Option<String>,
    /// The last gap since the cluster started.
    #[schema(required)]
    pub gap: Option<BackupGap>,
}

/// A break in a continuous backup. The times between it and the next base can't be restored.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupGap {
    /// When it was noticed.
    pub at_ms: u64,
    pub reason: String,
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
    /// The primary's time that all data but plain records has reached.
    #[schema(required)]
    pub time_ms: Option<u64>,
    /// The time of the plain records, which is that of the last base.
    #[schema(required)]
    pub records_ms: Option<u64>,
    /// The time since `time_ms`, including the delay, or else since this node started.
    pub lag_ms: u64,
    /// How far the standby stays behind on purpose.
    pub delay_ms: u64,
    /// Why following is failing.
    #[schema(required)]
    pub error: Option<String>,
}

/// What a standby is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum StandbyPhase {
    /// It has no base yet, or has just started.
    Waiting,
    /// It is loading a base, so reads miss keys.
    Loading,
    /// It is applying segments.
    Following,
    /// It is applying the last segments before it accepts writes.
    Promoting,
}

impl From<shipping::ShippingStatus> for ContinuousBackup {
    fn from(status: shipping::ShippingStatus) -> Self {
        let shipping::ShippingStatus {
            node,
            from_ms,
            until_ms,
            records_ms,
            lag_ms,
            error,
            gap,
            ..
        } = status;
        let gap = gap.map(|gap| BackupGap { at_ms: gap.at_ms, reason: gap.reason });
        Self { node, from_ms, until_ms, records_ms, lag_ms, error, gap }
    }
}

impl From<shipping::StandbyStatus> for StandbyStatus {
    fn from(status: shipping::StandbyStatus) -> Self {
        let phase = match status.phase {
            shipping::StandbyPhase::Waiting => StandbyPhase::Waiting,
            shipping::StandbyPhase::Loading => StandbyPhase::Loading,
            shipping::StandbyPhase::Following => StandbyPhase::Following,
            shipping::StandbyPhase::Promoting => StandbyPhase::Promoting,
        };
        let shipping::StandbyStatus {
            node,
            cluster,
            time_ms,
            records_ms,
            lag_ms,
            delay_ms,
            error,
            ..
        } = status;
        Self { node, phase, cluster, time_ms, records_ms, lag_ms, delay_ms, error }
    }
}
