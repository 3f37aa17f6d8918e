//! Finds the age of the oldest running read, write and sync, without reading the clock in any of them.
//!
//! A call counts itself in one of two generations. Whenever an observer finds the older generation empty, it starts a new one.
//! So a call that is still in the older one has been running at least since then.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use super::Disk;
use crate::engine::{Engine, Io};
use crate::env::Clock;

/// A disk has stalled once a call has been running for this long.
pub const STALLED_AFTER: Duration = Duration::from_secs(3);
/// How often a thread observes the calls.
const PERIOD: Duration = Duration::from_millis(250);
/// A read of this age is a reason to probe the disk. It may also just be a large one.
const SLOW_AFTER: Duration = Duration::from_millis(750);

/// What a store's disk is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskActivity {
    /// The age of the oldest running read.
    pub read: Duration,
    /// The age of the oldest running write.
    pub write: Duration,
    /// The age of the oldest running sync.
    pub sync: Duration,
    /// The time since the last successful sync, or since the store was opened.
    pub since_sync: Duration,
}

impl DiskActivity {
    /// Returns the oldest call, if it has been running for at least `limit`.
    pub fn stall(&self, limit: Duration) -> Option<Stall> {
        let calls = [("read", self.read), ("write", self.write), ("sync", self.sync)];
        let (call, age) = calls.into_iter().max_by_key(|(_, age)| *age)?;
        (age >= limit).then_some(Stall { call, age })
    }
}

/// A call to the disk that has not returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    call: &'static str,
    age: Duration,
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a {} has been running for {} s", self.call, self.age.as_secs())
    }
}

pub(super) struct Activity {
    pub(super) clock: Arc<dyn Clock>,
    reads: Calls,
    writes: Calls,
    syncs: Calls,
    synced_at: Mutex<Duration>,
    is_watched: AtomicBool,
    had_slow_read: AtomicBool,
    /// Held during a probe of reads.
    pub(super) probing: Mutex<()>,
}

/// The running calls of one kind. The alignment gives each kind its own cache line.
#[derive(Default)]
#[repr(align(64))]
struct Calls {
    counts: [AtomicUsize; 2],
    /// Whether new calls join the second generation.
    is_second: AtomicBool,
    /// When the current generation began.
    began: Mutex<Duration>,
    is_stalled: AtomicBool,
}

/// Counts a call as running until it is dropped.
pub(super) struct Running<'a>(&'a AtomicUsize);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl Calls {
    /// Returns the counts of the current and of the older generation.
    fn generations(&self) -> (&AtomicUsize, &AtomicUsize) {
        let [first, second] = &self.counts;
        if self.is_second.load(Relaxed) { (second, first) } else { (first, second) }
    }

    fn oldest(&self, clock: &dyn Clock) -> Duration {
        let (mut began, now) = (self.began.lock(), clock.monotonic());
        if self.generations().1.load(Relaxed) == 0 {
            self.is_second.fetch_not(Relaxed);
            *began = now;
        }
        let age = now.saturating_sub(*began);
        self.is_stalled.store(age >= STALLED_AFTER, Relaxed);
        age
    }
}

impl Activity {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        let (reads, writes, syncs, is_watched, had_slow_read, probing) = Default::default();
        Self {
            synced_at: Mutex::new(clock.monotonic()),
            clock,
            reads,
            writes,
            syncs,
            is_watched,
            had_slow_read,
            probing,
        }
    }

    fn calls(&self, io: Io) -> &Calls {
        match io {
            Io::Read => &self.reads,
            Io::Write => &self.writes,
            Io::Sync => &self.syncs,
        }
    }

    pub(super) fn begin(&self, io: Io) -> Running<'_> {
        let (count, _) = self.calls(io).generations();
        count.fetch_add(1, Relaxed);
        Running(count)
    }

    /// Returns whether the last observation found a stalled call of this kind.
    fn is_stalled(&self, io: Io) -> bool {
        self.calls(io).is_stalled.load(Relaxed)
    }

    /// Returns whether a call that an engine expects to be quick would wait for a stalled disk.
    pub(super) fn would_block(&self, io: Io) -> bool {
        match io {
            Io::Read => self.is_stalled(io),
            // A flush holds up the writers while it syncs.
            Io::Write => self.is_stalled(io) || self.is_stalled(Io::Sync),
            Io::Sync => false,
        }
    }

    pub(super) fn synced(&self) {
        *self.synced_at.lock() = self.clock.monotonic();
    }

    pub(super) fn observe(&self) -> DiskActivity {
        let [read, write, sync] =
            [&self.reads, &self.writes, &self.syncs].map(|calls| calls.oldest(&*self.clock));
        self.had_slow_read.fetch_or(read >= SLOW_AFTER, Relaxed);
        let since_sync = self.clock.monotonic().saturating_sub(*self.synced_at.lock());
        DiskActivity { read, write, sync, since_sync }
    }
}

impl Disk<'_> {
    /// Observes the running calls. It never blocks. An age is too low by up to twice the time between two observations.
    pub fn activity(self) -> DiskActivity {
        self.monitor.activity.observe()
    }

    /// Starts a thread that observes the calls and logs stalls, until the store is closed. A task wouldn't do, because a hung
    /// disk can block every thread of the runtime.
    pub fn watch(self) {
        if self.monitor.folder().is_none() || self.monitor.activity.is_watched.swap(true, Relaxed) {
            return;
        }
        let activity = Arc::downgrade(&self.monitor.activity);
        let started = thread::Builder::new().name("kvs-disk-watch".to_owned()).spawn(move || {
            let mut was_stalled = false;
            while let Some(observed) = activity.upgrade().map(|it| it.observe()) {
                let stall = observed.stall(STALLED_AFTER);
                match (stall, std::mem::replace(&mut was_stalled, stall.is_some())) {
                    (Some(stall), false) => tracing::warn!("the disk has stalled: {stall}"),
                    (None, true) => tracing::info!("the disk responds again"),
                    _ => {}
                }
                thread::sleep(PERIOD);
            }
        });
        if let Err(error) = started {
            tracing::warn!(%error, "can't start the thread that logs stalls of the disk");
        }
    }

    /// Returns whether a slow read was observed since the last call.
    pub fn had_slow_read(self) -> bool {
        self.monitor.activity.had_slow_read.swap(false, Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::ManualClock;

    #[test]
    fn only_a_call_that_keeps_running_is_a_stall() {
        let clock = Arc::new(ManualClock::new(0));
        let activity = Activity::new(clock.clone());
        let (sync, mut read) = (activity.begin(Io::Sync), activity.begin(Io::Read));
        for seconds in 0..5 {
            let observed = activity.observe();
            assert_eq!((observed.read.as_secs(), observed.sync.as_secs()), (0, seconds));
            assert_eq!(activity.is_stalled(Io::Sync), seconds >= 3);
            // Some read is running at all times.
            drop(std::mem::replace(&mut read, activity.begin(Io::Read)));
            clock.advance(Duration::from_secs(1));
        }
        let stall = activity.observe().stall(STALLED_AFTER).unwrap();
        assert_eq!(stall.to_string(), "a sync has been running for 5 s");
        drop(sync);
        activity.synced();
        assert_eq!(activity.observe(), DiskActivity::default());
    }
}
