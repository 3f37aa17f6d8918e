//! The data set of the rebalance benchmark.

use std::sync::Arc;

use super::requests::request;
use super::ring::Ring;
use crate::Result;
use crate::cluster::load::Target;

/// The size of a key plus its value.
pub(super) const ROW_BYTES: usize = 2_000;
pub(super) const KEY_BYTES: usize = 16;
/// The size of the random pool that values are sliced from.
const POOL_BYTES: usize = 1 << 20;
/// The distance in the pool between the values of consecutive keys.
const STEP: usize = 7_919;
/// The number of clients that load the data.
const CLIENTS: u64 = 64;

/// Incompressible records of equal size.
#[derive(Clone)]
pub(super) struct Rows {
    count: u64,
    pool: Arc<[u8]>,
}

impl Rows {
    pub(super) fn new(count: u64) -> Self {
        let mut numbers = Numbers(1);
        Self { count, pool: (0..POOL_BYTES).map(|_| numbers.next(256) as u8).collect() }
    }

    pub(super) fn count(&self) -> u64 {
        self.count
    }

    /// Returns the total size of all keys and values.
    pub(super) fn bytes(&self) -> u64 {
        self.count * ROW_BYTES as u64
    }

    pub(super) fn key(n: u64) -> Vec<u8> {
        format!("key/{n:0digits$}", digits = KEY_BYTES - 4).into_bytes()
    }

    /// Returns the value of the `n`-th key.
    pub(super) fn value(&self, n: u64) -> &[u8] {
        let length = ROW_BYTES - KEY_BYTES;
        let start = n as usize * STEP % (POOL_BYTES - length);
        self.pool.get(start..start + length).unwrap_or_default()
    }

    /// Writes every record once.
    pub(super) async fn fill(&self, ring: &Ring) -> Result {
        let clients = ring.clients();
        let mut tasks = Vec::new();
        for first in 0..CLIENTS {
            let mut client = clients.client(first as usize).await?;
            let rows = self.clone();
            tasks.push(kvs::env::spawn(async move {
                for n in (first..rows.count).step_by(CLIENTS as usize) {
                    let put = request(&mut *client, &Self::key(n), Some(rows.value(n))).await;
                    put.map_err(|error| error.to_string())?;
                }
                Ok::<_, String>(())
            }));
        }
        for task in tasks {
            task.await??;
        }
        ring.wait_for_compactions().await
    }
}

/// A linear congruential generator with Knuth's constants.
pub(super) struct Numbers(pub(super) u64);

impl Numbers {
    /// Returns the next number below `end`.
    pub(super) fn next(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % end
    }
}
