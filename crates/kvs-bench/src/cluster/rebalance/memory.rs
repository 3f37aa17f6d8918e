//! The memory that nodes use outside their storage engines.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs::env::Background;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::Result;
use crate::cluster::metrics::Metrics;

/// The polling interval, which matches how often nodes refresh these metrics.
const PERIOD: Duration = Duration::from_secs(1);

/// Returns a node's resident bytes, excluding write buffers and caches.
pub(super) async fn memory_outside_engine(http: SocketAddr) -> Result<f64> {
    let metrics = Metrics::of(http).await?;
    let of = |name| metrics.sum(name, "");
    let engine = of("kvs_engine_write_buffer_size_bytes") + of("kvs_engine_cache_size_bytes");
    Ok(of("kvs_process_resident_memory_bytes") - engine)
}

/// Samples the memory of nodes until it is dropped.
pub(super) struct Watch {
    usage: Arc<Mutex<Usage>>,
    _watching: Background,
}

/// The initial and peak bytes of each node.
type Usage = BTreeMap<SocketAddr, (f64, f64)>;

impl Watch {
    /// Starts sampling `members` and the node `next`, which is about to start. That node receives data before it serves
    /// metrics, so its initial value is `empty`.
    pub(super) fn begin(members: Vec<SocketAddr>, next: SocketAddr, empty: f64) -> Self {
        let nodes: Vec<_> = members.into_iter().chain([next]).collect();
        let usage = Arc::new(Mutex::new(Usage::from([(next, (empty, empty))])));
        let shared = usage.clone();
        let watching = Background::run(async move {
            loop {
                for http in &nodes {
                    let Ok(bytes) = memory_outside_engine(*http).await else { continue };
                    let mut shared = shared.lock();
                    let (_, most) = shared.entry(*http).or_insert((bytes, bytes));
                    *most = most.max(bytes);
                }
                sleep(PERIOD).await;
            }
        });
        Self { usage, _watching: watching }
    }

    /// Returns the largest memory growth of any node, in MiB.
    pub(super) fn growth_mib(&self) -> f64 {
        let usage = self.usage.lock();
        let growth = usage.values().map(|(first, most)| most - first);
        growth.fold(0.0, f64::max) / f64::from(1 << 20)
    }
}
