//! The components to which [`service`](super::service) dispatches incoming RPCs.

use std::sync::{Arc, OnceLock};

use tokio::sync::{Mutex, Notify};

use super::backup::Snapshots;
use super::checkpoints::PeerCheckpoints;
use super::cluster_keys::KeysInUse;
use super::disk::DiskSupervisor;
use super::freeze::Freeze;
use super::methods::faults;
use super::peer_incarnations::PeerIncarnations;
use super::relay::Relay;
use super::ring_clock::RingClock;
use crate::bucket_store::BucketStores;
use crate::consensus::Consensus;
use crate::coordinator::Coordinator;
use crate::layout::Quorum;
use crate::log::Logs;
use crate::replica::Replica;
use crate::transport::Fault;

/// The components that handle requests. The transport starts before they do, so an early request gets `NOT_READY`.
#[derive(Default)]
pub(super) struct Dispatcher {
    /// The version that the node reports.
    pub(super) version: String,
    /// The quorum that the node is configured with.
    pub(super) quorum: Option<Quorum>,
    pub(super) consensus: OnceLock<Arc<Consensus>>,
    pub(super) clock: OnceLock<Arc<RingClock>>,
    pub(super) keys: Arc<KeysInUse>,
    pub(super) relay: OnceLock<Relay>,
    pub(super) replica: OnceLock<Replica>,
    pub(super) incarnations: OnceLock<Arc<PeerIncarnations>>,
    pub(super) checkpoints: PeerCheckpoints,
    pub(super) bucket_stores: OnceLock<BucketStores>,
    pub(super) coordinator: OnceLock<Coordinator>,
    pub(super) logs: OnceLock<Logs>,
    pub(super) snapshots: OnceLock<Arc<Snapshots>>,
    pub(super) disk: OnceLock<Arc<DiskSupervisor>>,
    /// The active write freeze, if any.
    pub(super) frozen: Mutex<Option<Freeze>>,
    /// Wakes the task that ends the freeze.
    pub(super) was_frozen: Notify,
}

pub(super) fn started<T>(started: &OnceLock<T>) -> Result<&T, Fault> {
    started.get().ok_or_else(|| Fault::new(faults::NOT_READY, "the node is starting"))
}
