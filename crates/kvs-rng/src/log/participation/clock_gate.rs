//! Holds back commands until the node has checked its clock against those of other members.
//!
//! A command's writes depend on the time: which keys have expired, when new ones will, and which ids and times entries
//! get. A bucket's majority is enough for the check, so a node that can own a bucket waits only briefly. With a continuous
//! backup, writes also need a [confirmed time](crate::log::stamps::Stamps::check_time).

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kvs_core::Result;
use tokio::time::{Instant, sleep};

use crate::log::{Logs, error};

const POLL: Duration = Duration::from_millis(10);

/// Open unless a flag is set up and says otherwise.
#[derive(Default)]
pub(crate) struct ClockGate(OnceLock<Arc<AtomicBool>>);

impl ClockGate {
    pub(crate) fn is_open(&self) -> bool {
        self.0.get().is_none_or(|is_checked| is_checked.load(Ordering::Acquire))
    }

    /// Waits until the gate is open.
    pub(crate) async fn pass(&self, until: Instant) -> Result<()> {
        while !self.is_open() {
            if Instant::now() + POLL >= until {
                return Err(error::unavailable(
                    "it has not compared its clock with other nodes yet; if this lasts, start the missing nodes",
                ));
            }
            // Boxed, so that the rare wait doesn't enlarge every command's future.
            Box::pin(sleep(POLL)).await;
        }
        Ok(())
    }
}

impl Logs {
    /// Runs commands only while `is_checked` is set.
    pub(crate) fn require_checked_clock(&self, is_checked: Arc<AtomicBool>) {
        let _ = self.driver.participation.clock.0.set(is_checked);
    }
}
