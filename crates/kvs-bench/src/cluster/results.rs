//! Throughput and latency results.

use std::time::Duration;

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

    /// Returns the latency at a quantile between 0 and 1, in milliseconds.
    pub(super) fn percentile(sorted: &[Duration], part: f64) -> f64 {
        let index = ((sorted.len() as f64 * part) as usize).min(sorted.len().saturating_sub(1));
        sorted.get(index).map_or(f64::NAN, |latency| latency.as_secs_f64() * 1e3)
    }
}

/// Reports the results of all systems under one load, relative to etcd if it was measured.
pub(super) fn report<'a>(
    report: &mut Report,
    what: &str,
    goal: impl Fn(&str) -> Option<f64>,
    sides: impl Iterator<Item = (&'a str, Results)>,
) {
    let mut sides: Vec<_> = sides.collect();
    for (_, results) in &mut sides {
        results.latencies.sort_unstable();
    }
    let etcd = sides.iter().find(|(name, _)| *name == ETCD).map(|(_, results)| results.clone());
    for (name, results) in &sides {
        let what = format!("{what}, {name}");
        let reference = |value: fn(&Results) -> f64| {
            let etcd = etcd.as_ref().filter(|_| *name != ETCD)?;
            Some((ETCD.to_owned(), value(etcd)))
        };
        let speed = reference(Results::per_second);
        report.add(&what, "operations/s", speed, results.per_second(), goal(name));
        let p50 = |it: &Results| Results::percentile(&it.latencies, 0.5);
        let p99 = |it: &Results| Results::percentile(&it.latencies, 0.99);
        report.add(&format!("{what}, p50"), "ms", reference(p50), p50(results), None);
        report.add(&format!("{what}, p99"), "ms", reference(p99), p99(results), None);
    }
}

/// The name of the baseline system.
pub(super) const ETCD: &str = "etcd";
