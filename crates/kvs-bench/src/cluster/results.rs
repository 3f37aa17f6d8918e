//! Throughput and latency results.

use std::time::Duration;

use crate::measure::percentile;
use crate::report::Report;

/// The latency of each request, and the total duration.
#[derive(Clone, Default)]
pub(super) struct Results {
    pub(super) latencies: Vec<Duration>,
    pub(super) took: Duration,
}

impl Results {
    pub(super) fn join(&mut self, other: Self) {
        self.latencies.extend(other.latencies);
        self.took += other.took;
    }

    pub(super) fn per_second(&self) -> f64 {
        self.latencies.len() as f64 / self.took.as_secs_f64()
    }
}

/// Reports the results of all systems under one load, relative to etcd if it was measured.
pub(super) fn report<'a>(
    report: &mut Report,
    what: &str,
    goal: impl Fn(&str) -> Option<f64>,
    sides: impl Iterator<Item = (&'a str, Results)>,
) {
    let summarize = |mut results: Results| {
        let [p50, p99] = [50, 99].map(|percent| percentile(&mut results.latencies, percent) / 1e3);
        [results.per_second(), p50, p99]
    };
    let sides: Vec<_> = sides.map(|(name, results)| (name, summarize(results))).collect();
    let etcd = sides.iter().find(|(name, _)| *name == ETCD).map(|(_, figures)| *figures);
    for (name, [speed, p50, p99]) in sides {
        let what = format!("{what}, {name}");
        let references =
            etcd.filter(|_| name != ETCD).map(|it| it.map(|it| Some((ETCD.to_owned(), it))));
        let [etcd_speed, etcd_p50, etcd_p99] = references.unwrap_or_default();
        report.add(&what, "operations/s", etcd_speed, speed, goal(name));
        report.add(&format!("{what}, p50"), "ms", etcd_p50, p50, None);
        report.add(&format!("{what}, p99"), "ms", etcd_p99, p99, None);
    }
}

/// The name of the baseline system.
pub(super) const ETCD: &str = "etcd";
