//! Limits on requests in flight.

use std::sync::Arc;

use kvs_core::memory::Pool;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use super::error::RingError;

/// The byte limit for client writes in flight, unless the memory budget is smaller. Forwarded writes and background
/// replication each have the same limit.
pub(super) const WRITE_BYTES_MAX: usize = 128 << 20;
/// The maximum number of concurrent reads.
pub(super) const READS_MAX: usize = 1024;
/// The maximum number of concurrent scan pages. Each may buffer 5 MiB per queried replica.
pub(super) const SCANS_MAX: usize = 128;
/// The maximum number of concurrent read repairs.
pub(super) const REPAIRS_MAX: usize = 64;
/// The fixed cost of a write, on top of its values.
const WRITE_BYTES_MIN: usize = 1 << 10;
/// Bytes per permit.
const UNIT: usize = 1 << 10;

/// The semaphores for requests in flight.
pub(super) struct InFlight {
    writes: Arc<Semaphore>,
    forwarded: Arc<Semaphore>,
    late: Arc<Semaphore>,
    reads: Arc<Semaphore>,
    scans: Arc<Semaphore>,
    repairs: Arc<Semaphore>,
}

impl Default for InFlight {
    fn default() -> Self {
        let bytes = || Arc::new(Semaphore::new(write_bytes_max() / UNIT));
        Self {
            writes: bytes(),
            forwarded: bytes(),
            late: bytes(),
            reads: Arc::new(Semaphore::new(READS_MAX)),
            scans: Arc::new(Semaphore::new(SCANS_MAX)),
            repairs: Arc::new(Semaphore::new(REPAIRS_MAX)),
        }
    }
}

impl InFlight {
    /// Waits for capacity for a client write of `bytes` bytes.
    pub(super) async fn write(
        &self,
        bytes: usize,
        until: Instant,
    ) -> Result<OwnedSemaphorePermit, RingError> {
        let wait = self.writes.clone().acquire_many_owned(units(bytes));
        match timeout_at(until, wait).await {
            Ok(Ok(permit)) => Ok(permit),
            _ => Err(RingError::Busy { operation: "write" }),
        }
    }

    /// Waits for all client writes in flight to finish.
    pub(super) async fn no_writes(&self) {
        // The semaphore is never closed, so this can't fail.
        let _ = self.writes.acquire_many(units(WRITE_BYTES_MAX)).await;
    }

    /// Waits for capacity for a read.
    pub(super) async fn read(&self, until: Instant) -> Result<OwnedSemaphorePermit, RingError> {
        match timeout_at(until, self.reads.clone().acquire_owned()).await {
            Ok(Ok(permit)) => Ok(permit),
            _ => Err(RingError::Busy { operation: "get" }),
        }
    }

    /// Waits for capacity for a scan page.
    pub(super) async fn scan(&self, until: Instant) -> Result<OwnedSemaphorePermit, RingError> {
        match timeout_at(until, self.scans.clone().acquire_owned()).await {
            Ok(Ok(permit)) => Ok(permit),
            _ => Err(RingError::Busy { operation: "scan" }),
        }
    }

    /// Tries to reserve capacity for a forwarded write. Any queueing happens on the sender.
    pub(super) fn forwarded(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.forwarded.clone().try_acquire_many_owned(units(bytes)).ok()
    }

    /// Tries to reserve capacity for sending `bytes` bytes to slow replicas in the background.
    pub(super) fn late(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.late.clone().try_acquire_many_owned(units(bytes)).ok()
    }

    /// Tries to reserve capacity for a read repair.
    pub(super) fn repair(&self) -> Option<OwnedSemaphorePermit> {
        self.repairs.clone().try_acquire_owned().ok()
    }
}

fn write_bytes_max() -> usize {
    WRITE_BYTES_MAX.min(Pool::Replication.bytes())
}

/// Converts bytes to permits. A write above the limit takes all of them, and so runs alone.
fn units(bytes: usize) -> u32 {
    let counted = bytes.saturating_add(WRITE_BYTES_MIN).min(write_bytes_max());
    u32::try_from(counted / UNIT).unwrap_or(u32::MAX)
}
