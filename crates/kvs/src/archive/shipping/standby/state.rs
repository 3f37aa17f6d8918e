//! The settings, the stored state and the status of a standby.

use std::time::Duration;

use kvs_rng::identity::NodeId;
use kvs_rng::layout::Shipping;
use serde::{Deserialize, Serialize};

use super::transactions::TornBranches;
use crate::archive::shipping::error::{Result, ShippingError, refused};
use crate::archive::shipping::format::{BaseId, SegmentId};
use crate::archive::shipping::repository::Repository;
use crate::archive::shipping::state::Fields;
use crate::archive::shipping::unfinished::Unfinished;
use crate::jobs::singleton::{Singleton, Status};

/// What a standby follows.
#[derive(Clone)]
pub struct StandbyConfig {
    /// The primary's backup.
    pub repository: Repository,
    /// The primary's id. It is needed if the repository has several clusters when the standby starts for the first time.
    pub cluster: Option<String>,
    /// How far the standby stays behind on purpose.
    pub delay: Duration,
}

/// What a standby is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StandbyPhase {
    /// It has no base yet, so reads are refused, or its follower hasn't reported since this node started.
    #[default]
    Waiting,
    /// It is loading a base, so reads are refused.
    Loading,
    /// It is applying segments.
    Following,
    /// It is applying the last segments before it accepts writes.
    Promoting,
}

/// The status of a standby.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StandbyStatus {
    /// The name of the node that applies the segments.
    pub node: Option<String>,
    /// What that node is doing.
    pub phase: StandbyPhase,
    /// The short id of the primary.
    pub cluster: Option<String>,
    /// The number of the primary's chain.
    pub chain: Option<u64>,
    /// The primary's time that all entities and files have reached.
    pub time_ms: Option<u64>,
    /// The time of the records. If the log lacks them, that is the time of the last base.
    pub records_ms: Option<u64>,
    /// The time since `time_ms`, including the delay and the lag of shipped records, or else since this node started. While the
    /// primary is idle, it counts from its next report.
    pub lag_ms: u64,
    /// The configured delay.
    pub delay_ms: u64,
    /// Why the last attempt failed.
    pub error: Option<String>,
    /// The fork of the primary's history, until an operator settles it.
    pub fork: Option<String>,
    /// Why the primary's retention doesn't know what this standby needs, as with read-only credentials.
    pub position_error: Option<String>,
    /// The last segment that is known to exist.
    pub(super) last: SegmentId,
    /// How long after `time_ms` an idle primary stays silent on purpose.
    pub(super) idle_ms: u64,
    /// How far the records were behind the entities in the last round.
    pub(super) records_lag_ms: u64,
}

impl Status for StandbyStatus {
    type Error = ShippingError;
    const FAILURE: &str = "log shipping has failed";
    const SERVICE: &str = "shipping/standby";

    fn node(&mut self) -> &mut Option<String> {
        &mut self.node
    }

    fn error(&mut self) -> &mut Option<String> {
        &mut self.error
    }
}

/// Whether the old primary learns of a promotion, and stops its writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Fence {
    /// It doesn't: the promotion is a rehearsal or had no base, or the backup has only segments of version 1.
    #[default]
    Skipped,
    /// The promotion is recorded in the primary's backup.
    Recorded,
    /// The backup is unreachable or read-only. Nodes that still have the standby's settings keep trying for a day.
    Pending,
    /// The backup says that another standby has replaced the primary.
    Taken,
    /// The promotion is recorded, but the old primary wasn't seen to stop in time.
    Unconfirmed,
}

/// The data with which a standby began to accept writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    /// The primary's time that the entities and files had reached, or 0 if no base was loaded.
    pub time_ms: u64,
    /// The time of the records. Some are newer if they were being updated from the next base.
    pub records_ms: Option<u64>,
    /// `false` if the promotion was forced while only some buckets had reached that time, or while the standby had a part of a
    /// replacing restore, a flush or a transaction.
    pub is_consistent: bool,
    /// The short id of the old primary.
    #[serde(default)]
    pub cluster: Option<String>,
    /// Whether the old primary is told.
    #[serde(default)]
    pub fence: Fence,
}

/// What the layout stores, as JSON.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Source {
    /// The base that the standby has started from, and how often it has started.
    pub(super) base: Option<BaseId>,
    pub(super) load: u64,
    /// When it last started from a base.
    pub(super) load_began_ms: u64,
    /// The clusters that it has followed before their successors.
    pub(super) earlier_primaries: Vec<String>,
    /// The last bases that turned out to be damaged.
    pub(super) damaged: Vec<BaseId>,
    /// The node that may write. Records have no position, so the writes of an earlier one must be fenced.
    pub(super) loader: Option<NodeId>,
    /// The time of the records in the base that they come from, or `None` until one is completely loaded.
    pub(super) records_ms: Option<u64>,
    /// Whether the log has all writes of records since that base.
    pub(super) has_record_log: bool,
    /// The time that a promotion advances to.
    pub(super) promote_at_ms: Option<u64>,
    /// The base that the promotion must load first, because its time is in another chain.
    pub(super) next_base: Option<BaseId>,
    /// Whether the data at that time is known to be complete.
    pub(super) is_checked: bool,
    /// Why the last promotion was cancelled, until a caller has been told.
    pub(super) refusal: Option<Refusal>,
    pub(super) is_rehearsal: bool,
    pub(super) is_primary_stopped: bool,
    /// The path or URL of the backup at the time of the promotion.
    pub(super) location: Option<String>,
    pub(super) promotion: Option<Promotion>,
    /// The last segment that was applied before the promotion.
    pub(super) last_segment: u64,
    /// The primary's recent restores and flushes, and the last segment whose markers they include.
    pub(super) unfinished: Unfinished,
    pub(super) marked: u64,
    pub(super) torn: TornBranches,
}

/// The reason why the follower has cancelled a promotion.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Refusal {
    pub(super) reason: String,
    /// The time that the promotion was to reach, and when it was cancelled.
    pub(super) time_ms: u64,
    pub(super) at_ms: u64,
}

impl Fields for Source {}

impl Source {
    /// Returns whether a promotion has begun that applies nothing more.
    pub(super) fn is_forced(&self) -> bool {
        self.promote_at_ms == Some(0)
    }

    /// Returns the time of the records, given that of the last copies that were applied.
    pub(super) fn records_time(&self, copied_ms: Option<u64>) -> Option<u64> {
        self.records_ms
            .map(|base_ms| base_ms.max(copied_ms.filter(|_| self.has_record_log).unwrap_or(0)))
    }
}

impl Singleton<StandbyStatus> {
    /// Returns the id of the standby's writes, if the ring is one, and the stored state.
    pub(super) fn source(&self) -> Result<(Option<u64>, Source)> {
        let (_, layout) = self.ring()?;
        Ok((
            layout.shipping().standby_writer.filter(|_| !layout.is_stopped_primary()),
            Source::of(layout.shipping())?,
        ))
    }

    /// Changes the stored state, provided that the id of the writes is still `writer`. Another `next` id stops the follower, and
    /// fences the writes that it has sent. Without an id, the ring accepts clients' writes.
    pub(super) async fn change(
        &self,
        writer: u64,
        next: Option<u64>,
        change: impl FnOnce(&mut Source),
    ) -> Result<()> {
        let (node, layout) = self.ring()?;
        let (state, mut source) = (layout.shipping().clone(), Source::of(layout.shipping())?);
        if state.standby_writer != Some(writer) || layout.is_stopped_primary() {
            return Err(refused("the state of the standby has just changed; try again"));
        }
        change(&mut source);
        let next = Shipping { standby_writer: next, ..source.stored_in(&state)? };
        Ok(node.set_shipping(state, next).await?)
    }
}
