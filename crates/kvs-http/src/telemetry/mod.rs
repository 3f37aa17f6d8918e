//! Prometheus metrics, served at `/metrics` on the HTTP port.
//!
//! Each component records its own events with the `metrics` crate. Gauges, and counters that a component keeps anyway,
//! are read at scrape time by `node` and `process`, which takes the limits of a container from [`cgroup`].
//!
//! `catalog` lists all metrics. No label contains a key, an entity name or any other client-chosen value.

mod catalog;
pub mod cgroup;
mod node;
mod process;

use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use axum::body::Bytes;
use kvs::env::blocking;
use kvs_frontend::ServeError;
use kvs_frontend::status::Node;
use metrics_exporter_prometheus::{BuildError, Matcher, PrometheusBuilder, PrometheusHandle};
use metrics_util::MetricKindMask;
use tokio::sync::Mutex;
use tokio::time::Instant;

pub use catalog::reference;

/// How often samples are folded into their histograms. Until then each sample takes 16 bytes, which is a few MiB at
/// 100,000 commands per second.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(1);
/// How long a rendered scrape is reused.
const SCRAPE_CACHE_TTL: Duration = Duration::from_secs(1);
/// How long a gauge, such as that of a removed member, stays exported after its last update.
const GAUGE_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Histogram buckets for latencies, from an in-memory read to a client timeout.
const SECONDS: &[f64] = &[
    0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5,
    1.0, 2.5, 10.0,
];
/// Histogram buckets for the joint-quorum phase of a migration.
const STAGE_SECONDS: &[f64] = &[0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0];
/// Histogram buckets for sizes, up to the largest value.
const BYTES: &[f64] =
    &[64.0, 256.0, 1_024.0, 4_096.0, 16_384.0, 65_536.0, 262_144.0, 1_048_576.0, 16_777_216.0];

/// The process-wide metrics recorder.
static METRICS: OnceLock<Result<PrometheusHandle, String>> = OnceLock::new();

/// Installs a Prometheus recorder as the global recorder of the `metrics` crate, so that `/metrics` and the console's charts
/// have data. Call it before opening a store. Further calls have no effect.
///
/// The recorder, and a thread that maintains it, last until the process exits. All servers in the process share it. A
/// program with a recorder of its own doesn't call this, and gets the metrics of kvs there.
///
/// ```
/// kvs_http::install_metrics()?;
/// # Ok::<(), kvs_http::ServeError>(())
/// ```
///
/// # Errors
/// Fails if the process already has a different recorder.
pub fn install_metrics() -> Result<(), ServeError> {
    let installed = METRICS.get_or_init(|| {
        let metrics = install_recorder().map_err(|problem| problem.to_string())?;
        catalog::describe();
        let handle = metrics.clone();
        // Samples accumulate whether or not a port is open, and the recorder outlives any runtime.
        let upkeep = thread::Builder::new().name("kvs-metrics".to_owned()).spawn(move || {
            loop {
                thread::sleep(UPKEEP_INTERVAL);
                handle.run_upkeep();
            }
        });
        upkeep.map(|_| metrics).map_err(|problem| problem.to_string())
    });
    installed.clone().map(drop).map_err(ServeError::Metrics)
}

/// A handle for scraping the metrics of this process. Clones share the same state.
#[derive(Clone, Default)]
pub(crate) struct Telemetry {
    /// The last scrape and its time, which concurrent scrapers share.
    last: Arc<Mutex<Option<(Instant, Bytes)>>>,
}

impl Telemetry {
    /// Returns all metrics in the Prometheus text format.
    pub(crate) async fn scrape(&self, local: &dyn Node) -> Bytes {
        let mut last = self.last.lock().await;
        if let Some((_, metrics)) = last.as_ref().filter(|(at, _)| at.elapsed() < SCRAPE_CACHE_TTL)
        {
            return metrics.clone();
        }
        node::update(local).await;
        let metrics = render().await;
        *last = Some((Instant::now(), metrics.clone()));
        metrics
    }
}

/// Like [`Telemetry::scrape`], for a node whose runtime is blocked. It takes no lock that a blocked task may hold.
pub(crate) async fn scrape_stalled(local: &dyn Node) -> Bytes {
    node::update_stalled(local);
    render().await
}

async fn render() -> Bytes {
    let rendered = blocking(|| {
        process::update();
        let installed = METRICS.get().and_then(|it| it.as_ref().ok());
        installed.map(PrometheusHandle::render).unwrap_or_default()
    });
    rendered.await.into()
}

fn install_recorder() -> Result<PrometheusHandle, BuildError> {
    let stages = Matcher::Full("kvs_ring_joint_duration_seconds".to_owned());
    PrometheusBuilder::new()
        .set_buckets_for_metric(stages, STAGE_SECONDS)?
        .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), SECONDS)?
        .set_buckets_for_metric(Matcher::Suffix("_bytes".to_owned()), BYTES)?
        // Every scrape updates all live gauges, so an idle gauge describes something that no longer exists.
        .idle_timeout(MetricKindMask::GAUGE, Some(GAUGE_IDLE_TIMEOUT))
        .install_recorder()
}
