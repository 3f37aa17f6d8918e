//! The clock for read leases, and the state that lets them survive a restart.
//!
//! A restarted node has forgotten which leases it granted, but it persisted their duration before granting the first.
//! It assumes that a lease is outstanding for that long, whatever its current setting.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::WriteSet;
use kvs_core::env::{Background, Clock};
use kvs_core::store::StoredRows;
use kvs_core::{Result, Store};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::log::disk::format;

const WHAT: &str = "lease duration";

/// A node's lease settings.
pub(crate) struct Leases {
    clock: Arc<dyn Clock>,
    lease: Duration,
    /// Whether this node grants leases, or did so before it restarted.
    is_used: bool,
    /// The time until which forgotten leases may be outstanding.
    bound: Mutex<Duration>,
    /// Persists a shorter duration once the earlier, longer leases have expired.
    _shortening: Option<Background>,
}

impl Leases {
    /// Loads the state of a node that grants leases of duration `lease`, or none if that is zero.
    pub(crate) async fn open(
        store: &Store,
        lease: Duration,
        clock: Arc<dyn Clock>,
    ) -> Result<Self> {
        let synced = store.vital().raw();
        let before = synced.get(format::lease_key()).await?;
        let before = before.map(|bytes| format::decode(WHAT, &bytes)).transpose()?;
        let before = Duration::from_millis(before.unwrap_or(0));
        if lease > before {
            write(&synced, lease).await?;
        }
        let shortening = (lease < before).then(|| {
            Background::run(async move {
                sleep(before).await;
                if let Err(error) = write(&synced, lease).await {
                    tracing::warn!(%error, "could not persist the shorter lease duration");
                }
            })
        });
        let bound = if before.is_zero() { before } else { clock.since_boot() + before };
        let is_used = !lease.is_zero() || !before.is_zero();
        Ok(Self { clock, lease, is_used, bound: Mutex::new(bound), _shortening: shortening })
    }

    /// Returns the time since boot, or `None` if leases are not in use.
    pub(crate) fn now(&self) -> Option<Duration> {
        self.is_used.then(|| self.clock.since_boot())
    }

    /// Returns the time until which a newly opened core must assume an outstanding lease.
    pub(crate) fn bound(&self) -> Duration {
        *self.bound.lock()
    }

    /// Records that a core was discarded, along with its knowledge of leases.
    pub(crate) fn forgot(&self) {
        if let Some(now) = self.now() {
            let mut bound = self.bound.lock();
            *bound = bound.max(now + self.lease);
        }
    }
}

async fn write(synced: &StoredRows, lease: Duration) -> Result<()> {
    let mut writes = WriteSet::default();
    let millis = u64::try_from(lease.as_millis()).unwrap_or(u64::MAX);
    writes.stored(&format::lease_key(), Some(&format::encode(WHAT, &millis)?));
    synced.write(writes).await
}
