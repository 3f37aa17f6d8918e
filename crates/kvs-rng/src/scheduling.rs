//! Measures how long this node's tasks wait for a CPU, and stretches its timeouts by that.
//!
//! A timeout is meant to detect a peer that has failed. On a busy machine it would also expire for a healthy peer, and the
//! failover would add to the load. So a node whose own timers fire late waits longer for the others. This is the *local
//! health* of Lifeguard (Dadgar et al., *Lifeguard: Local Health Awareness for More Accurate Failure Detection*, DSN-W 2018).
//!
//! Late timers show every cause alike: other processes, a CPU quota, swapping, and the node's own work. A node on an idle
//! machine keeps its usual timeouts, however slow its peers are. Safety never depends on a stretched timeout, and read leases
//! aren't stretched.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvs_core::internal::simulated::Safeguard;
use metrics::gauge;
use tokio::time::{Instant, sleep_until};

/// The pause between two samples.
const PERIOD: Duration = Duration::from_millis(100);
/// The number of recent samples that count.
const SAMPLES: usize = 100;
/// This many of the worst samples are ignored, so that a process that was only suspended doesn't count as busy.
const OUTLIERS: usize = 2;
/// The usual timeouts allow for this delay. Beyond it, they grow in proportion.
const TOLERATED: Duration = Duration::from_millis(20);
/// The largest factor by which a timeout grows.
const STRETCH_MAX: u32 = 8;
/// The minimum interval between warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// How late a node's tasks have recently run. It is zero until it is measured. Clones share the value.
#[derive(Clone, Debug, Default)]
pub struct SchedulingDelay(Arc<AtomicU64>);

impl SchedulingDelay {
    pub(crate) fn get(&self) -> Duration {
        Duration::from_micros(self.0.load(Ordering::Relaxed))
    }

    pub(crate) fn set(&self, delay: Duration) {
        self.0.store(u64::try_from(delay.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Returns the factor by which timeouts grow, which is 1 on an idle machine.
    pub(crate) fn factor(&self) -> u32 {
        let factor = self.get().as_millis() / TOLERATED.as_millis();
        u32::try_from(factor).unwrap_or(u32::MAX).clamp(1, STRETCH_MAX)
    }

    /// Returns how long to wait now for something that gets `timeout` on an idle machine.
    pub(crate) fn stretch(&self, timeout: Duration) -> Duration {
        timeout.saturating_mul(self.factor())
    }

    /// Keeps the value up to date. Runs until it is dropped.
    pub(crate) async fn measure(self) {
        let gauge = gauge!("kvs_scheduling_delay_seconds");
        let (mut samples, mut warned) = (VecDeque::with_capacity(SAMPLES), None::<Instant>);
        loop {
            let due = Instant::now() + PERIOD;
            sleep_until(due).await;
            samples.truncate(SAMPLES - 1);
            samples.push_front(due.elapsed());
            let mut sorted = Vec::from(samples.clone());
            sorted.sort_unstable();
            let delay = sorted.into_iter().nth_back(OUTLIERS).unwrap_or_default();
            gauge.set(delay);
            if Safeguard::StretchedTimeouts.is_on() {
                self.set(delay);
            }
            let factor = self.factor();
            if factor > 1 && warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                warned = Some(Instant::now());
                let delay_ms = delay.as_millis();
                tracing::warn!(
                    delay_ms,
                    factor,
                    "this node's tasks wait for a CPU, so its timeouts are longer; check the load on its machine"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::env::{Background, Pause};
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timeouts_grow_only_while_tasks_keep_running_late() {
        let (delay, pause) = (SchedulingDelay::default(), Pause::default());
        let _measuring = Background::run(pause.clone().over(delay.clone().measure()));
        let factor_after = async |pauses, ms| {
            for _ in 0..pauses {
                pause.begin();
                sleep(Duration::from_millis(ms)).await;
                pause.end();
                sleep(Duration::from_millis(1)).await;
            }
            delay.factor()
        };
        assert_eq!(factor_after(1_000, 10).await, 1, "short delays are normal");
        assert_eq!(factor_after(1, 60_000).await, 1, "the process was suspended");
        assert_eq!(factor_after(5, 170).await, 3);
        assert_eq!(factor_after(5, 5_000).await, STRETCH_MAX);
        sleep(PERIOD * SAMPLES as u32).await;
        assert_eq!(delay.stretch(PERIOD), PERIOD, "the load is gone");
    }
}
