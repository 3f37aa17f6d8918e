//! Times two implementations in alternating rounds.

use std::ops::Range;
use std::time::{Duration, Instant};

use crate::Result;

/// Maximum number of rounds per side. Rounds are short compared with a background compaction, so that it slows both
/// sides.
const ROUNDS_MAX: u64 = 200;

/// A number of operations and their total duration.
#[derive(Clone, Copy, Default)]
pub(crate) struct Speed {
    operations: u64,
    took: Duration,
}

impl Speed {
    pub(crate) fn new(operations: u64, took: Duration) -> Self {
        Self { operations, took }
    }

    /// Adds another measurement to this one.
    pub(crate) fn join(&mut self, other: Self) {
        self.operations += other.operations;
        self.took += other.took;
    }

    pub(crate) fn operations(self) -> u64 {
        self.operations
    }

    pub(crate) fn per_second(self) -> f64 {
        self.operations as f64 / self.took.as_secs_f64()
    }

    fn add(&mut self, operations: Range<u64>, work: impl FnOnce(Range<u64>) -> Result) -> Result {
        self.operations += operations.end - operations.start;
        let start = now();
        work(operations)?;
        self.took += start.elapsed();
        Ok(())
    }
}

/// Times both sides on the operations `0..n`, in alternating rounds.
pub(crate) fn interleaved(
    n: u64,
    mut one: impl FnMut(Range<u64>) -> Result,
    mut other: impl FnMut(Range<u64>) -> Result,
) -> Result<(Speed, Speed)> {
    let mut speeds = (Speed::default(), Speed::default());
    let rounds = n.min(ROUNDS_MAX);
    for round in 0..rounds {
        let operations = n * round / rounds..n * (round + 1) / rounds;
        // The second side inherits the first one's caches and background work, so alternate the order too.
        if round % 2 == 0 {
            speeds.0.add(operations.clone(), &mut one)?;
            speeds.1.add(operations, &mut other)?;
        } else {
            speeds.1.add(operations.clone(), &mut other)?;
            speeds.0.add(operations, &mut one)?;
        }
    }
    Ok(speeds)
}

/// Returns a percentile of `times`, in microseconds.
pub(crate) fn percentile(times: &mut [Duration], percent: usize) -> f64 {
    times.sort_unstable();
    times.get(times.len() * percent / 100).map_or(f64::NAN, |time| 1e6 * time.as_secs_f64())
}

/// Returns the middle value, or the mean of the two middle values.
pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let last = sorted.len().checked_sub(1)?;
    Some(f64::midpoint(*sorted.get(last / 2)?, *sorted.get(last.div_ceil(2))?))
}

/// Repeats `attempt` until it succeeds. Returns its error once `limit` has passed.
pub(crate) async fn retry<T>(
    limit: Duration,
    pause: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let start = now();
    loop {
        match attempt().await {
            Err(_) if start.elapsed() <= limit => tokio::time::sleep(pause).await,
            outcome => return outcome,
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "a benchmark reads the real clock")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
