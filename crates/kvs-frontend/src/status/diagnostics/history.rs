//! The request rate, latency and errors of the last hour, for the console's graphs.
//!
//! A node keeps one latency histogram per interval, in memory: at most 360 histograms of 104 buckets. Histograms can be
//! added, so the percentiles of a cluster are as precise as those of a node. Intervals are matched by their age, which
//! needs no synchronized clocks.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use utoipa::ToSchema;

/// The length of an interval. It is part of the protocol between nodes.
const INTERVAL: Duration = Duration::from_secs(10);
const INTERVALS_MAX: usize = 360;
/// Each power of two has four buckets, so the middle of a bucket is within an eighth of its latencies.
const BUCKETS: usize = 104;
/// The latencies that the buckets cover, in microseconds. Others count in the first or last bucket.
const MICROS_MIN: u64 = 4;
const MICROS_MAX: u64 = (MICROS_MIN << (BUCKETS / 4)) - 1;

/// Records the requests of this node's clients.
pub struct History {
    /// The requests of the open interval, by latency.
    buckets: [AtomicU64; BUCKETS],
    errors: AtomicU64,
    closed: Mutex<Closed>,
}

struct Closed {
    /// When the newest interval ended.
    until: Instant,
    /// Newest first.
    intervals: VecDeque<Interval>,
}

/// The requests of one node in one interval.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Interval {
    /// Pairs of a latency in microseconds and a number of requests.
    latencies: Vec<(u64, u64)>,
    errors: u64,
}

/// The requests of all nodes in the last hour.
#[derive(Serialize, ToSchema)]
pub struct Traffic {
    interval_seconds: u64,
    /// One point per interval, newest first.
    points: Vec<TrafficPoint>,
    /// The nodes that are down, or that keep no history.
    missing_nodes: Vec<String>,
}

/// The requests of all nodes in one interval. Without requests, the percentiles are null.
#[derive(Serialize, ToSchema)]
struct TrafficPoint {
    requests: u64,
    errors: u64,
    p50_us: Option<u64>,
    p99_us: Option<u64>,
}

impl Default for History {
    fn default() -> Self {
        Self {
            buckets: [const { AtomicU64::new(0) }; BUCKETS],
            errors: AtomicU64::new(0),
            closed: Mutex::new(Closed { until: Instant::now(), intervals: VecDeque::new() }),
        }
    }
}

impl History {
    /// Counts a finished request.
    pub fn record(&self, latency: Duration, is_error: bool) {
        if let Some(bucket) = self.buckets.get(bucket_of(latency)) {
            bucket.fetch_add(1, Ordering::Relaxed);
        }
        if is_error {
            self.errors.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Closes the intervals that have elapsed. After a stall, all but the first of them are empty.
    pub(super) fn tick(&self) {
        let mut closed = self.closed.lock();
        while closed.until.elapsed() >= INTERVAL {
            let counts = self.buckets.iter().map(|bucket| bucket.swap(0, Ordering::Relaxed));
            let used = counts.enumerate().filter(|(_, count)| *count > 0);
            let latencies = used.map(|(bucket, count)| (middle_micros(bucket), count)).collect();
            let errors = self.errors.swap(0, Ordering::Relaxed);
            closed.intervals.truncate(INTERVALS_MAX - 1);
            closed.intervals.push_front(Interval { latencies, errors });
            closed.until += INTERVAL;
        }
    }

    /// Returns the closed intervals, newest first.
    pub(super) fn intervals(&self) -> Vec<Interval> {
        self.closed.lock().intervals.iter().cloned().collect()
    }
}

fn bucket_of(latency: Duration) -> usize {
    let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
    let micros = micros.clamp(MICROS_MIN, MICROS_MAX);
    let shift = micros.ilog2() - 2;
    shift as usize * 4 + (micros >> shift) as usize - 4
}

fn middle_micros(bucket: usize) -> u64 {
    let width = 1_u64 << (bucket / 4);
    (4 + bucket as u64 % 4) * width + width / 2
}

impl Traffic {
    /// Adds up the intervals of several nodes.
    pub(super) fn of(nodes: &[Vec<Interval>], missing_nodes: Vec<String>) -> Self {
        let count = nodes.iter().map(Vec::len).max().unwrap_or(0).min(INTERVALS_MAX);
        let points = (0..count).map(|age| TrafficPoint::of(nodes, age)).collect();
        Self { interval_seconds: INTERVAL.as_secs(), points, missing_nodes }
    }
}

impl TrafficPoint {
    fn of(nodes: &[Vec<Interval>], age: usize) -> Self {
        let (mut latencies, mut requests, mut errors) = (BTreeMap::<u64, u64>::new(), 0_u64, 0_u64);
        for interval in nodes.iter().filter_map(|node| node.get(age)) {
            errors = errors.saturating_add(interval.errors);
            for &(micros, count) in &interval.latencies {
                let total = latencies.entry(micros).or_default();
                *total = total.saturating_add(count);
                requests = requests.saturating_add(count);
            }
        }
        let percentile = |percent: u64| {
            let mut left = requests.saturating_mul(percent).div_ceil(100);
            latencies.iter().find_map(|(micros, count)| {
                left = left.saturating_sub(*count);
                (left == 0).then_some(*micros)
            })
        };
        Self { requests, errors, p50_us: percentile(50), p99_us: percentile(99) }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::time::advance;

    use super::*;

    #[test]
    fn a_bucket_is_within_an_eighth_of_its_latencies() {
        for micros in (MICROS_MIN..5_000).chain([1_000_000, MICROS_MAX]) {
            let middle = middle_micros(bucket_of(Duration::from_micros(micros)));
            assert!(middle.abs_diff(micros) <= micros / 8, "{micros} counts as {middle}");
        }
        assert_eq!([Duration::ZERO, Duration::MAX].map(bucket_of), [0, BUCKETS - 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_is_kept_for_an_hour() {
        let history = History::default();
        history.record(Duration::from_micros(100), true);
        advance(Duration::from_secs(3_600)).await;
        history.tick();
        let oldest = || json!(history.intervals().split_off(INTERVALS_MAX - 1));
        assert_eq!(oldest(), json!([{ "latencies": [[104, 1]], "errors": 1 }]));
        advance(INTERVAL).await;
        history.tick();
        assert_eq!(oldest(), json!([{ "latencies": [], "errors": 0 }]));
    }

    #[test]
    fn percentiles_cover_the_requests_of_all_nodes() {
        let idle = Interval { latencies: Vec::new(), errors: 0 };
        let fast = Interval { latencies: vec![(10, 98)], errors: 1 };
        let slow = Interval { latencies: vec![(500, 1), (9_000, 1)], errors: 2 };
        let traffic = Traffic::of(&[vec![fast, idle], vec![slow]], Vec::new());
        let expected = json!([
            { "requests": 100, "errors": 3, "p50_us": 10, "p99_us": 500 },
            { "requests": 0, "errors": 0, "p50_us": null, "p99_us": null },
        ]);
        assert_eq!(json!(traffic.points), expected);
    }
}
