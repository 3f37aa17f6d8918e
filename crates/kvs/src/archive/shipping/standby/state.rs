//! The settings, the stored state and the status of a standby.

use std::time::Duration;

use kvs_core::DbaError;
use kvs_rng::identity::NodeId;
use kvs_rng::layout::Shipping;
use serde::{Deserialize, Serialize};

use crate::archive::shipping::error::{Result, ShippingError, refused};
use crate::archive::shipping::format::{BaseId, SegmentId};
use crate::archive::shipping::repository::Repository;
use crate::archive::shipping::unfinished::Unfinished;
use crate::jobs::singleton::{Singleton, Status};

const WHAT: &str = "state of a standby";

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
    /// It has no base yet, or its follower hasn't reported since this node started.
    #[default]
    Waiting,
    /// It is loading a base, so reads are refused. Below feature level 5, they miss keys.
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
    /// The primary's time that all entities and files have reached.
    pub time_ms: Option<u64>,
    /// The time of the records, which is that of the last base.
    pub records_ms: Option<u64>,
    /// The time since `time_ms`, including the delay, or else since this node started.
    pub lag_ms: u64,
    /// The configured delay.
    pub delay_ms: u64,
    /// Why the last attempt failed.
    pub error: Option<String>,
    /// The last segment that is known to exist.
    pub(super) last: SegmentId,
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

/// The data with which a standby began to accept writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    /// The primary's time that the entities and files had reached, or 0 if no base was loaded.
    pub time_ms: u64,
    /// The time of the records. Some are newer if they were being updated from the next base.
    pub records_ms: Option<u64>,
    /// `false` if the promotion was forced while only some buckets had reached that time, or if the primary had an
    /// unfinished replacing restore or flush then.
    pub is_consistent: bool,
}

/// What the layout stores, as JSON.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Source {
    /// The base that the standby has started from, and how often it has started.
    pub(super) base: Option<BaseId>,
    pub(super) load: u64,
    /// The node that may load the base.
    pub(super) loader: Option<NodeId>,
    /// `None` until the base is completely loaded.
    pub(super) records_ms: Option<u64>,
    /// The time that a promotion advances to.
    pub(super) promote_at_ms: Option<u64>,
    pub(super) promotion: Option<Promotion>,
    /// The primary's recent restores and flushes, and the last segment whose markers they include.
    pub(super) unfinished: Unfinished,
    pub(super) marked: u64,
}

impl Source {
    pub(super) fn of(state: &Shipping) -> Result<Self> {
        if state.source.is_empty() {
            return Ok(Self::default());
        }
        Ok(serde_json::from_slice(&state.source).map_err(|error| DbaError::decode(WHAT, error))?)
    }
}

impl Singleton<StandbyStatus> {
    /// Returns the id of the standby's writes, if the ring is one, and the stored state.
    pub(super) fn source(&self) -> Result<(Option<u64>, Source)> {
        let (_, layout) = self.ring()?;
        Ok((layout.shipping().standby_writer, Source::of(layout.shipping())?))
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
        if state.standby_writer != Some(writer) {
            return Err(refused("the state of the standby has just changed; try again"));
        }
        change(&mut source);
        let source = serde_json::to_vec(&source).map_err(|error| DbaError::encode(WHAT, error))?;
        let next = Shipping { standby_writer: next, source, ..state };
        Ok(node.set_shipping(state, next).await?)
    }

    /// Ends the standby, whose data is that of `time_ms`.
    pub(super) async fn finish(
        &self,
        writer: u64,
        time_ms: u64,
        is_consistent: bool,
    ) -> Result<()> {
        // No write may use older settings than the primary's last ones.
        let _ = tokio::time::timeout(Duration::from_secs(2), self.kvs.refresh_redis_ports()).await;
        let applied = crate::internal::states::apply_stored(&self.kvs).await;
        // A forced promotion doesn't need the bucket of the settings. The Redis ports apply them once it is available.
        if self.source()?.1.promote_at_ms != Some(0) {
            applied?;
        }
        let is_consistent = is_consistent && self.source()?.1.unfinished.refusal(time_ms).is_none();
        tracing::info!(time_ms, is_consistent, "promoting the standby");
        let promote = |it: &mut Source| {
            it.promotion = Some(Promotion { time_ms, records_ms: it.records_ms, is_consistent })
        };
        self.change(writer, None, promote).await
    }
}
