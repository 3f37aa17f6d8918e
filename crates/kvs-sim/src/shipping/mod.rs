//! Log shipping under faults: a continuous backup, replays to several times, and a standby.
//!
//! In a scenario [with shipping](crate::Scenario::with_shipping), every node runs a real shipper on one simulated object
//! store. The standby is a second simulated ring with its own faults, and each replay is loaded into a third ring of one node.
//!
//! - A replay to the latest time equals the ring, from the first base, from the oldest that is kept, and from the newest.
//! - A replay to an earlier time is a state that a crash could have left. Its records are no older than it reports.
//! - The backup has no gap unless the scenario forces one, and then it recovers. It has no fork unless the ring is copied.
//! - The standby refuses writes. It is never promoted with partial data, and then equals the replay of the time that it reports.
//!
//! A scenario may end with an [incident](crate::scenario::Incident): lost objects, a fork, or a promotion while the primary runs.

mod invariants;
mod journal;
mod primary;
mod records;
mod standby;
mod storage;

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;

use kvs::archive::shipping::{Promotion, ShippingStatus, StandbyStatus};
use parking_lot::{Mutex, MutexGuard};

use crate::scenario::Shipping;
use crate::workloads::Context;

pub(crate) use invariants::check_invariants;
pub(crate) use journal::{Journal, Times};
pub(crate) use primary::KEPT;
pub(crate) use standby::REFUSED_KEY;
pub(crate) use storage::{ObjectStore, View};

/// The continuous backup of one run. Clones share it, and so do the primary and its standby.
#[derive(Clone, Debug, Default)]
pub struct ContinuousBackup {
    pub(crate) store: ObjectStore,
    pub(crate) journal: Journal,
    /// The time of the last base. The node that saves the next one holds the lock.
    last_base_ms: Arc<tokio::sync::Mutex<u64>>,
    progress: Arc<Mutex<Progress>>,
}

/// What the nodes and the checks have done.
#[derive(Debug, Default)]
pub struct Progress {
    /// The number of published bases.
    pub bases: usize,
    /// The number of replays that were checked.
    pub replays: usize,
    /// The reasons for gaps that the nodes have reported.
    pub gaps: BTreeSet<String>,
    /// The forks that the nodes of the primary and of the standby have reported.
    pub forks: BTreeSet<String>,
    /// The number of writes that the standby has refused as a standby.
    pub refused_writes: usize,
    /// The result of the standby's promotion.
    pub promotion: Option<Promotion>,
    /// The last reports of any node.
    pub(crate) shipper: ShippingStatus,
    pub(crate) standby: StandbyStatus,
    /// The last failure of a base, a switch or a promotion. They are retried.
    pub(crate) last_failure: Option<String>,
    /// Whether retention is due, so that a base may have lost its archive.
    pub(crate) needs_pruning: bool,
    /// The number of bases up to which the nodes save more, even if none is due.
    pub(crate) wanted_bases: usize,
    /// The id of the standby for which the primary is to stop its writes, until a call has succeeded.
    pub(crate) successor: Option<String>,
    pub(crate) wants_promotion: bool,
    /// The number of writes that the standby has accepted before its promotion.
    pub(crate) accepted_writes: usize,
}

impl Progress {
    /// Retention keeps only seconds here, so it would delete the time that a promotion has chosen, unless the standby's
    /// position protects that.
    fn may_prune(&self) -> bool {
        let StandbyStatus { time_ms, error, position_error, .. } = &self.standby;
        let is_protected = time_ms.is_some() && error.is_none() && position_error.is_none();
        self.needs_pruning && (is_protected || !self.wants_promotion || self.promotion.is_some())
    }
}

impl ContinuousBackup {
    pub(crate) fn new(shipping: Option<Shipping>) -> Self {
        let store = ObjectStore::new(shipping.is_some_and(|it| it.is_versioned));
        Self { store, ..Self::default() }
    }

    /// Locks and returns the progress.
    pub fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock()
    }

    /// Runs one node's part in log shipping, if it has one. Never returns.
    pub(crate) async fn run(&self, context: &Context) {
        let context = context.named("shipping");
        match context.world.scenario.shipping {
            Some(Shipping { is_standby: true, delay, .. }) => {
                Box::pin(self.follow(&context, delay)).await;
            }
            Some(Shipping { forces_gap, .. }) => Box::pin(self.ship(&context, forces_gap)).await,
            None => {}
        }
        pending().await
    }

    fn note_failure(&self, context: &Context, error: impl ToString) {
        let (ms, node, error) = (context.world.time.ms(), context.node, error.to_string());
        tracing::info!(ms, node, error, "a step of log shipping failed");
        self.progress().last_failure = Some(error);
    }
}
