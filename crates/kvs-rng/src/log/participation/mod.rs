//! Whether a node takes part in logs.
//!
//! One that doesn't is up all the same, and others would go on asking it for buckets. So it owns none, names
//! other owners to who asks it, and refuses what logs say to each other: the others take it for out of reach, and
//! go on without it.

mod disk_failure;
mod freeze;
mod leases;
mod read_only;

use std::sync::atomic::{AtomicBool, Ordering};

use kvs_core::Result;

use crate::bucket_store::WriteFreeze;
use crate::log::{Logs, error};

pub(crate) use disk_failure::Failing;
pub(crate) use leases::Leases;

const ENDS: &str = "it is about to end";
const UNSOUND: &str = "its data folder is an old copy, or has lost writes unnoticed; start it again, and if that \
                       doesn't help, on an empty folder";

/// What keeps a node from taking part.
pub(crate) struct Participation {
    is_sound: Box<dyn Fn() -> bool + Send + Sync>,
    is_closed: AtomicBool,
    is_isolated: AtomicBool,
    pub(crate) failing: Failing,
    /// No bucket is used while it is on.
    pub(crate) freeze: WriteFreeze,
}

impl Participation {
    /// That of a node whose data folder is what it last left as long as `is_sound` says so.
    pub(crate) fn new(is_sound: Box<dyn Fn() -> bool + Send + Sync>) -> Self {
        let is_closed = AtomicBool::new(false);
        Self {
            is_sound,
            is_closed,
            is_isolated: AtomicBool::new(false),
            failing: Failing::default(),
            freeze: WriteFreeze::default(),
        }
    }

    /// Ends it for good.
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

    pub(crate) fn is_sound(&self) -> bool {
        (self.is_sound)()
    }

    /// Why this node takes no part in any log at present, if it doesn't.
    pub(crate) fn why_not(&self) -> Option<String> {
        self.is_over().map(str::to_owned).or_else(|| self.failing.why())
    }

    /// Refuses if this node takes no part at present.
    pub(crate) fn check(&self) -> Result<()> {
        self.why_not().map_or(Ok(()), |why| Err(error::elsewhere(&why)))
    }

    /// Why this node takes no part before it is started again, if so; then nobody reads its logs either.
    pub(crate) fn is_over(&self) -> Option<&'static str> {
        if self.is_closed() {
            Some(ENDS)
        } else if !self.is_sound() {
            Some(UNSOUND)
        } else {
            None
        }
    }
}

impl Logs {
    /// Notes whether this node can connect to none of the members that are up. Other nodes may still reach it, but it can't
    /// commit. So it refuses the commands that they forward, and they take over its buckets. It still votes.
    pub(crate) fn set_isolated(&self, is_isolated: bool) {
        self.driver.participation.is_isolated.store(is_isolated, Ordering::Relaxed);
    }

    /// Whether the last write of the logs failed a moment ago.
    pub fn is_failing(&self) -> bool {
        self.driver.participation.failing.why().is_some()
    }

    /// Whether this node takes part in logs at all: not with a data folder that isn't what it last left.
    pub fn take_part(&self) -> bool {
        self.driver.participation.is_sound()
    }
}
