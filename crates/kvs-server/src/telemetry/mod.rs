//! Metrics for Prometheus, at `/metrics` of the admin port.
//!
//! What happens is counted and timed as it happens, by whoever does it, with the crate `metrics`. What stands in a
//! counter already, or is a matter of the moment, is looked up when somebody asks: [`node`], [`process`].
//!
//! [`catalog`] says what there is. No label has a key, a name of an entity or anything else that clients choose.

mod catalog;
mod node;
pub(crate) mod process;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Bytes;
use kvs::env::{Background, blocking};
use metrics_exporter_prometheus::{BuildError, Matcher, PrometheusBuilder, PrometheusHandle};
use metrics_util::MetricKindMask;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::common::error::{Failure, Result};
use crate::frontend::Node;

/// How often what was timed is sorted into the buckets of its histogram. Until then each time takes 16 bytes: some MiB at
/// a hundred thousand commands a second.
const SORT_EVERY: Duration = Duration::from_secs(1);
/// For so long everybody gets the same answer.
const FRESH: Duration = Duration::from_secs(1);
/// Of who is no member any more nothing is told after this time.
const GONE_AFTER: Duration = Duration::from_secs(60);

/// Upper bounds for times: from what memory answers to what a client gives up on.
const SECONDS: &[f64] = &[
    0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5,
    1.0, 2.5, 10.0,
];
/// Upper bounds for what a bucket goes through as it moves.
const STAGE_SECONDS: &[f64] = &[0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0];
/// Upper bounds for sizes: up to the largest value.
const BYTES: &[f64] =
    &[64.0, 256.0, 1_024.0, 4_096.0, 16_384.0, 65_536.0, 262_144.0, 1_048_576.0, 16_777_216.0];

/// What keeps the metrics of this process: there is one.
static METRICS: OnceLock<Result<PrometheusHandle, String>> = OnceLock::new();

/// The metrics of this process, for whoever asks. Clones are handles of the same.
#[derive(Clone)]
pub(crate) struct Telemetry {
    metrics: PrometheusHandle,
    /// The last answer, and when it was made: many may ask at once.
    last: Arc<Mutex<Option<(Instant, Bytes)>>>,
    _sorting: Arc<Background>,
}

impl Telemetry {
    /// Keeps what is counted and timed from now on, or nothing.
    ///
    /// # Errors
    /// Somebody else in this process keeps it.
    pub(crate) fn start(keep: bool) -> Result<Self> {
        let metrics = METRICS.get_or_init(|| {
            let metrics = recorder(keep).map_err(|problem| problem.to_string())?;
            catalog::describe();
            Ok(metrics)
        });
        let metrics = metrics
            .clone()
            .map_err(|problem| Failure::Refused(format!("metrics can't be kept: {problem}")))?;
        let sorted = metrics.clone();
        let sorting = Background::run(async move {
            loop {
                sleep(SORT_EVERY).await;
                sorted.run_upkeep();
            }
        });
        Ok(Self { metrics, last: Arc::default(), _sorting: Arc::new(sorting) })
    }

    /// All metrics, in Prometheus' text format.
    pub(crate) async fn scrape(&self, local: &dyn Node) -> Bytes {
        let mut last = self.last.lock().await;
        if let Some((_, metrics)) = last.as_ref().filter(|(at, _)| at.elapsed() < FRESH) {
            return metrics.clone();
        }
        node::look(local).await;
        let metrics = self.metrics.clone();
        let metrics = Bytes::from(
            blocking(move || {
                process::look();
                metrics.render()
            })
            .await,
        );
        *last = Some((Instant::now(), metrics.clone()));
        metrics
    }
}

/// What keeps the metrics. Nobody tells it any unless they are to be kept, and they cost nothing then.
fn recorder(keep: bool) -> Result<PrometheusHandle, BuildError> {
    let stages = Matcher::Full("kvs_ring_joint_duration_seconds".to_owned());
    let builder = PrometheusBuilder::new()
        .set_buckets_for_metric(stages, STAGE_SECONDS)?
        .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), SECONDS)?
        .set_buckets_for_metric(Matcher::Suffix("_bytes".to_owned()), BYTES)?
        // Gauges are set at each look, so one that isn't is about something that is gone.
        .idle_timeout(MetricKindMask::GAUGE, Some(GONE_AFTER));
    if keep { builder.install_recorder() } else { Ok(builder.build_recorder().handle()) }
}
