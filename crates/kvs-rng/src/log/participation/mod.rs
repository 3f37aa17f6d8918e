//! The conditions that keep a node from participating in the logs.
//!
//! Gossip still reports such a node as up, so other nodes would keep routing commands to it. It therefore owns no
//! buckets, redirects commands and rejects log messages. The others treat it as unreachable and continue without it.

mod clock_gate;
mod disk_failure;
mod disk_space;
mod fences;
mod freeze;
mod leases;
mod read_only;

use std::sync::atomic::{AtomicBool, Ordering};

use kvs_core::Result;
use tokio::sync::Notify;

use crate::bucket_store::WriteFreeze;
use crate::log::core::Event;
use crate::log::{Logs, error};
use clock_gate::ClockGate;

use disk_failure::DiskFailure;
pub(crate) use disk_space::DiskSpace;
pub(crate) use fences::Fences;
pub(crate) use leases::Leases;

const SHUTTING_DOWN: &str = "it is shutting down";
const STALLED: &str = "its disk has stalled";
const STALE_DIRECTORY: &str = "its data directory is a stale copy, or has silently lost writes; restart it, and if that \
    doesn't help, restart it on an empty directory";

/// The current reasons for not participating.
pub(crate) struct Participation {
    is_sound: Box<dyn Fn() -> bool + Send + Sync>,
    is_closed: AtomicBool,
    is_isolated: AtomicBool,
    is_stalled: AtomicBool,
    stalled: Notify,
    pub(crate) clock: ClockGate,
    pub(crate) failing: DiskFailure,
    /// Blocks all buckets while it is active.
    pub(crate) freeze: WriteFreeze,
    pub(crate) fences: Fences,
}

impl Participation {
    /// `is_sound` returns whether the data directory is as the node left it.
    pub(crate) fn new(is_sound: Box<dyn Fn() -> bool + Send + Sync>) -> Self {
        let is_closed = AtomicBool::new(false);
        Self {
            is_sound,
            is_closed,
            is_isolated: AtomicBool::new(false),
            is_stalled: AtomicBool::new(false),
            stalled: Notify::new(),
            clock: ClockGate::default(),
            failing: DiskFailure::default(),
            freeze: WriteFreeze::default(),
            fences: Fences::default(),
        }
    }

    /// Stops participating permanently.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    /// See [`Logs::set_isolated`].
    pub(crate) fn is_isolated(&self) -> bool {
        self.is_isolated.load(Ordering::Relaxed)
    }

    /// Fails while this node has [stepped down](Logs::set_stalled).
    pub(crate) fn check_stall(&self) -> Result<()> {
        if self.is_stalled.load(Ordering::Relaxed) {
            Err(error::unavailable(STALLED))
        } else {
            Ok(())
        }
    }

    /// Awaits `work` that needs the disk, and abandons it if this node steps down.
    pub(crate) async fn unless_stalled<T>(
        &self,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let stalled = self.stalled.notified();
        self.check_stall()?;
        tokio::select! {
            biased;
            done = work => done,
            () = stalled => Err(error::unavailable(STALLED)),
        }
    }

    /// Returns why this node doesn't read its logs at the moment, if it doesn't.
    pub(crate) fn disk_unusable(&self) -> Option<&'static str> {
        self.is_over().or_else(|| self.is_stalled.load(Ordering::Relaxed).then_some(STALLED))
    }

    pub(crate) fn is_sound(&self) -> bool {
        (self.is_sound)()
    }

    /// Returns why this node is not participating at the moment, if it isn't.
    pub(crate) fn unavailable_reason(&self) -> Option<String> {
        self.disk_unusable().map(str::to_owned).or_else(|| self.failing.why())
    }

    /// Fails if this node is not participating at the moment.
    pub(crate) fn check(&self) -> Result<()> {
        self.unavailable_reason().map_or(Ok(()), |why| Err(error::unavailable(&why)))
    }

    /// Returns why this node can't participate until it restarts, if it can't. Its logs aren't read then either.
    pub(crate) fn is_over(&self) -> Option<&'static str> {
        if self.is_closed() {
            Some(SHUTTING_DOWN)
        } else if !self.is_sound() {
            Some(STALE_DIRECTORY)
        } else {
            None
        }
    }
}

impl Logs {
    /// Records whether this node can connect to none of the live members. Other nodes may still reach it, but it can't
    /// commit. So it rejects the commands that they forward, and they take over its buckets. It still votes.
    pub(crate) fn set_isolated(&self, is_isolated: bool) {
        self.driver.participation.is_isolated.store(is_isolated, Ordering::Relaxed);
    }

    /// Gives up all buckets and stops participating because the disk hangs, or participates again.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        let driver = &self.driver;
        driver.participation.is_stalled.store(is_stalled, Ordering::Relaxed);
        let buckets = driver.buckets.all();
        if is_stalled {
            driver.participation.stalled.notify_waiters();
            driver.report_disk_failure(buckets.iter().map(|bucket| &**bucket));
            driver.batch(|| buckets.iter().for_each(|bucket| driver.step(bucket, Event::StepDown)));
        }
    }

    /// Returns whether a log write failed within the last second.
    pub fn is_failing(&self) -> bool {
        self.driver.participation.failing.why().is_some()
    }

    /// Returns whether another node has recently said that its disk is full.
    pub fn has_full_peer(&self) -> bool {
        self.driver.space.has_full_peer()
    }

    /// Returns whether this node participates in the logs at all. It doesn't if its data directory is stale or has lost
    /// writes.
    pub fn take_part(&self) -> bool {
        self.driver.participation.is_sound()
    }
}
