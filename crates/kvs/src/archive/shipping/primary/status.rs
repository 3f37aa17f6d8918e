//! The status of a continuous backup, which the node that ships shares with the others.

use serde::{Deserialize, Serialize};

use super::scrub::Scrub;
use crate::archive::shipping::error::ShippingError;
use crate::archive::shipping::format::{BaseId, SegmentId};
use crate::jobs::singleton::Status;

/// The status of a ring's continuous backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShippingStatus {
    /// The name of the node that ships.
    pub node: Option<String>,
    /// The earliest time that the current chain can restore, or `None` until it has a base.
    pub from_ms: Option<u64>,
    /// The time up to which all writes are stored.
    pub until_ms: Option<u64>,
    /// The time up to which the records are stored. Until they are in the log, that is the time of the newest base.
    pub records_ms: Option<u64>,
    /// The time of the newest base.
    pub base_ms: Option<u64>,
    /// The time since the last round found all writes stored, or else since this node started.
    pub lag_ms: u64,
    /// Why the last attempt failed.
    pub error: Option<String>,
    /// The last gap or loss since the ring started.
    pub gap: Option<Gap>,
    /// The fork of the ring's history, until an operator settles it.
    pub fork: Option<String>,
    /// The last stored segment. Its number is 0 in a chain that has just begun.
    pub(super) last: SegmentId,
    /// The writer of the last object.
    pub(super) writer: u64,
    /// The time up to which the last round found all writes stored. An idle ring may not record every round.
    pub(super) checked_ms: Option<u64>,
    /// Whether the last attempt has failed for lack of space.
    pub(super) is_full: bool,
    /// Whether the chain is known to end in a gap, although the next one can't begin yet.
    pub(super) has_dropped_entries: bool,
    /// Whether the newest base was saved while the log had the records.
    pub(super) has_record_log: bool,
    /// The newest base, if another is needed.
    pub(super) outdated: Option<BaseId>,
    /// The last missing or damaged segment of the chain.
    pub(super) hole: Option<SegmentId>,
    /// Why the last two audits have failed.
    pub(super) audit_error: Option<String>,
    /// What the last audit has found to be lost.
    pub(super) losses: Vec<String>,
    pub(super) scrub: Scrub,
}

impl ShippingStatus {
    /// Returns the number of the chain, or 0 if no node has shipped yet.
    pub fn chain(&self) -> u64 {
        self.last.chain
    }
}

/// The end of a chain, or the loss of an object. Some times can't be restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// When it was noticed.
    pub at_ms: u64,
    /// Its cause.
    pub reason: String,
}

impl Status for ShippingStatus {
    type Error = ShippingError;
    const FAILURE: &str = "log shipping has failed";
    const SERVICE: &str = "shipping/shipper";

    fn node(&mut self) -> &mut Option<String> {
        &mut self.node
    }

    fn error(&mut self) -> &mut Option<String> {
        &mut self.error
    }
}
