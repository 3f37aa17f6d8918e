//! Keeps one bad disk from harming the ring. The store [detects](kvs_core::internal::disk) the faults, and this module decides what
//! the node does about them.
//!
//! | fault | response | module |
//! |---|---|---|
//! | writes are missing at startup | restore the node's identity and votes, and put everything else in doubt | `startup` |
//! | a call doesn't return | step down, if the other nodes' disks work | `stall` |
//! | rows can't be read | leave their buckets to other replicas, and fetch them again | `repair`, `copies` |
//! | damage that no read has met yet | find it | `scrub` |

mod copies;
mod message;
mod repair;
mod scrub;
mod stall;
pub(super) mod startup;
mod status;

use std::sync::Arc;
use std::time::Duration;

use kvs_core::Store;
use kvs_macros::SendSync;
use parking_lot::Mutex;

use super::backup::Registry;
use super::layouts::LayoutManager;
use super::link::PeerClient;
use crate::consensus::Consensus;
use crate::coordinator::Coordinator;
use crate::identity::NodeId;
use crate::log::Logs;

pub use scrub::SCRUB_INTERVAL;
pub use startup::is_replicated;
pub use status::DiskStatus;

/// Watches and repairs a node's disk.
#[derive(SendSync)]
pub(super) struct DiskSupervisor {
    pub(super) id: NodeId,
    pub(super) store: Store,
    pub(super) client: PeerClient,
    pub(super) consensus: Arc<Consensus>,
    pub(super) layouts: Arc<LayoutManager>,
    pub(super) coordinator: Coordinator,
    pub(super) logs: Logs,
    pub(super) snapshots: Arc<Registry>,
    pub(super) scrub_interval: Duration,
    pub(super) state: Mutex<State>,
    /// Held during each step of a repair or a scrub.
    pub(super) working: tokio::sync::Mutex<()>,
}

/// What the supervisor's tasks report.
#[derive(Default)]
pub(super) struct State {
    /// What the repair is doing, or waiting for.
    repair: Option<String>,
    rebuilds: u64,
    /// The number of scrubs that operators have asked for, and how many of those requests a finished pass covers.
    scrubs_requested: u64,
    scrubs_served: u64,
    scrubs: u64,
    scrubbed_bytes: u64,
    scrubbed_at_ms: Option<u64>,
    scrub_error: Option<String>,
}
