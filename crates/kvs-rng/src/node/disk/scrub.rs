//! Schedules and paces the scrub, which finds damage before a client or a repair needs the data.
//!
//! After each step, the scrub pauses for a multiple of the time that the step took. So it slows down on a busy CPU or disk.

use std::time::Duration;

use kvs_core::Result;
use kvs_core::env::blocking;
use kvs_core::internal::disk::Scrub;
use tokio::task::yield_now;
use tokio::time::Instant;

use super::DiskSupervisor;

/// The default for the longest pause between two scrubs.
pub const SCRUB_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// A scheduled scrub works for one part in this many of the time, and an urgent one for half of it.
const SLOWDOWN: u32 = 50;
const URGENT_SLOWDOWN: u32 = 2;
/// The pause after a pass is this many times as long as the pass, so a small store is scrubbed often.
const PAUSE_TIMES: u32 = 10;
const PAUSE_MIN: Duration = Duration::from_secs(60);
/// The shortest pause while the store is damaged. The next pass may find that the errors were temporary.
const DAMAGED_PAUSE_MIN: Duration = Duration::from_secs(5);
/// How often the engine is asked for its background errors.
const STATS_PERIOD: Duration = Duration::from_secs(2);

pub(super) struct Scrubber<'a> {
    node: &'a DiskSupervisor,
    running: Option<Pass<'a>>,
    next_step: Instant,
    /// When the last pass finished, and how long it took.
    last: (Instant, Duration),
    /// The number of incidents and of the engine's background errors that the last pass has looked into.
    alarms: u64,
    /// When the number of background errors was last read, and that number.
    background_errors: (Instant, u64),
}

struct Pass<'a> {
    scrub: Scrub<'a>,
    began: Instant,
    /// The numbers of requests and of rebuilds when the pass began. It starts again if either changes.
    after: (u64, u64),
}

impl<'a> Scrubber<'a> {
    pub(super) fn new(node: &'a DiskSupervisor) -> Self {
        let now = Instant::now();
        Self {
            node,
            running: None,
            next_step: now,
            last: (now, Duration::ZERO),
            alarms: 0,
            background_errors: (now, 0),
        }
    }

    /// Runs a step if one is due, and returns the time until the next one.
    pub(super) async fn step(&mut self) -> Duration {
        let (node, began) = (self.node, Instant::now());
        let (requested, served, rebuilds) = {
            let state = node.state.lock();
            (state.scrubs_requested, state.scrubs_served, state.rebuilds)
        };
        self.running.take_if(|pass| pass.after != (requested, rebuilds));
        if self.running.is_some() && began < self.next_step {
            return self.next_step - began;
        }
        // Some engines don't say why a compaction has failed.
        let alarms = node.store.disk().incidents() + self.background_errors().await;
        self.alarms = self.alarms.min(alarms);
        let is_alarmed =
            alarms > self.alarms && self.last.0.elapsed() >= self.last.1.min(PAUSE_MIN);
        let is_urgent = requested > served || is_alarmed;
        if self.running.is_none() && !is_urgent && !self.is_due() {
            return Duration::MAX;
        }
        match self.verify((requested, rebuilds)).await {
            Ok(Some(bytes)) => node.state.lock().scrubbed_bytes += bytes,
            ended => {
                let took = self.running.take().map(|pass| pass.began.elapsed());
                (self.last, self.alarms) = ((Instant::now(), took.unwrap_or_default()), alarms);
                self.report(ended.map(drop), requested);
            }
        }
        // The wait for a busy runtime counts as a part of the step.
        yield_now().await;
        let slowdown = if is_urgent { URGENT_SLOWDOWN } else { SLOWDOWN };
        // A step that has met a stall says nothing about the next one.
        let pause = began.elapsed().min(Duration::from_secs(1)) * (slowdown - 1);
        self.next_step = Instant::now() + pause;
        pause
    }

    async fn background_errors(&mut self) -> u64 {
        let (read_at, errors) = &mut self.background_errors;
        if read_at.elapsed() >= STATS_PERIOD {
            // The engine may hold a lock while its disk hangs.
            let store = self.node.store.clone();
            *errors = blocking(move || store.engine_stats().background_errors.unwrap_or(0)).await;
            *read_at = Instant::now();
        }
        *errors
    }

    fn is_due(&self) -> bool {
        let ((finished, took), interval) = (self.last, self.node.scrub_interval);
        let pause = match self.node.store.disk().is_damaged() {
            true => DAMAGED_PAUSE_MIN,
            false if interval.is_zero() => return false,
            false => (took * PAUSE_TIMES).max(PAUSE_MIN).min(interval),
        };
        finished.elapsed() >= pause
    }

    async fn verify(&mut self, after: (u64, u64)) -> Result<Option<u64>> {
        if let Some(pass) = &mut self.running {
            return pass.scrub.step().await;
        }
        let scrub = self.node.store.disk().scrub().await?;
        self.running = Some(Pass { scrub, began: Instant::now(), after });
        Ok(Some(0))
    }

    fn report(&self, ended: Result<()>, requested: u64) {
        let mut state = self.node.state.lock();
        state.scrubs_served = requested;
        state.scrub_error = ended.err().map(|error| error.to_string());
        if let Some(error) = &state.scrub_error {
            tracing::warn!(node = %self.node.id, error, "a scrub has failed, and will be repeated");
        } else {
            state.scrubs += 1;
            state.scrubbed_at_ms = Some(self.node.store.env().clock.now_ms());
        }
    }
}
